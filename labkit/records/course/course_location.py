"""The location of the course's chapters and exercises."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from labkit.base.errors import CommandError, InvalidParameter
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_directory import SOURCE, builtin_course, course_files
from labkit.records.course.upgrade_clone import upgrade_clone


def current_course() -> Course:
    """Return the course that the current directory belongs to."""
    return load_course(course_files())


def course_exercises() -> list[Path]:
    """Return the course's exercises, also those that it takes from labkit. Raises LabkitError."""
    root = course_files()
    folders = {folder.name: folder for folder in _exercises_in(root)}
    if root.name != SOURCE and root != builtin_course():  # those have all of theirs
        folders |= load_course(root).exercises
    return [folders[name] for name in sorted(folders)]


def exercise_files() -> list[Path]:
    """Return the directories of all exercises, as far as the course can be read."""
    try:
        return course_exercises()
    except InvalidParameter:  # its author is editing course.toml
        return _exercises_in(course_files())
    except CommandError:
        return []


def _exercises_in(root: Path) -> list[Path]:
    return sorted(path.parent for path in (root / "exercises").glob("*/checks.py"))


def named_exercise(name: str, folders: Iterable[Path]) -> Path | None:
    """Return the first exercise with this directory name or number."""
    matches = []
    for folder in folders:
        if folder.name == name:
            return folder
        if folder.name.partition("-")[0] == name.zfill(2):
            matches.append(folder)
    replaced = {path.name for path in upgrade_clone({}, {path.name: path for path in matches})}
    matches = [path for path in matches if path.name not in replaced]
    is_ambiguous = len(matches) > 1 and not name.isdecimal()  # `build` names none of build-*
    return matches[0] if matches and not is_ambiguous else None


def has_exercise(name: str) -> bool:
    """Return whether the course has an exercise with this directory name."""
    return any(folder.name == name for folder in exercise_files())
