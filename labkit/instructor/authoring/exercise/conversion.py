"""Joining the two notebooks that an exercise had up to 0.11 into one source.

The source has the students' cells, with their IDs and their metadata. An answer's cell has the
solution's text, and marks that give the students' text back. A cell that only the solution had
gets the tag `instructor`. Any other difference is a disagreement, which the author must settle.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from difflib import SequenceMatcher, unified_diff
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.records.course.exercise_source import (
    is_answer,
    lacks_role,
    students_cell,
    without_answers,
)
from labkit.records.course.markup import source_of, with_source
from labkit.records.course.notebook_file import Cell, parse_cell
from labkit.records.course.private_content import (
    INSTRUCTOR_TAG,
    is_for_instructors,
    public_cell,
)

TEXTS = ("students", "solution")
"""The notebooks between which an author can choose."""
_Cell = Mapping[str, Any]


def one_source(
    students: Mapping[str, Any], solution: Mapping[str, Any], name: str, text: str = ""
) -> dict[str, Any]:
    """Return the source of the exercise `name`, from which `students` is generated again.

    Raises InvalidParameter, which shows the cells that disagree, unless `text` is one of TEXTS.
    """
    given, solved = students["cells"], solution["cells"]
    partners = pair_cells(list(map(parse_cell, given)), list(map(parse_cell, solved)))
    _require_same_order(given, partners, name)
    additions = _additions(solved, partners, {cell.get("id") for cell in given})
    cells, differences = list(additions.get(-1, ())), []
    for index, cell in enumerate(given):
        other = solved[partners[index]] if index in partners else cell
        if _is_answered(parse_cell(cell), parse_cell(other)) and not is_for_instructors(cell):
            cells.append(_with_answer(cell, other))
        else:
            if difference := _difference(cell, other):
                differences.append(f"cell {index + 1} of {name}.ipynb (-) {difference}")
            chosen = {**other, "metadata": cell.get("metadata", {})}
            chosen |= {"id": cell["id"]} if "id" in cell else {}
            cells.append(_as_example(chosen if difference and text == "solution" else cell))
        cells += additions.get(index, ())
    if differences and not text:
        raise InvalidParameter(
            "\n".join([f"cannot convert {name} to one source: its texts disagree", *differences]),
            hint="make those cells equal, or tag an answer's cell answer-NAME or points-N in both "
            "notebooks. To take one notebook's text in all of them: "
            "labkit exercise convert DIR --text students (or solution)",
        )
    source = {**students, "cells": cells}
    try:
        without_answers(source)
    except InvalidParameter as error:
        raise InvalidParameter(
            f"cannot convert {name} to one source: {error.message}",
            hint="a line that begins with #| is now a mark, so remove it from both notebooks",
        ) from None
    return source


def pair_cells(given: Sequence[Cell], solved: Sequence[Cell]) -> dict[int, int]:
    """Return for the indexes of the students' cells those of the same cells in the solution.

    An author who added a cell to each notebook gave it two IDs, and perhaps two texts. So what is
    left after names, IDs and texts is paired by its place.
    """
    partners: dict[int, int] = {}

    def pair_by(own_key: Callable[[int], object], other_key: Callable[[int], object]) -> None:
        free: dict[object, list[int]] = {}
        for index in sorted(set(range(len(solved))) - set(partners.values())):
            free.setdefault(other_key(index), []).append(index)
        keys = {index: own_key(index) for index in range(len(given)) if index not in partners}
        for index, key in keys.items():
            if key and free.get(key):
                partners[index] = free[key].pop(0)

    def own_place(index: int) -> object:
        return given[index].kind, max((i for i in partners if i < index), default=-1)

    def other_place(index: int) -> object:
        if INSTRUCTOR_TAG in solved[index].tags:
            return None
        return solved[index].kind, _anchor(index, partners)

    pair_by(lambda i: given[i].grade_id, lambda i: solved[i].grade_id)
    pair_by(lambda i: given[i].id, lambda i: solved[i].id)
    pair_by(lambda i: given[i].normal, lambda i: solved[i].normal)
    pair_by(own_place, other_place)
    return partners


def _anchor(solved_index: int, partners: Mapping[int, int]) -> int:
    """Return the students' cell whose partner is the nearest above a solution's cell, or -1."""
    above = [(other, own) for own, other in partners.items() if other < solved_index]
    return max(above)[1] if above else -1


def _require_same_order(given: Sequence[_Cell], partners: Mapping[int, int], name: str) -> None:
    latest = -1
    for index in sorted(partners):
        if parse_cell(given[index]).is_code:
            if partners[index] < latest:
                raise InvalidParameter(
                    f"cannot convert {name} to one source: cell {index + 1} of {name}.ipynb is "
                    f"cell {partners[index] + 1} of solution.ipynb, where it runs in another order",
                    hint="move it in one of the two notebooks",
                )
            latest = partners[index]


def _additions(
    solved: Sequence[_Cell], partners: Mapping[int, int], taken_ids: set[object]
) -> dict[int, list[_Cell]]:
    """Return the cells that only the solution has, by the students' cell that they follow."""
    additions: dict[int, list[_Cell]] = {}
    for index in sorted(set(range(len(solved))) - set(partners.values())):
        cell = dict(solved[index])
        if not is_for_instructors(cell):
            tags = [*parse_cell(cell).tags, INSTRUCTOR_TAG]
            cell["metadata"] = {**cell.get("metadata", {}), "tags": tags}
        if "id" in cell and cell["id"] in taken_ids:
            cell["id"] = f"{cell['id']}-solution"
        additions.setdefault(_anchor(index, partners), []).append(cell)
    return additions


