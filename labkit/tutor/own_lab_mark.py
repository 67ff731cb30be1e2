"""Detection of the mark `#| lab: own`, which gives a chapter a lab of its own.

The mark is read from the notebook that the kernel runs, not from the course's current chapter: a
learner may still have a notebook of an earlier release, which shares their lab.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.cells.lesson_entry import entry_of
from labkit.cells.pipeline import request_part
from labkit.coursefiles.notebook_file import read_document
from labkit.outline.lesson import own_lab_chapter

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def has_own_lab(shell: InteractiveShell, number: str) -> bool:
    """Return whether the running cell, which starts a part, or its notebook has the mark."""
    source = request_part(shell, "content").get("code", "")
    if re.search(r"(?m)^#\| *lab: *own\b", source):  # papermill may run it in any directory
        return True
    named = _named_notebook(shell)
    paths = [named] if named else _notebooks(shell, number)
    return any(_read(path)[0] == number for path in paths)


def chapter_of_cell(shell: InteractiveShell, cell_id: str) -> str:
    """Return the number of the marked chapter in whose notebook a cell is, or ""."""
    if named := _named_notebook(shell):
        return _read(named)[0]
    chapters = map(_read, _notebooks(shell, "[0-9][0-9]"))
    numbers = {number for number, cell_ids in chapters if cell_id in cell_ids}
    return numbers.pop() if len(numbers) == 1 else ""


def _named_notebook(shell: InteractiveShell) -> Path | None:
    """Return the notebook for which Jupyter or VS Code has started this kernel."""
    name = shell.user_ns.get("__vsc_ipynb_file__") or os.environ.get("JPY_SESSION_NAME", "")
    with suppress(OSError):
        if (path := entry_of(shell).notebook_directory() / Path(name).name).is_file():
            return path
    return None


def _notebooks(shell: InteractiveShell, number: str) -> list[Path]:
    try:
        return sorted(entry_of(shell).notebook_directory().glob(f"{number}-*.ipynb"))
    except OSError:
        return []


def _read(path: Path) -> tuple[str, set[str]]:
    """Return the number of a marked chapter or "", and the IDs of its cells."""
    try:
        document = read_document(path)
        return own_lab_chapter(document), {str(cell.get("id")) for cell in document["cells"]}
    except LabkitError:  # a damaged notebook is not the one that is open
        return "", set()
