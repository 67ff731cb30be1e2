"""The written question that the key `incident_question` of course.toml adds to an exercise."""

from __future__ import annotations

import re
from typing import Any

from labkit.records.course.notebook_file import Notebook, parse_notebook, serialize

ANSWER_ID = "incident-explanation"
_QUESTION_ID = f"{ANSWER_ID}-text"
_LINE = re.compile(r"(?m)^%lab drill incident +([\w-]+)")
_HEADING = re.compile("##? ")
_QUESTION = """\
## Explain {incident}

Check tells you the cause once you have repaired it, so repeating that earns nothing. \
Write a few sentences on what it does not tell you:

1. What else could have led to the same report? Name one cause, and quote the output from your \
lab that rules it out.
2. What would keep this fault from happening again, or reveal it before a user does? Name one \
change, and say why it would have worked in your case.

Your instructor marks this, for {points}."""


def incident_names(notebook: Notebook) -> list[str]:
    """Return the incidents that a notebook's given cells build."""
    given = (cell for cell in notebook.code if not cell.solution)
    return [name for cell in given for name in _LINE.findall(cell.source)]


def incident_cells(notebook: Notebook) -> dict[str, list[str]]:
    """Return for each incident the grade IDs of the cells from its own to the next heading."""
    cells: dict[str, list[str]] = {}
    names: list[str] = []
    for cell in notebook.cells:
        if not cell.is_code and _HEADING.match(cell.source):
            names = []
        elif cell.is_code and not cell.solution:
            names = _LINE.findall(cell.source) or names
        for name in names:
            cells.setdefault(name, []).append(cell.grade_id)
    return cells


def has_question(notebook: Notebook) -> bool:
    """Return whether a notebook has the question, or the cell for its answer."""
    return any({cell.grade_id, cell.id} & {ANSWER_ID, _QUESTION_ID} for cell in notebook.cells)


def with_question(notebook: Notebook, points: int) -> Notebook:
    """Return a notebook with the question after its last answer, if it has an incident."""
    count = len(incident_names(notebook))
    if not (points and count) or has_question(notebook):
        return notebook
    question = _QUESTION.format(
        incident="your incident" if count == 1 else "one of your incidents",
        points="1 point" if points == 1 else f"{points} points",
    )
    answer = _cell(ANSWER_ID, "YOUR ANSWER HERE", grade=True, solution=True, points=points)
    cells = list(notebook.document["cells"])
    answers = [index for index, cell in enumerate(notebook.cells) if cell.solution]
    end = answers[-1] + 1 if answers else len(cells)
    cells[end:end] = [_cell(_QUESTION_ID, question, locked=True), answer]
    return parse_notebook(serialize({**notebook.document, "cells": cells}).encode())


def _cell(name: str, text: str, **marks: Any) -> dict[str, Any]:
    defaults = {"grade": False, "locked": False, "solution": False, "task": False}
    nbgrader = {**defaults, "grade_id": name, "schema_version": 3, **marks}
    return {"cell_type": "markdown", "id": name, "metadata": {"nbgrader": nbgrader}, "source": text}
