"""The marks in a cell's text, translated to the `labkit` metadata that a lesson is read from.

    #| name: limit                 what the checks file calls this cell, instead of its ID
    #| task: 01.2                  the learner types all that follows, except a comment next to it
    #| edit: shop.yaml             on a task: the file that the learner changes in the editor
    #| gap: --memory               the text that the learner types
    #| begin gap … #| end gap      the same for several lines
    #| exit 1: cat /data           a command that is meant to fail, and its status
    #| action: chaos kill *        a command of the cell that the learner may run in a view instead
    #| needs: memory-limit         what the machine must have
    #| ordered                     on a question: do not shuffle the choices
    - [x] CHOICE                   on a question: the choice that the explanation describes
    - CHOICE {#NAME}               on a question: the choice's name (choices.py)
    #| optional                    on a part: the chapter can be finished without it
    #| minutes: 12                 on a part: how long it takes
    #| pulls: busybox redis        on a part: the images to fetch
    #| answers DRILL…: QUESTION    on a part: a question for the site's index, and drills on it
    #| names: containers web db    on the first part: the names that must be free
    #| other engines: TEXT         on the first part: what works on an engine besides the lab's

A Markdown cell has tags instead. No word of a lesson's text is a mark, so all can be translated.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.records.course.action_marks import action_lines
from labkit.records.course.choices import without_names, written_names

BLANK = "____"
"""What a learner sees in place of a gap."""
DIAGNOSIS_TAG = "diagnosis"
"""On a Markdown cell: from here to the next heading, the learner is to find a cause."""
LEVEL_TAG = re.compile(r"level-(\d{1,6})")
"""On the Markdown cell that begins a level of an exercise."""
PART_CALL = re.compile(r"""labkit\.(?:part|learn)\(["'](\d\d)\.(\d+)["']\)""")

_MARK = re.compile(r"^ *#\| *(.*)\n?", re.MULTILINE)
_TASK_MARK = re.compile(r"^ *#\| *(task|edit) *:.*\n?", re.MULTILINE | re.IGNORECASE)
_HEADING = re.compile(r"#{1,3} (?:\d+\. )?(.+)")
_EMPHASIS = str.maketrans("", "", "`*")  # a title is shown as plain text in many places
_CHECKBOX = re.compile(r"^- \[([ xX])\] +(.*)", re.MULTILINE)
_BLOCK_GAP = re.compile(r"^( *)#\| *begin gap *\n(.+?)\n *#\| *end gap", re.MULTILINE | re.DOTALL)
_NO_WORK = re.compile(
    r"\s*(%(check|handin|hint|rehearse)\b[\w -]*|(%lab|!labkit) exam\b.*)?(#.*)?\s*"
)
_USAGE = (
    "name: NAME, task: NN.P, edit: FILE, gap: TEXT, begin gap and end gap, exit STATUS: TEXT, "
    "needs: NEED…, ordered, action: COMMAND, optional, minutes: NUMBER, pulls: IMAGE…, "
    "answers DRILL…: QUESTION, names: KIND NAME…, other engines: TEXT"
)


def source_of(cell: Mapping[str, Any]) -> str:
    """Return a cell's source; nbformat allows a list of lines or one string."""
    source = cell.get("source", "")
    return source if isinstance(source, str) else "".join(map(str, source))


def with_source(cell: Mapping[str, Any], source: str) -> dict[str, Any]:
    """Return a cell with another text, as one string or as lines, like the text that it had."""
    if source == source_of(cell):
        return dict(cell)
    has_lines = isinstance(cell.get("source"), list)
    return {**cell, "source": source.splitlines(keepends=True) if has_lines else source}


def tags_of(cell: Mapping[str, Any]) -> Sequence[str]:
    """Return a cell's tags."""
    tags = cell.get("metadata", {}).get("tags", [])
    return tags if isinstance(tags, list) else []


def marks_of(cell: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the marks that `read_marks` has moved to a cell's metadata."""
    marks = cell.get("metadata", {}).get("labkit", {})
    return marks if isinstance(marks, Mapping) else {}


def has_mark(cell: Mapping[str, Any], key: str) -> bool:
    """Return whether a cell has the mark `#| KEY`, before or after `read_marks`."""
    keys = (line.partition(":")[0].lower().split() for line in _MARK.findall(source_of(cell)))
    return key in marks_of(cell) or key.split() in keys


def headings_of(cell: Mapping[str, Any]) -> list[str]:
    """Return a Markdown cell's headings as plain text, without their numbers."""
    lines = map(_HEADING.match, source_of(cell).splitlines())
    return [match[1].translate(_EMPHASIS) for match in lines if match]


def level_of(cell: Mapping[str, Any]) -> int | None:
    """Return the number of the exercise's level that begins with this cell, or None."""
    matches = (LEVEL_TAG.fullmatch(str(tag)) for tag in tags_of(cell))
    return next((int(match[1]) for match in matches if match), None)


def is_question(code: str) -> bool:
    """Return whether a cell without its marks is a prediction or a why question."""
    return code.startswith(("%%ask", "%%why"))


def is_on_route(cell: Mapping[str, Any], route: str) -> bool:
    """Return False for a Markdown cell whose tags `route-NAME` name only other routes."""
    tags = cell.get("metadata", {}).get("tags")
    if cell.get("cell_type") != "markdown" or not isinstance(tags, list):
        return True
    return f"route-{route}" in tags or not any(str(tag).startswith("route-") for tag in tags)


def without_marks(source: str) -> str:
    """Return a code cell's text as it runs."""
    if "#|" in source:  # these marks leave the blank lines around them, as their cell had them
        source = _TASK_MARK.sub("", source)
    if "#|" in source and _MARK.search(source):
        ending = "\n" if source.endswith("\n") else ""
        source = _MARK.sub("", source).strip("\n") + ending
    if source.startswith("%%ask"):
        source = _CHECKBOX.sub(r"- \2", source)
    return without_names(source) if is_question(source) else source


def read_marks(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a notebook with its marks moved to metadata. Raises InvalidParameter for a bad one."""
    cells = []
    for position, cell in enumerate(document.get("cells", ()), 1):
        source = source_of(cell)
        if cell.get("cell_type") != "code" or without_marks(source) == source:
            cells.append(cell)
            continue
        metadata = deepcopy(dict(cell.get("metadata", {})))
        try:
            _read_cell(source, metadata.setdefault("labkit", {}))
        except ValueError as error:
            raise InvalidParameter(
                f"cell {position}: {error}", hint=f"a line with #| takes one of: {_USAGE}"
            ) from None
        cells.append({**cell, "source": without_marks(source), "metadata": metadata})
    return {**document, "cells": cells}


def _read_cell(source: str, marks: dict[str, Any]) -> None:
    code, gaps = without_marks(source), _read_lines(source, marks)
    patterns = marks.get("actions", ())
    for index in set(range(len(patterns))) - action_lines(patterns, code).keys():
        raise ValueError(f"the action {patterns[index]!r} matches no command of the cell")
    if len(gaps) > 1:
        raise ValueError("a cell can have only one gap")
    for text in gaps:
        if code.count(text) != 1:
            raise ValueError(f"the gap {text!r} is in the cell {code.count(text)} times, not once")
        marks["gap"] = {"text": text}
    if "edit" in marks and "task" not in marks:
        raise ValueError("`#| edit` belongs to a task, so it needs `#| task`")
    for mark in _TASK_MARK.finditer(source):
        if mark[1].lower() == "task":
            _read_task(source[mark.end() :], code, marks)
    if is_question(code):
        _read_choices(source, code, marks)


def _read_task(below_mark: str, code: str, marks: dict[str, Any]) -> None:
    """Add a task's caption, the comment that the learner sees, and the answer that follows it."""
    length = len(_MARK.sub("", below_mark).rstrip("\n"))
    answer = code[max(len(code.rstrip("\n")) - length, 0) :]
    if answer.startswith("# "):
        marks["caption"], _, answer = answer.partition("\n")
    marks["gap"] = {"text": answer, **(marks.get("gap") or {})}


def _read_choices(source: str, code: str, marks: dict[str, Any]) -> None:
    marks["choices"] = written_names(source)
    names = [name for own in marks["choices"].values() for name in own]
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"two choices have the name {{#{name}}}")
    if code.startswith("%%ask"):
        boxes = _CHECKBOX.findall(without_names(source))
        ticked = [choice.strip() for tick, choice in boxes if tick != " "]
        if len(ticked) > 1:
            raise ValueError("only one choice can have [x]")
        if ticked:
            marks["expected"] = ticked[0]


def _read_lines(source: str, marks: dict[str, Any]) -> list[str]:
    """Add the lines with `#|` to `marks`, except for the gaps, whose texts are returned."""
    block, gaps = _BLOCK_GAP.search(source), []
    for line in _MARK.findall(source):
        key, _, value = line.partition(":")
        words = value.split()
        match key.lower().split():
            case ["name"] | ["other", "engines"] if words:
                marks[" ".join(key.lower().split())] = value.strip()
            case ["task" | "edit" as name] if re.fullmatch(r"\w[\w./-]*", value.strip()):
                marks[name] = value.strip()
            case ["gap"] if words:
                gaps.append(value.strip())
            case ["begin", "gap"] if block:
                gaps.append(block[2].removeprefix(block[1]))  # the blank stands where the mark does
            case ["end", "gap"] if block:
                pass
            case ["exit", *statuses] if words and "".join(statuses).isdecimal():
                marks.setdefault("exit_status", {})[value.strip()] = list(map(int, statuses))
            case ["action"] if words:
                marks.setdefault("actions", []).append(value.strip())
            case ["needs" | "pulls" as name] if words:
                marks.setdefault(name, []).extend(value.replace(",", " ").split())
            case ["lab"] if words == ["own"]:
                marks["lab"] = "own"  # it has no effect: every chapter has its own lab
            case ["ordered" | "optional" as name] if not words:
                marks[name] = True
            case keys:
                _read_part_mark(line, keys, value, marks)
    return gaps


def _read_part_mark(line: str, keys: list[str], value: str, marks: dict[str, Any]) -> None:
    words = value.split()
    match keys:
        case ["minutes"] if value.strip().isdecimal():
            marks["minutes"] = int(value)
        case ["answers", *drills] if words:
            marks.setdefault("answers", {})[value.strip()] = drills
        case ["names"] if words in (["swarm"], ["cluster"]):
            marks.setdefault("names", {})[words[0]] = True
        case ["names"] if len(words) > 1:
            marks.setdefault("names", {}).setdefault(words[0], []).extend(words[1:])
        case _:
            raise ValueError(f"cannot read the mark `#| {line}`")


def is_work(source: str) -> bool:
    """Return False for a cell with only comments, and magics that judge or that steer an exam."""
    return not all(map(_NO_WORK.fullmatch, source.splitlines()))
