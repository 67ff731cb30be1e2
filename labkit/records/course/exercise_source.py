"""An exercise's one source, solution.ipynb, and the students' notebook that is generated from it.

Students get every cell but those with the tag `instructor`, and lose the answers. An answer has
the marks of a chapter (markup.py), or one of these:

    tag answer-NAME, or points-N   without another mark, the whole cell is the answer
    #| starter: LINE               a line that students get in place of the gap, or else of the cell
    #| no starter                  in a gap: students get no line there, not even a blank
    #| example                     students get this cell as it is, and may change it

So an author asks for a repair by writing both texts next to each other:

    %%writefile Dockerfile
    FROM busybox
    #| begin gap
    USER 1000
    #| starter: USER root
    #| end gap

A directory that has NAME.ipynb holds an exercise as it was handed out: a release, a published
course or an earlier edition. That file is then the students' notebook.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.records.course.markup import (
    BLANK,
    is_work,
    read_marks,
    source_of,
    with_source,
    without_marks,
)
from labkit.records.course.notebook_file import (
    Cell,
    Notebook,
    as_notebook,
    parse_cell,
    parse_document,
    read_document,
    read_file,
    read_notebook,
    serialize,
)
from labkit.records.course.private_content import (
    has_solution_region,
    is_for_instructors,
    public_cell,
)

SOLUTION_FILE = "solution.ipynb"
CONVERSION_KEY = "labkit_conversion"
"""In the metadata of a notebook that was converted from the earlier layout."""
BEFORE_CONVERSION = ".before-conversion"
"""The directory in an exercise that keeps the notebooks of the earlier layout."""
CODE_PLACEHOLDER, TEXT_PLACEHOLDER = "# YOUR CODE HERE", "Your answer"

_STARTER = re.compile(r"^ *#\| *(?:starter: ?(.*)|no starter[ \r]*)$", re.MULTILINE)
_BLOCK = re.compile(
    r"^ *#\| *begin gap[ \r]*\n(?:.*\n)*? *#\| *end gap[ \r]*$(\n?)",
    re.MULTILINE,
)
_EXAMPLE = re.compile(r"\A *#\| *example *\n|\n *#\| *example *$", re.MULTILINE)
_TASK = re.compile(r"^ *#\| *task *: *(\S+).*\n?", re.MULTILINE | re.IGNORECASE)
_MARKS = frozenset({"gap", "task", "caption"})
_USAGE = "task: NAME, gap: TEXT, begin gap and end gap, starter: LINE, no starter, example"
_Cell = Mapping[str, Any]


def exercise_file(folder: Path) -> Path:
    """Return the file from which the students' notebook of an exercise is read."""
    handout, source = folder / f"{folder.name}.ipynb", folder / SOLUTION_FILE
    return source if source.is_file() and not handout.exists() else handout


def read_for_students(path: Path) -> dict[str, Any]:
    """Return `read_document(path)`, without the answers if it is an exercise's source."""
    document = read_document(path)
    return _generated(document, path) if path.name == SOLUTION_FILE else document


def prose_for_students(path: Path) -> list[str]:
    """Return the Markdown that students get of a notebook. A faulty mark in code is no obstacle."""
    cells = [cell for cell in read_document(path)["cells"] if cell["cell_type"] == "markdown"]
    if path.name == SOLUTION_FILE:
        cells = list(map(students_cell, cells))
    return [source_of(public_cell(cell)) for cell in cells if not is_for_instructors(cell)]


def students_notebook(source: Path) -> str:
    """Return the file that is generated from a solution.ipynb, for another tool to hand out."""
    return serialize(read_for_students(source))


def read_exercise_notebook(folder: Path) -> Notebook:
    """Return an exercise's notebook without its answers. Raises InvalidParameter.

    It still has nbgrader's hidden tests and the comments in Markdown: see `public_notebook`.
    """
    path = exercise_file(folder)
    if path.name != SOLUTION_FILE:
        return read_notebook(path)
    return as_notebook(_generated(parse_document(read_file(path)), path))


def _generated(document: Mapping[str, Any], path: Path) -> dict[str, Any]:
    try:
        return without_answers(document)
    except InvalidParameter as error:
        raise InvalidParameter(
            f"{path.parent.name}/{path.name}: {error.message}", hint=error.hint
        ) from None


