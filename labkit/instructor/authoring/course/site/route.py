"""The cells of a chapter that a route of single parts takes."""

from __future__ import annotations

import re
from collections.abc import Container, Sequence
from itertools import pairwise

from labkit.instructor.authoring.course.site.chapter import Cell
from labkit.lessons.outline.lesson import Lesson
from labkit.records.course.markup import source_of

_BEFORE_SECTION = re.compile(r"^(?=## )", re.MULTILINE)


def cells_of_parts(cells: Sequence[Cell], lesson: Lesson, numbers: Container[int]) -> list[Cell]:
    """Return the cells of these parts, without the chapter's opening and its summary.

    A part begins at the last `##` heading above its first cell, or else at that cell.
    """
    pieces = _split_at_headings(cells)
    ids = [cell.get("id") for cell in pieces]
    headings = [index for index, cell in enumerate(pieces) if _is_heading(cell)]
    bounds = []
    previous = -1
    for part in lesson.parts:
        first = ids.index(part.id)
        bounds.append(max((index for index in headings if previous < index < first), default=first))
        previous = first
    last_code = max(index for index, cell in enumerate(pieces) if cell["cell_type"] == "code")
    bounds.append(min((index for index in headings if index > last_code), default=len(pieces)))
    selected = []
    for part, (start, end) in zip(lesson.parts, pairwise(bounds), strict=True):
        if part.number in numbers:
            selected += pieces[start:end]
    return selected


def _is_heading(cell: Cell) -> bool:
    return cell["cell_type"] == "markdown" and source_of(cell).startswith("## ")


def _split_at_headings(cells: Sequence[Cell]) -> list[Cell]:
    pieces: list[Cell] = []
    for cell in cells:
        if cell["cell_type"] == "markdown":
            texts = _BEFORE_SECTION.split(source_of(cell))
            pieces += [{**cell, "source": text} for text in texts if text]
        else:
            pieces.append(cell)
    return pieces
