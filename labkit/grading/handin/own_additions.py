"""Leaving out the cells that Hand in added to a notebook, if they lower the mark.

Those cells repeat work that the notebook lacked (`labkit.lessons.recording`). But a replay is not
the student's session: an added `docker stack deploy` can undo the release in the cell above it, for
example. So if the mark is below the last Check, Hand in grades a few versions without such cells,
and packs the best. The student's own cells and the saved notebook are never changed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from labkit.base.errors import LabkitError
from labkit.grading.replay.progress import report_progress
from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import parse_document, serialize

_MAX_REPLAYS = 5
"""A replay takes up to a few minutes, and the student waits for it."""


@dataclass(frozen=True)
class GradedNotebook:
    """A notebook as it is packed, its result, and the added cells that it leaves out, by ID."""

    notebook: bytes
    result: Result
    dropped: frozenset[str] = frozenset()

    @property
    def score(self) -> float:
        return visible_score(self.result) or 0.0


def without_harmful_cells(
    whole: GradedNotebook,
    added: Sequence[str],
    target: float,
    grade: Callable[[bytes], Result],
) -> GradedNotebook:
    """Leave out those of the `added` cells that lower the mark, until it reaches `target`."""
    best, tried = whole, {whole.dropped}
    for group in _suspects(whole.notebook, added):
        if best.score >= target or len(tried) > _MAX_REPLAYS:
            break
        # Dropping everything may help a little, and dropping a single cell more.
        dropped = group if best.dropped >= group else best.dropped | group
        if dropped in tried:
            continue
        tried.add(dropped)
        report_progress("trying it without cells that Hand in has added")
        notebook = _without(whole.notebook, dropped)
        try:
            candidate = GradedNotebook(notebook, grade(notebook), dropped)
        except (LabkitError, OSError):  # the mark that is known stays
            break
        if candidate.score > best.score:
            best = candidate
    return best


def sources_by_id(notebook: bytes) -> dict[str, str]:
    """Return the text of each cell."""
    cells = parse_document(notebook)["cells"]
    return {str(cell.get("id", number)): source_of(cell) for number, cell in enumerate(cells)}


def _suspects(notebook: bytes, added: Sequence[str]) -> Iterator[frozenset[str]]:
    """Yield the sets of added cells to leave out, the most likely cause first.

    Those are the copies of other cells, then all added cells, then each alone, from the last.
    """
    sources = sources_by_id(notebook)
    originals = {source for cell_id, source in sources.items() if cell_id not in added}
    yield frozenset(cell_id for cell_id in added if sources[cell_id] in originals)
    yield frozenset(added)
    for cell_id in reversed(added):
        yield frozenset([cell_id])


def _without(notebook: bytes, cell_ids: Collection[str]) -> bytes:
    document = parse_document(notebook)
    cells = [cell for cell in document["cells"] if cell.get("id") not in cell_ids]
    return serialize({**document, "cells": cells}).encode()
