"""Adding a week to the text of course.toml, whose comments and layout stay as they are."""

from __future__ import annotations

import json
import re
import tomllib

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.records.course.course_config import Course
from labkit.records.course.course_directory import COURSE_FILE


def with_draft_week(course: Course, kind: str, name: str, number: int | None) -> str:
    """Return course.toml with a draft as its week `number`, or as its last.

    The draft lists `name` under `kind`. Raises InvalidParameter.
    """
    text = read_text(course.root / COURSE_FILE)
    settings = tomllib.loads(text)
    key = "sections" if "sections" in settings else "weeks"
    weeks = settings[key]
    position = len(weeks) if number is None else number - 1
    if not 0 <= position <= len(weeks):
        raise InvalidParameter(
            f"cannot add week {number}: the course has {len(weeks)}",
            hint=f"give a number from 1 to {len(weeks) + 1}",
        )
    draft = f"[[{key}]]\ndraft = true  # {_advice(course, position)}\n"
    draft += f"{kind} = [{json.dumps(name, ensure_ascii=False)}]\n"
    newline = "\r\n" if "\r\n" in text else "\n"
    draft = draft.replace("\n", newline)
    # The comments directly above a week belong to it.
    header = rf"""(?:^[ \t]*#.*\n)*^[ \t]*\[\[\s*["']?{key}["']?\s*\]\]"""
    starts = [match.start() for match in re.finditer(header, text, re.MULTILINE)]
    if position < len(starts):
        changed = text[: starts[position]] + draft + newline + text[starts[position] :]
    else:
        changed = text + newline + draft
    weeks.insert(position, {"draft": True, kind: [name]})
    try:
        is_right = tomllib.loads(changed) == settings
    except tomllib.TOMLDecodeError:
        is_right = False
    if not is_right:
        raise InvalidParameter(
            f"cannot add a week to {COURSE_FILE}: its {key} are not tables of their own",
            hint=f"begin each with the line [[{key}]]",
        )
    return changed


def _advice(course: Course, position: int) -> str:
    """Return how to publish a draft at this position, with the dates that fit there."""
    earlier, later = (
        [week.date for week in weeks if week.date and not week.is_draft]
        for weeks in (course.sections[:position], course.sections[position:])
    )
    advice = "delete this line to publish the week"
    if earlier and later:
        return f"{advice}, or replace it with a date from {earlier[-1]} to {later[0]}"
    if earlier:
        return f"{advice}, or replace it with a date from {earlier[-1]} on"
    return f"{advice}, or replace it with a date{f' up to {later[0]}' if later else ''}"
