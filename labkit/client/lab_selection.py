"""Labs by name, as shells, notebooks and drills select them, and where the learner works now."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client import inherited, proxy_bypass
from labkit.client.lesson_labs import select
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
_VARIABLES = ("LABKIT_HOME", "LABKIT_RUN", *inherited.VARIABLES, *proxy_bypass.VARIABLES)


def current_name(paths: LabPaths | None = None) -> str:
    """Return the name of the lab with these directories."""
    paths = paths or LabPaths.from_environment()  # AMBIENT
    lab = lab_at(paths)
    return lab.name if lab else OWN


def title_of(name: str) -> str:
    """Return a lab as a sentence names it."""
    return "your own lab" if name == OWN else f"the lab {name}"


def existing_labs(paths: LabPaths | None = None) -> dict[str, LessonLab | None]:
    """Return the lessons' labs by name, with None for the learner's."""
    paths = paths or LabPaths.from_environment()  # AMBIENT
    return {OWN: None, **{lab.name: lab for lab in all_labs(paths)}}


def name_here(name: str, paths: LabPaths | None = None) -> str:
    """Return the name of the lab that `name` means in the working directory.

    Within a second copy of a course, `exercise-11` means that copy's lab, `exercise-11.2`.
    """
    paths = paths or LabPaths.from_environment()  # AMBIENT
    with suppress(OSError):
        for lab in all_labs(paths):
            is_here = bool(lab.copy) and Path.cwd().is_relative_to(lab.copy)
            if is_here and not lab.is_temporary and lab.name.partition(".")[0] == name:
                return lab.name
    return name


def find_lab(name: str, paths: LabPaths | None = None) -> LessonLab | None:
    """Return the lab with this name, or None for the learner's. Raises LabkitError."""
    paths = paths or LabPaths.from_environment()  # AMBIENT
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


def selection() -> dict[str, str]:
    """Return the variables that select this process's lab, engine and cluster."""
    return {name: os.environ[name] for name in _VARIABLES if name in os.environ}


def changes_since(previous: Mapping[str, str]) -> dict[str, str | None]:
    """Return the variables that differ from an earlier `selection`, with None for unset ones."""
    values = {name: os.environ.get(name) for name in _VARIABLES}
    return {name: value for name, value in values.items() if value != previous.get(name)}


def restore(variables: Mapping[str, str]) -> None:
    """Return to an earlier `selection`."""
    os.environ.update(variables)
    for name in _VARIABLES - variables.keys():
        os.environ.pop(name, None)


@contextmanager
def selected(lab: LessonLab | None) -> Iterator[None]:
    """Select a lab until the block ends."""
    previous = selection()
    try:
        select(lab)
        yield
    finally:
        restore(previous)


def record_last_cell(paths: LabPaths | None = None) -> None:
    """Record the lab and the directory of the cell that has just run, for new terminals."""
    paths = paths or LabPaths.from_environment()  # AMBIENT
    with suppress(OSError):
        name, directory = current_name(paths), Path.cwd()
        if last_cell(paths) != (name, directory):
            replace_file(
                paths.own.home / _LAST_CELL, json.dumps({"lab": name, "directory": str(directory)})
            )


def last_cell(paths: LabPaths | None = None) -> tuple[str, Path] | None:
    """Return the name of the lab and the directory in which the learner last ran a cell."""
    paths = paths or LabPaths.from_environment()  # AMBIENT
    try:
        record = json.loads((paths.own.home / _LAST_CELL).read_bytes())
        return str(record["lab"]), Path(record["directory"])
    except (OSError, ValueError, KeyError, TypeError):
        return None
