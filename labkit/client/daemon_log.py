"""Reading the last error from the daemon's log, to explain a closed connection."""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths

_TAIL_BYTES = 8192


def last_error(paths: LabPaths) -> str:
    """Return the last error in the daemon's log without timestamp and logger name, or ""."""
    try:
        lines = paths.daemon_log.read_bytes()[-_TAIL_BYTES:].decode(errors="replace").splitlines()
    except OSError:
        return ""
    errors = [line.partition(" ERROR ")[2] for line in lines if " ERROR " in line]
    return errors[-1].partition(": ")[2] if errors else ""
