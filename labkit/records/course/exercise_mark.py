"""The marks of an exercise's notebook: the line `%lab begin NAME`, and cells with grade IDs."""

from __future__ import annotations

import re
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.records.course.notebook_file import read_notebook

BEGIN_LINE = re.compile(r"(?m)^%lab begin\b.*\n?")


def is_exercise_notebook(notebook: Path) -> bool:
    """Return whether a saved notebook has either mark, unlike a learner's own beside it."""
    try:
        cells = read_notebook(notebook).code
    except (OSError, LabkitError):
        return False
    return any(cell.grade_id or BEGIN_LINE.search(cell.source) for cell in cells)


def has_begin_line(notebook: Path) -> bool:
    """Return whether a saved notebook has the line. One that cannot be read has not."""
    try:
        return any(BEGIN_LINE.search(cell.source) for cell in read_notebook(notebook).code)
    except (OSError, LabkitError):
        return False
