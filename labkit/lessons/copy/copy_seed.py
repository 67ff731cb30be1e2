"""The seed that a course copy draws once, and that each of its exercises then gets.

It is stored in .labkit/seed, which travels with the copy. The exercises' notebooks hold it too, so
it reaches the grader with a hand-in, and can be recovered if that file is lost.
"""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import replace_file
from labkit.base.files.text_files import read_text
from labkit.lessons.copy.cell_merge import has_work, hashes
from labkit.records.course.course_config import Course
from labkit.records.course.course_copy import MARK, STATE
from labkit.records.course.course_directory import SOURCE
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS, seed_in, with_seed

SEED_FILE = f"{STATE}/seed"


def stored_seed(folder: Path) -> int | None:
    """Return the seed of the copy in `folder`, or None if it has none."""
    try:
        seed = int(read_text(folder / SEED_FILE))
    except (OSError, ValueError, InvalidParameter):
        return None
    return seed if seed in DRAWN_SEEDS else None


def ensure_seed(folder: Path, course: Course) -> int | None:
    """Return the seed of a copy, and first draw it if the copy should have one. Raises OSError."""
    seed = stored_seed(folder)
    if seed is not None or not course.personal_seeds:
        return seed
    counts = _seeds_in_exercises(folder, course)
    usual = max(counts, key=counts.__getitem__, default=0)
    is_new = not counts and not (folder / MARK).exists()
    if usual in DRAWN_SEEDS:
        seed = usual
    elif is_new or (folder / SOURCE).is_dir():  # an instructor's course has asked for seeds
        seed = secrets.choice(DRAWN_SEEDS)
    else:
        return None  # it was begun without one, and its answers depend on the default
    (folder / STATE).mkdir(exist_ok=True)
    replace_file(folder / SEED_FILE, f"{seed}\n", mode=0o644)
    return seed


def _seeds_in_exercises(folder: Path, course: Course) -> Counter[int]:
    """Return how many of the copy's exercises set each seed."""
    counts = Counter[int]()
    for name in course.exercises:
        with suppress(InvalidParameter):  # it is missing or damaged
            for cell in read_notebook(folder / "exercises" / name / f"{name}.ipynb").code:
                if "parameters" in cell.tags and (seed := seed_in(cell.source)) is not None:
                    counts[seed] += 1
    return counts


def _seed_indexes(cells: Sequence[Mapping[str, Any]]) -> list[int]:
    """Return the indexes of the parameters cells that set a seed."""
    indexes = []
    for index, cell in enumerate(cells):
        is_parameters = "parameters" in cell.get("metadata", {}).get("tags", ())
        if is_parameters and seed_in(source_of(cell)) is not None:
            indexes.append(index)
    return indexes


def seed_cells(document: Mapping[str, Any]) -> list[Any]:
    """Return the cells of an exercise's notebook that set its seed."""
    return [document["cells"][index] for index in _seed_indexes(document["cells"])]


def is_begun(document: Mapping[str, Any], given: Mapping[str, str]) -> bool:
    """Return whether a notebook has work, which may depend on the seed that it has."""
    return any(has_work(cell, given) for cell in document["cells"])


def seeded(document: Mapping[str, Any], seed: int) -> dict[str, Any]:
    """Return an exercise's notebook with `seed` in its parameters cell, if it has one."""
    cells = list(document["cells"])
    for index in _seed_indexes(cells):
        source = with_seed(source_of(cells[index]), seed)
        cells[index] = {**cells[index], "source": source.splitlines(keepends=True)}
    return {**document, "cells": cells}


def was_given_unseeded(document: Mapping[str, Any], given: Mapping[str, str]) -> bool:
    """Return whether the hashes `given` are of the exercise with the course's default seed."""
    return hashes(seed_cells(document)).items() <= given.items()
