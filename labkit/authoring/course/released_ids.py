"""The cell IDs that students have received. Their progress and answers are stored under them."""

from __future__ import annotations

import json

from labkit.base.stored_file import replace_file
from labkit.base.text_files import read_settings
from labkit.coursefiles.course_config import Course
from labkit.coursefiles.notebook_file import read_document
from labkit.coursefiles.private_content import public_document
from labkit.tutor.lesson import Lesson, read_lesson

__all__ = ["lost_ids", "record_ids"]

_FILE = "notebooks/released-ids.json"
"""In the course's directory: {chapter number: {kind: IDs, separated by spaces}}."""


def _read(course: Course) -> dict[str, dict[str, str]]:
    path = course.root / _FILE
    return read_settings(path.read_bytes(), str(path)) if path.exists() else {}


def _ids(lesson: Lesson) -> dict[str, set[str]]:
    return {
        "part": {part.id for part in lesson.parts},
        "question": {step.question_id for step in lesson.steps if step.question},
        "step": {step.id for step in lesson.steps},
    }


def record_ids(course: Course) -> None:
    """Add the IDs of the course's chapters to those that were released."""
    record = _read(course)
    for number, path in course.chapters.items():
        released = record.setdefault(number, {})
        for kind, ids in _ids(read_lesson(number, public_document(read_document(path)))).items():
            released[kind] = " ".join(sorted(ids.union(released.get(kind, "").split())))
    (course.root / _FILE).parent.mkdir(exist_ok=True)
    replace_file(course.root / _FILE, json.dumps(record, indent=1) + "\n", mode=0o644)


def lost_ids(course: Course, lesson: Lesson) -> dict[str, str]:
    """Return the kind of each released ID that is gone or of another kind, and is not retired."""
    released, lost = _read(course).get(lesson.number, {}), {}
    for kind, ids in _ids(lesson).items():
        for cell_id in released.get(kind, "").split():
            if cell_id not in ids | lesson.retired:
                lost[cell_id] = kind
    return lost
