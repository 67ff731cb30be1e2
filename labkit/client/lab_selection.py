"""Labs by name, as shells, notebooks and drills select them, and where the learner works now."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.records.labs.labs import (
    PRACTICE,
    LessonLab,
    all_labs,
    is_enabled,
    lab_at,
    lab_of,
)

OWN = "own"
"""The name of the learner's lab."""
_LAST_CELL = "last-cell.json"


def current_name(paths: LabPaths) -> str:
    """Return the name of the lab with these directories."""
    lab = lab_at(paths)
    return lab.name if lab else OWN


def title_of(name: str) -> str:
    """Return a lab as a sentence names it."""
    return "your own lab" if name == OWN else f"the lab {name}"


def existing_labs(paths: LabPaths) -> dict[str, LessonLab | None]:
    """Return the lessons' labs by name, with None for the learner's."""
    return {OWN: None, **{lab.name: lab for lab in all_labs(paths)}}


def name_here(name: str, paths: LabPaths) -> str:
    """Return the name of the lab that `name` means in the working directory.

    Within a second copy of a course, `exercise-11` means that copy's lab, `exercise-11.2`.
    """
    with suppress(OSError):
        for lab in all_labs(paths):
            is_here = bool(lab.copy) and Path.cwd().is_relative_to(lab.copy)
            if is_here and not lab.is_temporary and lab.name.partition(".")[0] == name:
                return lab.name
    return name


def find_lab(name: str, paths: LabPaths) -> LessonLab | None:
    """Return the lab with this name, or None for the learner's. Raises LabkitError."""
    if name == PRACTICE and not is_enabled():
        return None
    labs = existing_labs(paths)
    if name in labs:
        return labs[name]
    if name == PRACTICE:
        return lab_of(PRACTICE, Path(), paths)
    raise NotFound(
        f"there is no lab {name!r}: a lesson gets its lab when you run its first cell",
        hint=f"one of: {', '.join(dict.fromkeys([*labs, PRACTICE]))}",
    )


def in_lesson_lab(selection: Selection, lab: LessonLab | None) -> Selection:
    """Return the selection of a lesson's lab, or of the learner's for None."""
    return selection.in_lab(lab.paths if lab else selection.paths.own)


def record_last_cell(paths: LabPaths) -> None:
    """Record the lab and the directory of the cell that has just run, for new terminals."""
    with suppress(OSError):
        name, directory = current_name(paths), Path.cwd()
        if last_cell(paths) != (name, directory):
            replace_file(
                paths.own.home / _LAST_CELL, json.dumps({"lab": name, "directory": str(directory)})
            )


def last_cell(paths: LabPaths) -> tuple[str, Path] | None:
    """Return the name of the lab and the directory in which the learner last ran a cell."""
    try:
        record = json.loads((paths.own.home / _LAST_CELL).read_bytes())
        return str(record["lab"]), Path(record["directory"])
    except (OSError, ValueError, KeyError, TypeError):
        return None
