"""Access to the files of the course."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError, InvalidParameter
from labkit.coursefiles.course_config import load_course
from labkit.coursefiles.course_location import course_files
from labkit.coursefiles.markup import read_marks, source_of

__all__ = [
    "chapter_document",
    "chapter_path",
    "course_files",
    "document_text",
    "read_document",
]


def chapter_path(number: str) -> Path:
    """Return the complete notebook of chapter `number`. Raises LabkitError."""
    course = load_course(course_files())
    path = course.chapters.get(number)
    # An author may run a chapter that course.toml does not list yet, or that has no course.toml.
    for root in filter(None, (str(course.root), os.environ.get("LABKIT_COURSE"))):
        path = path or min(Path(root).glob(f"notebooks/{number}-*.ipynb"), default=None)
    if path is None:
        raise CommandError(f"there is no chapter {number}", hint="labkit course")
    return path


def chapter_document(number: str) -> dict[str, Any]:
    """Return the parsed notebook of chapter `number`, with its marks as metadata."""
    return read_marks(read_document(chapter_path(number)))


def read_document(path: Path) -> dict[str, Any]:
    """Return a notebook of the course without its author's outputs. Raises InvalidParameter."""
    try:
        document: dict[str, Any] = json.loads(path.read_bytes())
        document.get("metadata", {}).pop("widgets", None)
        for cell in document["cells"]:
            if cell["cell_type"] == "code":
                cell.update(outputs=[], execution_count=None)
    except (OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise InvalidParameter(f"cannot read the notebook {path}: {error}") from None
    return document


def document_text(document: Mapping[str, Any]) -> str:
    """Return a notebook's file as Jupyter saves it, so that git can merge it line by line."""
    cells = [{**c, "source": source_of(c).splitlines(keepends=True)} for c in document["cells"]]
    text = json.dumps({**document, "cells": cells}, indent=1, ensure_ascii=False, sort_keys=True)
    return f"{text}\n"
