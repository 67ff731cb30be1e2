"""The data that JupyterLab needs to open a notebook of a course copy, without a kernel.

That is the cells as the course gave them, their marks, and the cells that were deleted.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.errors import NotFound, SystemFailure
from labkit.base.files.stored_file import locked, replace_file
from labkit.lessons.copy.cell_merge import digest
from labkit.lessons.copy.learner_copy import given_cells
from labkit.lessons.outline.lesson import Lesson, read_lesson
from labkit.lessons.progress.store import store_judged_choice, store_prediction, stored_predictions
from labkit.lessons.tutor.predictions import Question
from labkit.lessons.tutor.questions import question_of
from labkit.lessons.tutor.why_question import WhyQuestion
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.course_config import load_course
from labkit.records.course.course_copy import STATE, copy_around
from labkit.records.course.course_directory import course_of
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from labkit.records.course.upgrade_marks import levels_by_cell


class DeletedCell(NamedTuple):
    """A cell without its output. `after` is the ID of the cell that was above it."""

    id: str
    cell_type: str
    source: str
    after: str


def describe_notebook(path: Path) -> dict[str, Any] | None:
    """Return the given cells, questions and deleted cells, or None outside a course copy."""
    if copy_around(path) is None:
        return None
    copy, name = _locate(path)
    with answers_of_copy(copy):
        predictions = stored_predictions()
    lesson, given = _lesson(copy, name), given_cells(copy, name)
    questions = [
        {
            "id": cell_id,
            "text": question.question,
            "choices": question.choices,
            "chosen": question.names.chosen(predictions.get(question.key)),
            "verdicts": question.verdicts or None,
        }
        for cell_id, question in _questions(lesson).items()
    ]
    return {
        "is_chapter": name.startswith("notebooks/"),
        "given": [{**cell, "source": source_of(cell)} for cell in given],
        "questions": questions,
        "tasks": {
            step.id: {"caption": step.caption, "edited_file": step.edited_file}
            for step in lesson.steps
            if step.task
        },
        "levels": levels_by_cell({"cells": given}),
        "deciding_cells": _deciding_cells(lesson),
        "view_steps": [step.id for step in lesson.steps if step.actions and step.gap is None],
        "deleted": [cell._asdict() for cell in _read_deleted(_deleted_file(path))],
    }


def answer_question(path: Path, cell_id: str, choice: str) -> None:
    """Store an answer where the chapter's kernel reads it. Raises LabkitError."""
    copy, name = _locate(path)
    question = _questions(_lesson(copy, name)).get(cell_id)
    if question is None or choice not in question.choices:
        raise NotFound(f"{name} has no question with that answer", hint="open the notebook again")
    store = store_judged_choice if question.verdicts else store_prediction
    with answers_of_copy(copy):
        store(question.key, question.names.name_of(choice))


def keep_deleted(path: Path, cell: DeletedCell) -> None:
    """Add a cell to those that were deleted from a notebook. Raises LabkitError."""
    file = _deleted_file(path)
    try:
        with locked(file):
            others = [other for other in _read_deleted(file) if other.id != cell.id]
            replace_file(file, json.dumps([*others, cell]))
    except OSError as error:
        raise SystemFailure(f"cannot write {file}: {error.strerror}") from error


def _locate(path: Path) -> tuple[Path, str]:
    copy = copy_around(path)
    if copy is None:
        raise NotFound(f"{path.name} is not in a copy of a course", hint="labkit lab")
    return copy, path.relative_to(copy).as_posix()


def _lesson(copy: Path, name: str) -> Lesson:
    """Return the chapter of which a notebook is the copy, or else an empty one."""
    for number, chapter in load_course(course_of(copy)).chapters.items():
        if name == f"notebooks/{chapter.name}":
            return read_lesson(number, read_document(chapter))
    return Lesson("", "", (), ())


def _questions(lesson: Lesson) -> dict[str, Question]:
    questions = {}
    # Without parts, no tutor identifies the cells, and answers are stored by wording.
    for step in lesson.steps if lesson.parts else ():
        if step.question:
            questions[step.question_id] = question_of(lesson, step)
        if step.why:
            questions[step.why.id] = WhyQuestion(step.why, lesson.why_key(step.why))
    return questions


def _deciding_cells(lesson: Lesson) -> list[str]:
    """Return the IDs of the cells in which the learner tests a guess at a symptom's cause."""
    return [step.id for step in lesson.steps if step.is_diagnosis and step.question and step.gap]


def _deleted_file(path: Path) -> Path:
    copy, name = _locate(path)
    # A cell may have been deleted for what it revealed, and git ignores *.bak in every copy.
    return copy / STATE / "deleted-cells" / f"{digest(name.encode())}.bak"


def _read_deleted(file: Path) -> list[DeletedCell]:
    try:
        return [DeletedCell(*map(str, fields)) for fields in json.loads(file.read_bytes())]
    except (OSError, ValueError, TypeError):
        return []
