"""The files in which a shim records its process's exit status."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

SHIM_FILES = ("shim.sock", "shim.json", "shim.json.new", "run.json", "exit.json.new")
"""The files that a shim leaves in its directory besides exit.json and timeline.bin."""


@dataclass(frozen=True, slots=True)
class ExitStatus:
    """A process's exit status. `code` is 128 + the signal number if a signal killed it."""

    code: int
    finished_at_ns: int
    """The time of exit, in nanoseconds of CLOCK_REALTIME."""
    oom_killed: bool = False
    error: str = ""
    is_shared_oom: bool = False
    """True if the memory of its pod, the lab or the machine ran out, and not its own limit."""


def read_exit(directory: Path) -> ExitStatus | None:
    """Return the exit status that the shim recorded, or None if there is none."""
    try:
        record = json.loads((directory / "exit.json").read_bytes())
        return ExitStatus(int(record["code"]), int(record["finished_at_ns"]))
    except (OSError, ValueError, KeyError, TypeError):
        return None
