"""The exercise that is open in a lab, to whose transcript a terminal's commands belong."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.upgrade import upgrade_marker

_OPEN_S = 6 * 3600


def owner_of(exercise: str) -> str:
    """Return an exercise's name as the marker stores it."""
    return f"history:{exercise}"


def _marker(paths: LabPaths) -> Path:
    return (paths.run if paths == paths.own else paths.home) / "open-exercise"


def open_exercise(exercise: str, directory: Path = Path(), *, paths: LabPaths) -> None:
    """Attribute commands outside any cell to `exercise`: in a shared lab, for the next hours."""
    with suppress(OSError):
        _marker(paths).write_bytes(os.fsencode(f"{owner_of(exercise)}\n{directory.resolve()}"))


def opened_exercise(paths: LabPaths) -> tuple[str, Path]:
    """Return the name of the open exercise, or "", and its directory."""
    text = ""
    with suppress(OSError):
        if paths != paths.own or time.time() - _marker(paths).stat().st_mtime < _OPEN_S:
            text = os.fsdecode(_marker(paths).read_bytes())
    owner, _, directory = upgrade_marker(text, paths).partition("\n")
    return owner.removeprefix(owner_of("")), Path(directory)
