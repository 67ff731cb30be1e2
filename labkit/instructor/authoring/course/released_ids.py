"""The cell IDs that students have received. Their progress and answers are stored under them."""

from __future__ import annotations

import json

from labkit.base.files.stored_file import replace_file
from labkit.lessons.outline.lesson import Lesson, read_lesson
from labkit.records.course.course_config import NO_OWN_EXERCISE, RELEASED_IDS, Course, read_released
from labkit.records.course.notebook_file import read_document
from labkit.records.course.private_content import public_document


def _ids(lesson: Lesson) -> dict[str, set[str]]:
    return {
        "part": {part.id for part in lesson.parts},
        "question": {step.question_id for step in lesson.steps if step.question},
        "why question": set(lesson.whys),
        "step": {step.id for step in lesson.steps},
    }


def record_ids(course: Course) -> None:
    """Add the IDs of the course's chapters to those that were released."""
    record = read_released(course.root)
    for number, path in course.chapters.items():
        released = record.setdefault(number, {})
        for kind, ids in _ids(read_lesson(number, public_document(read_document(path)))).items():
            released[kind] = " ".join(sorted(ids.union(released.get(kind, "").split())))
        if course.exercises.get(path.stem) == course.root / "exercises" / path.stem:
            released.pop(NO_OWN_EXERCISE, None)
        else:
            released[NO_OWN_EXERCISE] = ""
    _write(course, record)


def record_own_exercise(course: Course, name: str) -> None:
    """Record that a published chapter now comes with the instructor's exercise, not labkit's."""
    record = read_released(course.root)
    if record.get(name[:2], {}).pop(NO_OWN_EXERCISE, None) is not None:
        _write(course, record)


def _write(course: Course, record: dict[str, dict[str, str]]) -> None:
    (course.root / RELEASED_IDS).parent.mkdir(exist_ok=True)
    replace_file(course.root / RELEASED_IDS, json.dumps(record, indent=1) + "\n", mode=0o644)


def lost_ids(course: Course, lesson: Lesson) -> dict[str, str]:
    """Return the kind of each released ID that is gone or of another kind, and is not retired."""
    if course.chapters.get(lesson.number) in course.replaced.values():
        return {}  # the record under this number has the IDs of labkit's chapter
    released, lost = read_released(course.root).get(lesson.number, {}), {}
    for kind, ids in _ids(lesson).items():
        for cell_id in released.get(kind, "").split():
            if cell_id not in ids | lesson.retired:
                lost[cell_id] = kind
    return lost
