"""Upgrading an instructor's course that an earlier release has made.

Each step recognizes what it has done, so all of them run before every command on the course.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import locked, replace_file
from labkit.instructor.authoring.course.corrections.lesson_copy import lesson_copies
from labkit.instructor.authoring.course.corrections.transaction import (
    finish_changes,
    is_interrupted,
)
from labkit.instructor.authoring.course.corrections.upgrade_base import find_base
from labkit.instructor.authoring.exercise.upgrade import upgrade_exercise_directory
from labkit.lessons.copy.cell_merge import digest
from labkit.lessons.copy.learner_copy import copy_file
from labkit.records.course.course_config import available
from labkit.records.course.course_copy import STATE
from labkit.records.course.course_directory import COURSE_FILE
from labkit.records.course.exercise_source import BEFORE_CONVERSION
from labkit.records.course.notebook_file import parse_document, serialize
from labkit.records.course.recorded_base import BASE
from labkit.records.course.upgrade_marks import upgrade_chapter

_BACKUPS = f"{STATE}/before-upgrade"
_ADDED = {"10-health": {"09"}, "26-shipping": {"19", "21", "23"}}
"""The prerequisites that labkit's chapters gained after 0.5.0."""


def added_prerequisites(chapter: str) -> set[str]:
    """Return the prerequisites of a chapter, such as `10-health`, that a course may lack.

    A course.toml that was ordered before they were added must still be publishable.
    """
    return _ADDED.get(chapter, set())


def upgrade_lessons(root: Path, say: Callable[[str], object]) -> None:
    """Bring a course's own lessons to today's format. Raises OSError."""
    if is_interrupted(root):
        with locked(root / COURSE_FILE):
            finish_changes(root)
    # This comes before any conversion, because it compares the copies with released texts.
    for copy in lesson_copies(root):
        if not copy.has_base and not copy.unknown_base_record.exists():
            # The course's check reports a notebook that cannot be read.
            with locked(root / COURSE_FILE), suppress(InvalidParameter):
                if notice := find_base(copy):
                    say(notice)
    for path in available(root, "chapters").values():
        with suppress(InvalidParameter):
            if notice := _add_marks(root, path):
                say(notice)
    for folder in available(root, "exercises").values():
        with suppress(InvalidParameter):  # the check shows the texts that disagree
            for notice in upgrade_exercise_directory(folder):
                say(notice)
    # Otherwise the conversion would look like an edit, and like a correction.
    for folder in available(root / BASE, "exercises").values():
        if upgrade_exercise_directory(folder, "students"):
            shutil.rmtree(folder / BEFORE_CONVERSION)


def _add_marks(root: Path, path: Path) -> str:
    """Store a chapter with the marks that it is read with, so that its words can then change.

    That also names the choices which its author has typed since the last command.
    """
    content = path.read_bytes()
    document = parse_document(content)
    upgraded = upgrade_chapter(document)
    if upgraded == document:
        return ""
    backup = root / _BACKUPS / f"{path.stem}-{digest(content)}.ipynb"
    copy_file(path, backup)
    replace_file(path, serialize(upgraded))
    return (
        f"notebooks/{path.name} now has marks for its tasks and names for its choices, so that you "
        f"can reword them. Reload it if it is open; your earlier file is in {_BACKUPS}."
    )
