"""The pause of advice during a practice exam, in which finding the cause is the task."""

from __future__ import annotations

import time
from pathlib import Path

from labkit.base.paths import LabPaths
from labkit.base.stored_file import replace_file

__all__ = ["is_advice_paused", "pause_advice", "resume_advice"]


def _file() -> Path:
    return LabPaths.from_environment().own.home / "advice-paused-until"


def pause_advice(until: int) -> None:
    """Pause advice in all kernels and terminals of this lab until a Unix time."""
    _file().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_file(_file(), str(until))


def resume_advice() -> None:
    """End the pause."""
    _file().unlink(missing_ok=True)


def is_advice_paused() -> bool:
    """Return whether an exam's clock is running."""
    try:
        return time.time() < int(_file().read_text())
    except (OSError, ValueError):
        return False
