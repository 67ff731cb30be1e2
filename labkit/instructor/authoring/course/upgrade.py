"""Upgrading an instructor's course that an earlier release has made.

Each step recognizes what it has done, so all of them run before every command on the course.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import locked
from labkit.instructor.authoring.course.corrections.lesson_copy import lesson_copies
from labkit.instructor.authoring.course.corrections.transaction import (
    finish_changes,
    is_interrupted,
)
from labkit.instructor.authoring.course.corrections.upgrade_base import find_base
from labkit.records.course.course_directory import COURSE_FILE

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
