"""File descriptors in a process that has thousands, such as the daemon with many ports."""

from __future__ import annotations

import resource
import select

_OPEN_FILES_MAX = 1 << 20
"""Containers inherit the limit, and some programs close every possible descriptor at the start."""


def raise_open_files_limit() -> None:
    """Use the hard limit. A desktop's soft one is 1,024, for the sake of select(2)."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, _OPEN_FILES_MAX), hard))


def wait_readable(descriptor: int, timeout_s: float) -> bool:
    """Return whether a descriptor becomes readable in time. Unlike select(2), it takes any."""
    poller = select.poll()
    poller.register(descriptor, select.POLLIN)
    return bool(poller.poll(timeout_s * 1000))
