"""The links between chapters, generated from course.toml and the learner's route."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.coursefiles.course_config import Course, Route
from labkit.coursefiles.markup import source_of
from labkit.tutor.index import Chapter, chapters_of, exercise_title

__all__ = ["LAST_PAGE", "Navigation"]

LAST_PAGE = "notebooks/leaving-the-lab.md"
"""Every route ends there, in a course that lists it."""

_AFTER_OPENING = re.compile(r"^(?=\*\*You need|\*\*Other engines|!\[|## )|\Z", re.MULTILINE)


class Navigation:
    """A course as one learner takes it: on the route `chosen`, or else on any of its routes."""

    def __init__(self, course: Course, chosen: str = "") -> None:
        self.course = course
        self.chapters = {chapter.number: chapter for chapter in chapters_of(course)}
        self.routes = list(course.routes.values()) or [Route("", tuple(self.chapters))]
        if chosen in course.routes:
            self.routes = [course.routes[chosen]]

    @property
    def numbers(self) -> list[str]:
        """The numbers of the chapters that the learner takes, in order."""
        order = self.routes[0].chapters if len(self.routes) == 1 else self.chapters
        return [number for number in order if number in self.chapters]

    @property
    def has_last_page(self) -> bool:
        return self.course.root / LAST_PAGE in self.course.files

    def link(self, number: str) -> str:
        """Return a Markdown link to a chapter."""
        chapter = self.chapters[number]
        return f"[{chapter.title}]({chapter.notebook.name})"

    def add_to(self, number: str, document: Mapping[str, Any]) -> dict[str, Any]:
        """Return a chapter with its prerequisites, and with "Next" above its cleanup."""
        cells = list(document["cells"])
        required = [n for n in self.course.prerequisites.get(number, ()) if n in self.chapters]
        if required and cells[0]["cell_type"] == "markdown":
            opening, rest = _AFTER_OPENING.split(source_of(cells[0]), maxsplit=1)
            paragraph = f"**Prerequisites.** {'; '.join(map(self.link, required))}"
            source = f"{opening.rstrip()}\n\n{paragraph}\n\n{rest}"
            cells[0] = {**cells[0], "source": source.rstrip()}
        lines = ["### Next", "", *self.next_steps(self.chapters[number])]
        position = len(cells)
        if "%lab leave" in source_of(cells[-1]):
            lines[1:1] = ["", "Run the last cell, which removes what this chapter created. Then:"]
            position -= 1
        cell = {"cell_type": "markdown", "id": "labkit-next", "metadata": {}}
        cells.insert(position, {**cell, "source": "\n".join(lines)})
        return {**document, "cells": cells}

    def exercises_after(self, chapter: Chapter) -> list[Path]:
        """Return a chapter's exercise and, after a section's last chapter, those without one."""
        exercises = []
        section = next(s for s in self.course.sections if chapter.notebook in s.chapters)
        names = {path.stem for path in section.chapters}
        for exercise in section.exercises:
            ends_section = exercise.name not in names and chapter.notebook == section.chapters[-1]
            if exercise == chapter.exercise or ends_section:
                exercises.append(exercise)
        return exercises

    def next_steps(self, chapter: Chapter) -> list[str]:
        """Return the items of a Markdown list of what follows a chapter."""
        lines = []
        for exercise in self.exercises_after(chapter):
            target = f"../exercises/{exercise.name}/{exercise.name}.ipynb"
            lines.append(f"- Practice with [{exercise_title(exercise)}]({target})")
        routes = [route for route in self.routes if chapter.number in route.chapters]
        steps = {r.title: self._continuation(r, chapter.number) for r in routes or self.routes}
        if len(set(steps.values())) == 1:
            return [*lines, f"- {steps.popitem()[1]}"]
        return [*lines, *(f"- **{title}:** {step}" for title, step in steps.items())]

    def _continuation(self, route: Route, number: str) -> str:
        """Return the sentence that leads on. A chapter off the route leads back to it."""
        order = route.chapters if number in route.chapters else tuple(self.chapters)
        for later in order[order.index(number) + 1 :]:
            if later in route.chapters and later in self.chapters:
                return f"Continue with {self.link(later)}"
        if self.has_last_page:
            return f"Finish with [Leaving the lab]({Path(LAST_PAGE).name})"
        return "Go back to the [start page](../start.md)"
