"""The line `%lab begin NAME`, by which an exercise's notebook asks for a lab of its own."""

from __future__ import annotations

import re
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.coursefiles.notebook_file import read_notebook

BEGIN_LINE = re.compile(r"(?m)^%lab begin\b.*\n?")


def has_begin_line(notebook: Path) -> bool:
    """Return whether a saved notebook has the line. One that cannot be read has not."""
    try:
        return any(BEGIN_LINE.search(cell.source) for cell in read_notebook(notebook).code)
    except (OSError, LabkitError):
        return False
