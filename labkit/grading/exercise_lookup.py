"""Finding an exercise's directory by its name, its number or a notebook's directory."""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.records.course.course_copy import learner_lab
from labkit.records.course.course_location import exercise_files, named_exercise
from labkit.records.exam_journal import refuse_during_exam


def find_exercise(exercise: str | None = None, directory: Path | None = None) -> Path:
    """Return an exercise's directory, given its name or number or the notebook's directory."""
    refuse_during_exam("a check, a hint or a rehearsal", learner_lab())
    requested = exercise or os.getenv("LABKIT_EXERCISE") or ""
    here = directory or Path.cwd()
    if not requested:
        if (here / "checks.py").is_file():
            return here
        if given := [folder for folder in exercise_files() if folder.name == here.name]:
            return given[0]  # a learner's copy has the notebook, the checks stay with labkit
        raise InvalidParameter(
            "cannot determine the exercise: this notebook is not in an exercise directory",
            hint="name it, for example: %check 01 or %handin 01",
        )
    if "/" in requested and Path(requested, "checks.py").is_file():
        return Path(requested).resolve()
    folders = exercise_folders(here)
    if folder := named_exercise(requested, folders):
        return folder
    if Path(requested, "checks.py").is_file():
        return Path(requested).resolve()
    names = [folder.name for folder in folders]
    raise InvalidParameter(
        f"no exercise {requested!r}", hint=f"known here: {', '.join(names)}" if names else None
    )


def exercise_folders(here: Path) -> list[Path]:
    """Return the exercises in and above a directory, and then those of the course."""
    roots = [here, *here.parents]
    by_name: dict[str, Path] = {}
    for root in roots:
        for parent in (root, root / "exercises"):
            if parent.is_dir() and parent.name == "exercises":
                for folder in sorted(parent.iterdir()):
                    if (folder / "checks.py").is_file():
                        by_name.setdefault(folder.name, folder)
    for folder in exercise_files():
        by_name.setdefault(folder.name, folder)
    return list(by_name.values())