def _is_answered(cell: Cell, other: Cell) -> bool:
    """Return whether `other` answers the students' cell, which need not have a role for that."""
    is_blank = cell.is_code and not cell.grade_id and not cell.does_something
    return cell.kind == other.kind and (is_answer(cell) or (is_blank and other.does_something))


def _difference(cell: _Cell, other: _Cell) -> str:
    """Return how a cell differs from the solution's in what either notebook holds, or ""."""
    own, others = parse_cell(cell), parse_cell(other)
    if own.kind != others.kind:
        return f"is {own.kind}, and {others.kind} in solution.ipynb"
    lines = unified_diff(own.normal.splitlines(), others.normal.splitlines(), lineterm="", n=0)
    changed = [f"  {line[0]} {line[1:]}" for line in list(lines)[2:] if line[0] != "@"]
    return "\n".join(["differs in solution.ipynb (+):", *changed]) if changed else ""


def _as_example(cell: _Cell) -> _Cell:
    return with_source(cell, f"{source_of(cell)}\n#| example") if lacks_role(cell) else cell


def _with_answer(cell: _Cell, other: _Cell) -> _Cell:
    """Return the students' cell with the answer in `other`, and as few marks as give it back."""
    start, answer = source_of(public_cell(cell)), source_of(other)
    results = {key: other[key] for key in ("outputs", "execution_count") if key in other}
    if pictures := {**(other.get("attachments") or {}), **(cell.get("attachments") or {})}:
        results["attachments"] = pictures
    texts = [answer, _with_gaps(start, answer)] if cell["cell_type"] == "code" else [answer]
    texts.append("\n".join([answer, *_starter_marks(start.split("\n"))]))
    for text in texts:
        candidate = {**with_source(cell, text), **results}
        with suppress(ValueError):
            if source_of(public_cell(students_cell(candidate))) == start:
                return candidate
    first_line = start.strip().partition("\n")[0][:50]
    raise InvalidParameter(
        f"cannot convert the answer's cell `{first_line}`: a line in it looks like a mark",
        hint="remove the lines with #|, and BEGIN SOLUTION and END SOLUTION, from both notebooks",
    )


def _with_gaps(start: str, answer: str) -> str:
    """Return the answer with a gap wherever it differs, or as it is if the two share no line."""
    start_lines, answer_lines = start.split("\n"), answer.split("\n")
    if not any(line.strip() and line in answer_lines for line in start_lines):
        return answer
    lines = []
    matcher = SequenceMatcher(None, start_lines, answer_lines, autojunk=False)
    for operation, begin, end, answer_begin, answer_end in matcher.get_opcodes():
        own = answer_lines[answer_begin:answer_end]
        if operation == "equal":
            lines += own
        else:
            lines += ["#| begin gap", *own, *_starter_marks(start_lines[begin:end]), "#| end gap"]
    return "\n".join(lines)


def _starter_marks(lines: Sequence[str]) -> list[str]:
    return [f"#| starter: {line}" if line else "#| starter:" for line in lines] or ["#| no starter"]
