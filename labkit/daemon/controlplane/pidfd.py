"""Waiting for processes that are not our children, through pidfd_open(2)."""

from __future__ import annotations

import asyncio


async def wait_for_exit(pidfd: int) -> None:
    """Wait until the process behind a pidfd has exited."""
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_reader(pidfd, ended.set)
    try:
        await ended.wait()
    finally:
        loop.remove_reader(pidfd)
