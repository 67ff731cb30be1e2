"""Serve the package index for the grader's sandboxes, until standard input is closed.

The argument is the descriptor of a listening Unix socket.
"""

from __future__ import annotations

import asyncio
import socket
import sys

from labkit.daemon.api.packages.server import PackageIndex


async def _serve(listener: socket.socket) -> None:
    index = PackageIndex()
    await index.serve(listener)
    await asyncio.to_thread(sys.stdin.read)
    await index.close()


if __name__ == "__main__":
    asyncio.run(_serve(socket.socket(fileno=int(sys.argv[1]))))