def without_answers(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return the students' notebook of a source. Raises InvalidParameter for a faulty mark."""
    cells = []
    for position, cell in enumerate(document["cells"], 1):
        if is_for_instructors(cell):
            continue
        try:
            cells.append(students_cell(cell))
        except ValueError as error:
            raise InvalidParameter(
                f"cell {position}: {error}", hint=f"in an exercise, #| takes one of: {_USAGE}"
            ) from None
    metadata = dict(document.get("metadata", {}))
    metadata.pop(CONVERSION_KEY, None)
    return {**document, "cells": cells, "metadata": metadata}


def students_cell(cell: _Cell) -> dict[str, Any]:
    """Return a cell of the source without its answer. Raises ValueError for a faulty mark."""
    cell = _with_task_tag(cell)
    parsed = parse_cell(cell)
    if parsed.is_code:
        return {**with_source(cell, _students_code(parsed)), "execution_count": None, "outputs": []}
    if not is_answer(parsed) or has_solution_region(parsed.source):
        return dict(cell)
    starter = _starter_lines(parsed.source)
    return with_source(cell, TEXT_PLACEHOLDER if starter is None else "\n".join(starter))


def solved(solution: Notebook) -> Notebook:
    """Return a solution as a student would write it: with its answers, and without the marks."""
    if "cells" not in solution.document:  # format 3
        return solution
    cells = [_solved_cell(cell) for cell in solution.document["cells"] if isinstance(cell, dict)]
    return as_notebook({**solution.document, "cells": cells})


def _solved_cell(cell: _Cell) -> _Cell:
    parsed = parse_cell(cell)
    if "#|" not in parsed.source or not (parsed.is_code or is_answer(parsed)):
        return cell
    return with_source(_with_task_tag(cell), without_marks(parsed.source))


def is_answer(cell: Cell) -> bool:
    """Return whether students write in a cell: code, or an answer that a person marks."""
    return bool(cell.solution or cell.points)


def lacks_role(cell: _Cell) -> bool:
    """Return whether a cell has code of which its author has not said if students may see it."""
    parsed = parse_cell(cell)
    if parsed.grade_id or "parameters" in parsed.tags or is_for_instructors(cell):
        return False
    is_marked = without_marks(parsed.source) != parsed.source or has_solution_region(parsed.source)
    return parsed.is_code and not is_marked and is_work(source_of(public_cell(cell)))


def _with_task_tag(cell: _Cell) -> _Cell:
    """Give a cell with `#| task: NAME` the tag by which the grader knows an answer."""
    task = _TASK.search(source_of(cell))
    if task is None or cell.get("cell_type") != "code":
        return cell
    tags = [tag for tag in parse_cell(cell).tags if not tag.startswith(("answer-", "given-"))]
    return {**cell, "metadata": {**cell.get("metadata", {}), "tags": [*tags, f"answer-{task[1]}"]}}


def _students_code(cell: Cell) -> str:
    if _EXAMPLE.search(cell.source):
        if cell.solution:
            raise ValueError("an answer cannot be an example; give it `#| starter:` lines")
        return _with_blank(_EXAMPLE.sub("", cell.source))
    code = _with_starters(cell.source)
    if code != cell.source:  # the starter is no answer, although it stands below the task's mark
        code = _TASK.sub("", code)
    code = _with_blank(code)
    if code != cell.source and cell.grade_id and not cell.solution:
        raise ValueError(f"the given cell {cell.grade_id!r} cannot have a gap: tag it answer-NAME")
    if code == cell.source and cell.solution and not has_solution_region(code):
        return CODE_PLACEHOLDER
    return code


def _starter_lines(text: str) -> list[str] | None:
    """Return the lines that students get in place of `text`, or None if it names none."""
    marks = list(_STARTER.finditer(text))
    return [mark[1] for mark in marks if mark[1] is not None] if marks else None


def _with_starters(source: str) -> str:
    def replace(block: re.Match[str]) -> str:
        lines = _starter_lines(block[0])
        return block[0] if lines is None else "".join(f"{line}\n" for line in lines)

    whole = _starter_lines(_BLOCK.sub("", source))
    if whole is None:
        # With a last line break, a gap at the end is replaced like any other.
        return _BLOCK.sub(replace, f"{source}\n").removesuffix("\n")
    if re.search(r"(?m)^ *#\| *(begin|end)? *gap\b", source):
        raise ValueError("in a cell with a gap, put `#| starter:` between begin gap and end gap")
    return "\n".join(whole)


def _with_blank(source: str) -> str:
    """Return code with a blank in its gap, as in a chapter."""
    try:
        (cell,) = read_marks({"cells": [{"cell_type": "code", "source": source}]})["cells"]
    except InvalidParameter as error:
        raise ValueError(error.message.removeprefix("cell 1: ")) from None
    code, marks = source_of(cell), cell.get("metadata", {}).get("labkit", {})
    for key in marks.keys() - _MARKS:
        raise ValueError(f"the mark for {key!r} works only in a chapter")
    if "gap" not in marks:
        return code
    answer = marks["gap"]["text"]
    if not answer.strip():
        raise ValueError("`#| task` must stand above the answer")
    if "task" in marks and f"\n{code}".endswith(f"\n{answer}"):
        return code.removesuffix(answer) + CODE_PLACEHOLDER
    return code.replace(answer, BLANK, 1)
