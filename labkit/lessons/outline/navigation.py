"""The links between chapters, generated from course.toml and the learner's route."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import cached_property
from itertools import zip_longest
from pathlib import Path
from typing import Any
from urllib.parse import quote

from labkit.lessons.outline.index import ChapterInfo, chapters_of, exercise_title, lesson_of
from labkit.lessons.outline.lesson import Lesson, Part, Step
from labkit.lessons.outline.project import MilestoneStep, milestone_steps
from labkit.records.course.course_config import Course, Route
from labkit.records.course.markdown import escape_markdown
from labkit.records.course.markup import is_on_route, source_of

LAST_PAGE = "notebooks/leaving-the-lab.md"
"""Every route of whole chapters ends there, in a course that lists it."""

_AFTER_OPENING = re.compile(r"^(?=\*\*You need|!\[|## )|\Z", re.MULTILINE)


def part_link(part: Part) -> str:
    """Return a Markdown link to a part of the open chapter."""
    return f"[{escape_markdown(part.title)}](#cell-id={part.id})"


def part_address(chapter: ChapterInfo, part: int) -> str:
    """Return the name of a chapter's file, with a fragment for any part after the first."""
    fragment = f"#cell-id={lesson_of(chapter).parts[part - 1].id}" if part > 1 else ""
    return chapter.notebook.name + fragment


def _part_names(parts: Iterable[Part]) -> str:
    return " and ".join(f"part {part.number}" for part in parts)


def _text_cell(cell_id: str, lines: list[str]) -> dict[str, Any]:
    return {"cell_type": "markdown", "id": cell_id, "metadata": {}, "source": "\n".join(lines)}


def _position_above(cells: list[Any], following: Part | Step | None) -> int:
    """Return the position of the text that introduces a cell, or else of the chapter's summary."""
    if following is None:
        return max(n for n, cell in enumerate(cells, 1) if cell["cell_type"] == "code")
    position = [cell.get("id") for cell in cells].index(following.id)
    return position - 1 if cells[position - 1]["cell_type"] == "markdown" else position


def _as_one_link(item: str) -> str:
    """Turn "- Go to [A](a.md)" into "[Go to A](a.md)", which JupyterLab shows as a button."""
    return re.sub(r"^- ([^\[]*)\[", r"[\1", item)


def _cleanup_of(lesson: Lesson, part: Part) -> Step | None:
    """Return the first step below a part's last task."""
    steps = [step for step in lesson.steps if step.part == part.number]
    tasks = [index for index, step in enumerate(steps) if step.task]
    return next(iter(steps[tasks[-1] + 1 :]), None) if tasks else None


