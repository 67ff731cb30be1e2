"""The location of the course's chapters and exercises."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from labkit.base.course_directory import course_files
from labkit.base.errors import CommandError
from labkit.coursefiles.course_config import Course, load_course

__all__ = ["course_files", "current_course", "exercise_files"]


def current_course() -> Course:
    """Return the course that the current directory belongs to."""
    return load_course(course_files())


def exercise_files() -> list[Path]:
    """Return the directories of all exercises, or an empty list if the course is missing."""
    with suppress(CommandError):
        return sorted(path.parent for path in (course_files() / "exercises").glob("*/checks.py"))
    return []


def has_exercise(name: str) -> bool:
    """Return whether the course has an exercise with this directory name."""
    with suppress(CommandError):
        return os.path.isfile(course_files() / "exercises" / name / "checks.py")
    return False
