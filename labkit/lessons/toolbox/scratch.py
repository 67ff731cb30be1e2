"""`labkit.scratch_directory()`: a place for an exercise's files that are not handed in."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from labkit.base.lab.paths import LabPaths
from labkit.records.labs.labs import lab_at


def scratch_directory() -> str:
    """Return a directory that lasts as long as the lesson's lab, or without one as this process."""
    lab = lab_at(LabPaths.from_environment())  # noqa: TID251 - an entrance
    directory = lab.paths.home / "lesson-scratch" if lab else Path(_temporary_directory().name)
    directory.mkdir(mode=0o700, exist_ok=True)
    return str(directory)


@cache
def _temporary_directory() -> TemporaryDirectory[str]:
    return TemporaryDirectory(prefix="labkit-scratch-", ignore_cleanup_errors=True)
