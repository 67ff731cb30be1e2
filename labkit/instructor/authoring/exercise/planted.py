"""An exercise's wrong answers. Each holds only the cells in which it differs from the solution."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.lessons.checks.fingerprint import PLANTED
from labkit.records.course.exercise_source import solved
from labkit.records.course.notebook_file import Cell, Notebook, as_notebook, read_notebook


@dataclass(frozen=True)
class WrongSolution:
    """The solution with the cells of the file `name` in place of its own, and what it must get."""

    name: str
    notebook: Notebook
    points: float


def read_planted(folder: Path, solution: Notebook) -> list[WrongSolution]:
    """Return the wrong solutions of the exercise in `folder`. Raises InvalidParameter."""
    planted = []
    for stem, points in _expected_points(folder).items():
        name = f"{PLANTED}/{stem}.ipynb"
        try:
            notebook = with_cells(solution, solved(read_notebook(folder / name)))
        except InvalidParameter as error:
            raise InvalidParameter(
                f"cannot validate {name}: {error.message}", hint=error.hint
            ) from error
        planted.append(WrongSolution(name, notebook, points))
    return planted


def position_in(solution: Notebook, cell: Cell) -> int | None:
    """Return the index of the solution's cell with the same name, or else with the same ID."""
    cells = list(enumerate(solution.cells))
    by_name = (index for index, own in cells if cell.grade_id and own.grade_id == cell.grade_id)
    by_id = (index for index, own in cells if cell.id and own.id == cell.id)
    return next(by_name, next(by_id, None))


def with_cells(solution: Notebook, changes: Notebook) -> Notebook:
    """Return the solution with cells replaced. One that it lacks follows the cell before it."""
    replacements: dict[int, list[object]] = {}
    position = None
    for raw, cell in zip(changes.document.get("cells", ()), changes.cells, strict=False):
        if (own := position_in(solution, cell)) is not None:
            position = own
        elif not cell.does_something:
            continue  # a note on the mistake
        elif position is None or cell.grade_id:
            first_line = cell.normal.partition("\n")[0][:50]
            raise InvalidParameter(
                f"its cell `{first_line}` replaces no cell of solution.ipynb",
                hint="give it the name of the answer that it replaces, as with the tag answer-NAME",
            )
        replacements.setdefault(position, []).append(raw)
    cells: list[object] = []
    for index, raw in enumerate(solution.document["cells"]):
        cells += replacements.get(index, [raw])
    return as_notebook({**solution.document, "cells": cells})


def _expected_points(folder: Path) -> dict[str, float]:
    name = f"{PLANTED}/points.toml"
    path = folder / name
    try:
        table = tomllib.loads(read_text(path, name)) if path.exists() else {}
    except tomllib.TOMLDecodeError as error:
        raise InvalidParameter(f"{name}: {error}") from error
    for notebook in sorted((folder / PLANTED).glob("*.ipynb")):
        if notebook.stem not in table:
            raise InvalidParameter(
                f"{name} does not say what {notebook.name} must get",
                hint=f'add a line such as: "{notebook.stem}" = 2',
            )
    for key, points in table.items():
        if isinstance(points, bool) or not isinstance(points, int | float):
            raise InvalidParameter(f"{name}: {key} must be a number of points, not {points!r}")
    return {key: float(points) for key, points in table.items()}
