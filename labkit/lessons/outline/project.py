"""The project's milestones as steps of a route, read from the page that states them."""

from __future__ import annotations

import re
from dataclasses import dataclass

from labkit.base.files.text_files import read_text
from labkit.records.course.course_config import PROJECT, Course

_OPENING = re.compile(
    r"^## (\d+)\. (.+)\n\n\*[^*\n]*\]\((\d\d)-[^)\n]*\.ipynb\)[^*\d\n]*(\d+)[^*\n]*\*", re.MULTILINE
)
"""A numbered heading, and in italics the link to a chapter and then the number of minutes."""


@dataclass(frozen=True, slots=True)
class MilestoneStep:
    """A milestone's place in the course: the chapter that it follows, and its duration."""

    number: int
    title: str
    chapter: str
    minutes: int


def milestone_steps(course: Course) -> list[MilestoneStep]:
    """Return the milestones in order, or none if the course does not list the project."""
    page = course.root / PROJECT
    if page not in course.files:
        return []
    return [
        MilestoneStep(int(number), title, chapter, int(minutes))
        for number, title, chapter, minutes in _OPENING.findall(read_text(page))
    ]
