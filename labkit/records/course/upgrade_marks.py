"""Marks for what releases up to 0.11 read from a lesson's English words.

    # Task 16.3: edit FILE      #| task: 16.3, and #| edit: FILE
    ## 4. Operators (optional)  #| optional, in the part's first cell
    **Other engines.** TEXT     #| other engines: TEXT, in the first part's cell
    ### Diagnose: …             the tag `diagnosis`
    ## Level 2: …               the tag `level-2`
    Level 2: … (optional)       as a check's title: `level=2, optional=True`

Students cannot convert a published course, so a lesson is also upgraded whenever it is read. What
students get from a lesson is the same before and after, and its checks file needs no change.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from labkit.records.course.choices import with_names
from labkit.records.course.markup import (
    DIAGNOSIS_TAG,
    PART_CALL,
    has_mark,
    headings_of,
    is_question,
    level_of,
    source_of,
    tags_of,
    with_source,
    without_marks,
)
from labkit.records.course.private_content import is_for_instructors, public_markdown

_Cell = Mapping[str, Any]
_OPTIONAL = "(optional)"
_TASK = re.compile(r"^# Task (\d\d\.\w+)", re.MULTILINE)
_EDIT = re.compile(r"# Task \S+: edit (\w[\w./-]*\w)")
_OTHER_ENGINES = re.compile(r"^\*\*Other engines\.\*\* (.+?)(?:\n\n|\Z)", re.MULTILINE | re.DOTALL)
_LEVEL = re.compile(r"Level (\d+)\b")
_OPENING_MARKS = re.compile(r"(?: *#\|.*\n)*")


def upgrade_chapter(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a chapter whose words can all be changed: with its marks, and its choices' names."""
    cells = []
    for cell in upgrade_marks(document)["cells"]:
        is_asking = cell.get("cell_type") == "code" and is_question(without_marks(source_of(cell)))
        cells.append(with_source(cell, with_names(source_of(cell))) if is_asking else cell)
    return {**document, "cells": cells}


def upgrade_marks(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a chapter with the marks that only its words had implied."""
    cells: list[_Cell] = list(document.get("cells", ()))
    heading, part_positions = "", []
    for position, cell in enumerate(cells):
        if is_for_instructors(cell):
            continue
        if cell.get("cell_type") != "code":
            if headings := headings_of(cell):
                heading = headings[-1]
                if heading.startswith("Diagnose:"):
                    cells[position] = _with_tag(cell, DIAGNOSIS_TAG)
        elif PART_CALL.search(source_of(cell)):
            part_positions.append(position)
            if _OPTIONAL in heading and not has_mark(cell, "optional"):
                cells[position] = _with_mark(cell, "optional")
        else:
            cells[position] = _with_task_marks(cell)
    if part_positions and not has_mark(cells[part_positions[0]], "other engines"):
        _move_engines_note(cells, part_positions[0])
    return {**document, "cells": cells}


def _with_task_marks(cell: _Cell) -> _Cell:
    source = source_of(cell)
    label = _TASK.search(source)
    if label is None or has_mark(cell, "task"):
        return cell
    marks = f"#| task: {label[1]}\n"
    if edit := _EDIT.match(without_marks(source)):
        marks += f"#| edit: {edit[1]}\n"
    return with_source(cell, source[: label.start()] + marks + source[label.start() :])


def _move_engines_note(cells: list[_Cell], first_part: int) -> None:
    for position, cell in enumerate(cells):
        note = _OTHER_ENGINES.search(source_of(cell))
        if note is None or cell.get("cell_type") != "markdown" or "explanation" in tags_of(cell):
            continue
        if not is_for_instructors(cell) and note[1].strip() in public_markdown(source_of(cell)):
            cells[position] = with_source(cell, source_of(cell).replace(note[0], "", 1))
            mark = f"other engines: {' '.join(note[1].split())}"
            cells[first_part] = _with_mark(cells[first_part], mark)
            return


def upgrade_exercise(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return an exercise with a tag on the heading of each level."""
    cells = []
    for cell in document.get("cells", ()):
        heading = re.search(rf"(?m)^## {_LEVEL.pattern}", source_of(cell))
        if heading and cell.get("cell_type") == "markdown" and level_of(cell) is None:
            cells.append(_with_tag(cell, f"level-{heading[1]}"))
        else:
            cells.append(cell)
    return {**document, "cells": cells}


def levels_by_cell(document: Mapping[str, Any]) -> dict[str, int]:
    """Return the levels of an exercise of any release, by the IDs of the cells that begin them."""
    levels = {str(c.get("id")): level_of(c) for c in upgrade_exercise(document)["cells"]}
    return {cell_id: level for cell_id, level in levels.items() if level is not None}


def level_in_title(title: str) -> int | None:
    """Return the level of a check that does not state it."""
    match = _LEVEL.match(title)
    return int(match[1]) if match else None


def is_optional_by_title(title: str) -> bool:
    """Return whether a check that does not state it is optional."""
    return _OPTIONAL in title


def _with_mark(cell: _Cell, mark: str) -> _Cell:
    source = source_of(cell)
    code = _OPENING_MARKS.sub("", source, count=1)
    return with_source(cell, f"{source.removesuffix(code)}#| {mark}\n{code}")


def _with_tag(cell: _Cell, tag: str) -> _Cell:
    if tag in tags_of(cell):
        return cell
    return {**cell, "metadata": {**cell.get("metadata", {}), "tags": [*tags_of(cell), tag]}}
