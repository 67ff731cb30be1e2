"""Upgrading the hint counts of 0.8.0, which had one file in the home for all course copies."""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.records.course.course_copy import copy_around
from labkit.records.labs.labs import all_labs


def upgrade_hint_counts(paths: LabPaths, own: Path, exercise: str, copy: Path | None) -> Path:
    """Move the shared counts to a copy's `own` file if it inherits them. Return where they are."""
    shared = paths.own.home / "hint-counts" / f"{exercise}.json"
    if own.exists() or not shared.exists() or not _was_first(paths, exercise, copy):
        return own
    try:
        own.parent.mkdir(parents=True, exist_ok=True)
        replace_file(own, shared.read_bytes())
        shared.unlink()
    except (OSError, LabkitError):  # on a full disk they stay in use where they are
        return own if own.exists() else shared
    return own


def _was_first(paths: LabPaths, exercise: str, copy: Path | None) -> bool:
    """Return whether this copy was the first to begin the exercise.

    Only that copy inherits the counts in the shared file.
    """
    for lab in all_labs(paths):  # a lab that was created later has a number after the same name
        if lab.directory.name == exercise and lab.directory.exists() and not lab.is_temporary:
            return copy_around(lab.directory) == (copy and copy.resolve())
    return True
