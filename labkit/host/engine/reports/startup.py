"""Whether the program in a new container is still loading."""

from __future__ import annotations

import time
from pathlib import Path

from labkit.host.engine.model.container import Container

_STARTUP_NS = 5 * 10**9


def is_starting(container: Container) -> bool:
    """Return whether a container has just started, and does not yet wait for anything."""
    state, shim = container.state, container.shim
    is_new = state.status == "running" and time.time_ns() - state.started_at_ns < _STARTUP_NS
    return is_new and shim is not None and any(map(_is_runnable, shim.pids()))


def _is_runnable(pid: int) -> bool:
    """Return whether a process computes or waits for the disk, as one does while it starts."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return False
    # The state follows the command name, which may itself contain ")".
    return stat.rpartition(b")")[2].split()[0] in (b"R", b"D")
