"""The project's milestones as steps of a route, read from the pages that state them."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cache

from labkit.base.files.text_files import read_text
from labkit.records.course.course_config import MILESTONE_PAGES, PROJECT, Course
from labkit.records.course.course_directory import builtin_course

_OPENING = re.compile(r"# Milestone (\d+): (.+)\n\n\*After \[chapter (\d\d)\].* About (\d+) min")


@dataclass(frozen=True, slots=True)
class MilestoneStep:
    """A milestone's place in the course: the chapter that it follows, and its duration."""

    number: int
    title: str
    chapter: str
    minutes: int
    path: str
    """Its page, in the course and in a copy."""


@cache
def all_milestone_steps() -> tuple[MilestoneStep, ...]:
    """Return the milestones in order. They are labkit's in every course, as their checks are."""
    steps = []
    for path in MILESTONE_PAGES:
        for number, title, chapter, minutes in _OPENING.findall(read_text(builtin_course() / path)):
            steps.append(MilestoneStep(int(number), title, chapter, int(minutes), path))
    return tuple(steps)


def milestone_steps(course: Course) -> tuple[MilestoneStep, ...]:
    """Return the milestones in order, or none if the course does not list the project."""
    return all_milestone_steps() if course.root / PROJECT in course.files else ()
