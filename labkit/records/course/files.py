"""Access to the files of the course."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import read_marks
from labkit.records.course.notebook_file import read_document


def chapter_path(number: str) -> Path:
    """Return the complete notebook of chapter `number`. Raises LabkitError."""
    course = load_course(course_files())
    path = course.chapters.get(number)
    # An author may run a chapter that course.toml does not list yet, or that has no course.toml.
    for root in filter(None, (str(course.root), os.getenv("LABKIT_COURSE"))):
        path = path or min(Path(root).glob(f"notebooks/{number}-*.ipynb"), default=None)
    if path is None:
        raise CommandError(f"there is no chapter {number}", hint="labkit course")
    return path


def chapter_document(number: str) -> dict[str, Any]:
    """Return the parsed notebook of chapter `number`, with its marks as metadata."""
    return read_marks(read_document(chapter_path(number)))
