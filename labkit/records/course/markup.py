"""The marks in a cell's text, translated to the `labkit` metadata that a lesson is read from.

    #| name: limit                 what the checks file calls this cell, instead of its ID
    #| gap: --memory               the text that the learner types
    #| begin gap … #| end gap      the same for several lines
    #| exit 1: cat /data           a command that is meant to fail, and its status
    #| action: chaos kill *        a command of the cell that the learner may run in a view instead
    #| needs: memory-limit         what the machine must have
    #| ordered                     on a question: do not shuffle the choices
    - [x] CHOICE                   on a question: the choice that the explanation describes
    #| minutes: 12                 on a part: how long it takes
    #| pulls: busybox redis        on a part: the images to fetch
    #| names: containers web db    on the first part: the names that must be free

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.records.course.action_marks import action_lines

OPTIONAL = "(optional)"
"""In the title of a part or of an exercise's check: the lesson can be finished without it."""

_MARK = re.compile(r"^ *#\| *(.*)\n?", re.MULTILINE)
_CHECKBOX = re.compile(r"^- \[([ xX])\] +(.*)", re.MULTILINE)
_BLOCK_GAP = re.compile(r"^( *)#\| *begin gap *\n(.+?)\n *#\| *end gap", re.MULTILINE | re.DOTALL)
_NO_WORK = re.compile(
    r"\s*(%(check|handin|hint|rehearse)\b[\w -]*|(%lab|!labkit) exam\b.*)?(#.*)?\s*"
)
_USAGE = (
    "name: NAME, gap: TEXT, begin gap and end gap, exit STATUS: TEXT, needs: NEED…, ordered, "
    "action: COMMAND, minutes: NUMBER, pulls: IMAGE…, names: KIND NAME…"
)


def source_of(cell: Mapping[str, Any]) -> str:
    """Return a cell's source; nbformat allows a list of lines or one string."""
    source = cell.get("source", "")
    return source if isinstance(source, str) else "".join(map(str, source))


def is_on_route(cell: Mapping[str, Any], route: str) -> bool:
    """Return False for a Markdown cell whose tags `route-NAME` name only other routes."""
    tags = cell.get("metadata", {}).get("tags")
    if cell.get("cell_type") != "markdown" or not isinstance(tags, list):
        return True
    return f"route-{route}" in tags or not any(str(tag).startswith("route-") for tag in tags)


def without_marks(source: str) -> str:
    """Return a code cell's text as it runs."""
    if "#|" in source and _MARK.search(source):
        ending = "\n" if source.endswith("\n") else ""
        source = _MARK.sub("", source).strip("\n") + ending
    if source.startswith("%%ask"):
        return _CHECKBOX.sub(r"- \2", source)
    return source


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
    if code.startswith("%%ask"):
        ticked = [choice.strip() for tick, choice in _CHECKBOX.findall(source) if tick != " "]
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
            case ["name"] if words:
                marks["name"] = value.strip()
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
            case ["ordered"] if not words:
                marks["ordered"] = True
            case ["minutes"] if value.strip().isdecimal():
                marks["minutes"] = int(value)
            case ["names"] if words in (["swarm"], ["cluster"]):
                marks.setdefault("names", {})[words[0]] = True
            case ["names"] if len(words) > 1:
                marks.setdefault("names", {}).setdefault(words[0], []).extend(words[1:])
            case _:
                raise ValueError(f"cannot read the mark `#| {line}`")
    return gaps


def is_work(source: str) -> bool:
    """Return False for a cell with only comments, and magics that judge or that steer an exam."""
    return not all(map(_NO_WORK.fullmatch, source.splitlines()))
