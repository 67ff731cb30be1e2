"""The texts by which a submitted notebook is told from those of other exercises."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.records.course.editions import EDITIONS_FILE, read_handouts
from labkit.records.course.exercise_source import exercise_file, read_exercise_notebook
from labkit.records.course.notebook_file import Cell, Notebook

DISTINCTIVE_LENGTH = 20


def distinctive_cells(notebook: Notebook) -> list[Cell]:
    """Return the non-solution cells that are long enough to identify a notebook."""
    return [
        cell
        for cell in notebook.cells
        if not cell.solution and len(cell.normal) > DISTINCTIVE_LENGTH
    ]


def distinctive_texts(root: Path) -> frozenset[tuple[str, str]]:
    """Return each exercise's name with each of its distinctive texts, today's or handed out.

    Raises InvalidParameter if the record of the handouts in `root` is damaged.
    """
    folders = tuple(sorted(path.parent for path in root.glob("*/checks.py")))
    files = [root / EDITIONS_FILE, *map(exercise_file, folders)]
    return _parse_texts(root, folders, tuple(map(_digest, files)))


def _digest(path: Path) -> bytes:
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return hashlib.file_digest(file, "sha256").digest()
    return b""


# Each exercise asks about all the others, and parsing them takes far longer than their digests.
@lru_cache(maxsize=4)
def _parse_texts(
    root: Path, folders: tuple[Path, ...], _digests: tuple[bytes, ...]
) -> frozenset[tuple[str, str]]:
    notebooks = [(handout.exercise, handout.notebook) for handout in read_handouts(root)]
    for folder in folders:
        with suppress(InvalidParameter):  # it may lack its notebook while it is written
            notebooks.append((folder.name, read_exercise_notebook(folder)))
    return frozenset(
        (name, cell.normal) for name, notebook in notebooks for cell in distinctive_cells(notebook)
    )
