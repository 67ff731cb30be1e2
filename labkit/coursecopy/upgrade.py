"""Upgrading what a copy's manifest says about the cells that earlier releases handed out."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from labkit.coursecopy.cell_merge import hashes
from labkit.coursefiles.markup import source_of
from labkit.coursefiles.upgrade_imports import earlier_spellings


def upgrade_hashes(given: Mapping[str, str], cells: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    """Return `given` with today's hash for each of `cells` that it has with an older import.

    Such a cell would otherwise count as edited by the learner, or as corrected by the course.
    """
    upgraded = dict(given)
    for cell in cells:
        for source in earlier_spellings(source_of(cell)):
            if hashes([{**cell, "source": source}]).items() <= given.items():
                upgraded |= hashes([cell])
    return upgraded