class Navigation:
    """A course as one learner takes it: on the route `chosen`, or else on any of its routes."""

    def __init__(self, course: Course, chosen: str = "") -> None:
        self.course = course
        self.chapters = {chapter.number: chapter for chapter in chapters_of(course)}
        everything = Route("", tuple(self.chapters))
        whole = [route for route in course.routes.values() if not route.is_excerpt]
        self.routes = whole or list(course.routes.values()) or [everything]
        if chosen in course.routes:
            self.routes = [course.routes[chosen]]
        self.route = self.routes[0] if len(self.routes) == 1 else everything

    @property
    def numbers(self) -> list[str]:
        """The numbers of the chapters that the learner takes, in order."""
        return [number for number in self.route.chapters if number in self.chapters]

    @property
    def has_last_page(self) -> bool:
        return self.course.root / LAST_PAGE in self.course.files and not self.route.is_excerpt

    @property
    def ends_with_choice(self) -> bool:
        """Whether the route is a selection of parts, after which another route can follow."""
        return self.route.is_excerpt and len(self.course.routes) > 1

    def milestones_on(self, route: Route) -> list[MilestoneStep]:
        """Return the milestones that are steps of a route."""
        if not route.has_project:
            return []
        return [step for step in milestone_steps(self.course) if step.chapter in route.chapters]

    @cached_property
    def milestones(self) -> list[MilestoneStep]:
        """The milestones that the learner takes, in order."""
        steps = {step for route in self.routes for step in self.milestones_on(route)}
        return sorted(steps, key=lambda step: step.number)

    @property
    def _way_on(self) -> Route | None:
        """The route to suggest after a workshop-like one: the first route of whole chapters."""
        whole = [route for route in self.course.routes.values() if not route.is_excerpt]
        return whole[0] if self.route.is_excerpt and whole else None

    def prerequisites(self, number: str) -> list[str]:
        """Return the chapters to take first. A route of parts explains what it needs itself."""
        if self.route.is_excerpt and number in self.route.chapters:
            return []
        return [n for n in self.course.prerequisites.get(number, ()) if n in self.chapters]

    def required_parts(self, lesson: Lesson) -> tuple[Part, ...]:
        """Return the parts after which the learner goes on to the next chapter."""
        listed = self.route.parts.get(lesson.number, ())
        return tuple(p for p in lesson.parts if p.number in listed) or lesson.required_parts

    def has_signpost(self, lesson: Lesson, part: Part) -> bool:
        """Return whether the route leaves the chapter's order after this part.

        A *signpost* then follows the part: a generated cell that links to the route's next part.
        """
        if part == lesson.parts[-1] and not self.route.is_excerpt:  # the chapter's ending leads on
            return False
        taken = [other.number for other in self.required_parts(lesson)]
        is_selection = lesson.number in self.route.parts
        return is_selection and part.number in taken and part.number + 1 not in taken

    def is_last_of_parts(self, lesson: Lesson, part: Part) -> bool:
        """Return whether the route is a selection of parts that ends with this one."""
        is_last_chapter = self.route.is_excerpt and self.numbers[-1:] == [lesson.number]
        return is_last_chapter and part == self.required_parts(lesson)[-1]

    def without_other_routes(self, document: Mapping[str, Any]) -> dict[str, Any]:
        """Return a chapter without the text that is meant for other routes."""
        cells = [cell for cell in document["cells"] if is_on_route(cell, self.route.name)]
        return {**document, "cells": cells}

    def link(self, number: str, part: int = 0) -> str:
        """Return a Markdown link to a chapter, or to one of its parts."""
        chapter = self.chapters[number]
        return f"[{chapter.title}]({part_address(chapter, part)})"

    def add_to(self, number: str, document: Mapping[str, Any]) -> dict[str, Any]:
        """Return a chapter with its prerequisites, and with "Next" above its cleanup."""
        cells = list(document["cells"])
        if number in self.route.parts:
            self._add_signposts(self.chapters[number], cells)
        required = self.prerequisites(number)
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
        cells.insert(position, _text_cell("labkit-next", lines))
        return {**document, "cells": cells}

    def _add_signposts(self, chapter: ChapterInfo, cells: list[Any]) -> None:
        """Insert the signposts. Skipped parts stay, because they may hold the learner's work."""
        lesson = lesson_of(chapter)
        taken = self.required_parts(lesson)
        for part, following in zip_longest(lesson.parts, lesson.parts[1:]):
            if not self.has_signpost(lesson, part):
                continue
            later = [f"- Continue with {part_link(p)}" for p in taken if p.number > part.number]
            text = "skip the part below." if later else "skip the rest of this chapter."
            below: Part | Step | None = following
            if self.is_last_of_parts(lesson, part):  # the learner keeps what they have just built
                below, text = _cleanup_of(lesson, part) or following, "your route ends here."
                if self._way_on and self._way_on.about:
                    text += f" Your next goal: *{self._way_on.about}.*"
            lines = [f"> **{escape_markdown(self.route.title)}:** {text}"]
            for item in later[:1] or self.next_steps(chapter):
                lines += [">", f"> {_as_one_link(item)}"]
            signpost = _text_cell(f"labkit-skip-{part.number}", lines)
            cells.insert(_position_above(cells, below), signpost)
        if taken and cells[0]["cell_type"] == "markdown":
            text = f"> **{escape_markdown(self.route.title)}:** {self._parts_to_take(lesson)}"
            title, _, rest = source_of(cells[0]).partition("\n")
            cells[0] = {**cells[0], "source": f"{title}\n\n{text}\n\n{rest.lstrip()}"}

    def _parts_to_take(self, lesson: Lesson) -> str:
        taken = self.required_parts(lesson)
        skipped = [part for part in lesson.parts if part not in taken]
        if skipped and not self.route.is_excerpt:
            return f"skip {_part_names(skipped)} of this chapter."
        text = f"take only {_part_names(taken)} of this chapter."
        if taken[0] == lesson.parts[0]:
            return f"{text} Its objectives also cover the other parts."
        return f"{text} Go straight to {part_link(taken[0])}."

    def exercises_after(self, chapter: ChapterInfo) -> list[Path]:
        """Return the exercises that follow a chapter.

        That is its own, and after a section's last chapter also those that belong to no chapter.
        """
        exercises = []
        section = next(s for s in self.course.sections if chapter.notebook in s.chapters)
        names = {path.stem for path in section.chapters}
        for exercise in section.exercises:
            ends_section = exercise.name not in names and chapter.notebook == section.chapters[-1]
            if exercise == chapter.exercise or ends_section:
                exercises.append(exercise)
        return exercises

    def next_steps(self, chapter: ChapterInfo) -> list[str]:
        """Return the items of a Markdown list of what follows a chapter."""
        lines = []
        for exercise in self.exercises_after(chapter) if self.route.has_exercises else ():
            target = f"../exercises/{exercise.name}/{exercise.name}.ipynb"
            lines.append(f"- Practice with [{exercise_title(exercise)}]({target})")
        for step in self.milestones:
            if step.chapter == chapter.number:
                link = f"[milestone {step.number}, {step.title}]({Path(step.path).name})"
                lines.append(f"- Take your project to {link}, about {step.minutes} minutes")
        routes = [route for route in self.routes if chapter.number in route.chapters]
        steps = {r.title: self._continuation(r, chapter.number) for r in routes or self.routes}
        if len(set(steps.values())) == 1:
            return [*lines, f"- {steps.popitem()[1]}"]
        return [
            *lines,
            *(f"- **{escape_markdown(title)}:** {step}" for title, step in steps.items()),
        ]

    def _continuation(self, route: Route, number: str) -> str:
        """Return the sentence that links to what follows a chapter.

        After a chapter that is not on the route, that is the next one that is.
        """
        order = route.chapters if number in route.chapters else tuple(self.chapters)
        for later in order[order.index(number) + 1 :]:
            if later in route.chapters and later in self.chapters:
                if route.skips(later, 1):
                    part = route.parts[later][0]
                    return f"Continue with part {part} of chapter {self.link(later, part)}"
                return f"Continue with {self.link(later)}"
        if self._way_on:  # the course panel changes the route for this fragment
            target = f"../start.md#route={quote(self._way_on.name)}"
            return f"Continue with the route [{escape_markdown(self._way_on.title)}]({target})"
        if self.ends_with_choice:
            return "Choose what comes next on the [start page](../start.md)"
        if self.has_last_page:
            return f"Finish with [Leaving the lab]({Path(LAST_PAGE).name})"
        return "Go back to the [start page](../start.md)"
