"""labkit's workshop route as an instructor's own course, with a timetable."""

from __future__ import annotations

import datetime
import math
from pathlib import Path

from labkit.instructor.authoring.course.scaffold import write_course
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.navigation import Navigation
from labkit.records.course.course_config import BUILTIN, load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.markdown import escape_markdown

TIMETABLE = "timetable.md"
_ROUTE = "workshop"
_BREAK_MINUTES = 10
_MINUTES_BEFORE_BREAK = 55
_WELCOME = f"""\
In one afternoon, you build a container by hand, crash a cluster's leader, send a packet through a
tunnel, and watch Kubernetes repair an application. You need to know only a shell.
Here is the [timetable]({TIMETABLE}).

**Afterwards,** run `labkit lab ~/labkit-course` to open labkit's whole course. Choose the route
*Docker and Kubernetes* to use both at work, or the full route to see more of how they work inside.
"""


def create_workshop(folder: Path, day: datetime.date) -> None:
    """Write a course that has only the workshop, and is released on `day`."""
    navigation = Navigation(load_course(builtin_course()), _ROUTE)
    route, numbers = navigation.route, navigation.numbers
    chapters = [BUILTIN + navigation.chapters[number].notebook.stem for number in numbers]
    text = "\n[[sections]]\n"
    text += toml_lines(title=route.title, date=day, chapters=chapters, exercises=[])
    text += "\n# Keep this name: the chapters have text that appears only on this route.\n"
    text += f"[routes.{_ROUTE}]\n"
    text += toml_lines(title=route.title, default=True, chapters=route.places(numbers))
    text += "\n# That text explains what the workshop needs of other chapters.\n[prerequisites]\n"
    text += "".join(f"{number} = []\n" for number in numbers)
    write_course(folder, text, {"welcome.md": _WELCOME, TIMETABLE: _timetable(navigation)})


def _timetable(navigation: Navigation) -> str:
    """Return a page with a row for each chapter, whose minutes are rounded up to five."""
    lines = ["# Timetable", "", "The times count from the start, and are estimates.", ""]
    lines += ["| Time | Chapter | Parts |", "|--:|:--|:--|"]
    elapsed = last_break = 0
    for number in navigation.numbers:
        if elapsed - last_break >= _MINUTES_BEFORE_BREAK:
            lines.append(_row(elapsed, "*Break*"))
            elapsed = last_break = elapsed + _BREAK_MINUTES
        chapter = navigation.chapters[number]
        parts = navigation.required_parts(lesson_of(chapter))
        titles = "<br>".join(
            f"{part.number}. {escape_markdown(part.title)} ({part.minutes} min)" for part in parts
        )
        lines.append(_row(elapsed, f"[{chapter.title}](notebooks/{chapter.notebook.name})", titles))
        elapsed += 5 * math.ceil(sum(part.minutes for part in parts) / 5)
    return "\n".join([*lines, _row(elapsed, "*Questions, and what comes next*"), ""])


def _row(minute: int, subject: str, parts: str = "") -> str:
    return f"| {minute // 60}:{minute % 60:02} | {subject} | {parts} |"
