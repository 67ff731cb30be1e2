"""Restoration of the cells that an exercise provides, and the seed that a notebook sets."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from labkit.records.course.notebook_file import Cell, Notebook
from labkit.records.course.seed_cell import SEED_LINE, seed_in, with_seed

_COMMENT = re.compile(r"\s*(#\s.*)?")


def notebook_seed(notebook: Notebook) -> int | None:
    """Return the number that the parameters cell assigns to `seed`, or None."""
    for cell in notebook.code:
        if "parameters" in cell.tags and (seed := seed_in(cell.source)) is not None:
            return seed
    return None


def restore_given_cells(
    submitted: Notebook, editions: Sequence[Notebook]
) -> tuple[Notebook, list[str]]:
    """Return `submitted` with its given code cells as handed out, and the edits that were undone.

    `editions` are the notebook's published texts, beginning with the one that the student worked
    on. A cell from another of them is no edit, because an update of the student's copy of the
    course can mix them. The student's seed is kept.
    """
    cells, edits = list(submitted.cells), []
    position = -1
    for original in editions[0].cells:
        if not original.grade_id:
            continue
        versions = [
            cell for edition in editions if (cell := edition.by_grade_id(original.grade_id))
        ]
        index = _index_of(versions, cells, position)
        if not original.is_code or original.solution:
            if index is not None:
                position = max(position, index)
                if original.is_code and _is_retyped_answer(cells[index], original):
                    edits.append(
                        f"the answer cell {original.grade_id!r} is no longer a code cell, and runs "
                        "as code for grading"
                    )
                    cells[index] = replace(cells[index], kind="code")
            continue
        name = f"the given cell {original.grade_id!r}"
        if index is None:
            position += 1
            cells.insert(position, original)
            edits.append(f"{name} was deleted, and is restored for grading")
            continue
        if any(cell.solution and cell.is_code for cell in cells[index + 1 : position + 1]):
            edits.append(f"{name} was moved above a task, and runs there")
        position = max(position, index)
        if not _is_version(cells[index], versions):
            edits.append(f"{name} was edited, and is restored for grading")
            cells[index] = _with_seed_of(cells[index], original)
    return replace(submitted, cells=tuple(cells)), edits


def _is_retyped_answer(cell: Cell, original: Cell) -> bool:
    """Return whether an answer became Markdown or raw text, which takes one key in JupyterLab."""
    is_changed = not cell.is_code and cell.normal != original.normal
    return is_changed and replace(cell, kind="code").does_something


def _index_of(versions: Sequence[Cell], cells: Sequence[Cell], position: int) -> int | None:
    """Return the index of the submitted cell that stands for a cell of the exercise.

    A copied cell keeps its ID, so an unchanged one is preferred. Some editors drop all IDs; then
    the text of the cells after `position` decides.
    """
    by_id = [index for index, cell in enumerate(cells) if cell.grade_id == versions[0].grade_id]
    candidates = by_id or [i for i in range(position + 1, len(cells)) if not cells[i].grade_id]
    unchanged = [index for index in candidates if _is_version(cells[index], versions)]
    return next(iter(unchanged or by_id), None)


def _is_version(cell: Cell, versions: Sequence[Cell]) -> bool:
    return any(
        cell.kind == version.kind and _lines(cell, version) == _lines(version, version)
        for version in versions
    )


def _lines(cell: Cell, original: Cell) -> list[str]:
    """Return a cell's lines without what a student may change: comment lines and the seed."""
    source = SEED_LINE.sub("seed", cell.normal) if "parameters" in original.tags else cell.normal
    return [line for line in source.splitlines() if not (cell.is_code and _COMMENT.fullmatch(line))]


def _with_seed_of(edited: Cell, original: Cell) -> Cell:
    if "parameters" in original.tags and (seed := seed_in(edited.source)) is not None:
        return replace(original, source=with_seed(original.source, seed))
    return original
