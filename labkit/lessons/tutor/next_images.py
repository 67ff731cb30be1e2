"""The images that the learner will need next, which are prepared while they read."""

from __future__ import annotations

import os
from contextlib import suppress

from labkit.base.errors import LabkitError
from labkit.base.output.cell_phase import SERVER_VARIABLE
from labkit.client.targets.selection import selected_engine
from labkit.lessons.cells.execution import extension_of
from labkit.lessons.cells.unattended import is_attended
from labkit.lessons.outline.index import lesson_of
from labkit.lessons.outline.lesson import Lesson, Part
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.store import chosen_route
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.views.common.output import in_vs_code


def next_images(navigation: Navigation, lesson: Lesson, number: int) -> list[str]:
    """Return the new images of the first part after `number` that has any, on the learner's route.

    It looks no further than the start of the next chapter.
    """
    ahead = [(lesson, part) for part in navigation.required_parts(lesson) if part.number > number]
    if lesson.number in navigation.numbers[:-1]:
        chapter = navigation.numbers[navigation.numbers.index(lesson.number) + 1]
        following = lesson_of(navigation.chapters[chapter])
        ahead += [(following, part) for part in navigation.required_parts(following)[:1]]
    present = _images_up_to(lesson, lesson.parts[number - 1])
    for later_lesson, part in ahead:
        if names := [name for name in _images_up_to(later_lesson, part) if name not in present]:
            return names
    return []


def _images_up_to(lesson: Lesson, last: Part) -> list[str]:
    names = [name for part in lesson.parts[: last.number] for name in part.pulls]
    return list(dict.fromkeys(names))


def prepare_next_images(state: ChapterState, number: int) -> None:
    """Start to fetch what follows part `number`, if a person takes it in the lesson's own lab."""
    is_in_editor = os.getenv(SERVER_VARIABLE) or in_vs_code()
    if not (is_in_editor and is_attended(state.shell) and state.entry.lab):
        return
    with suppress(LabkitError, OSError):  # a fault in the next chapter must not stop this one
        if selected_engine(state.selection).node:
            navigation = Navigation(load_course(course_files()), chosen_route())
            names = next_images(navigation, state.lesson, number)
            extension_of(state.shell).prefetch_images(names, state.entry.notebook_directory())
