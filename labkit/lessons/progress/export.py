"""The progress that a student hands in, if the course asks for it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import chdir
from pathlib import Path

from labkit.lessons.outline.lesson import Lesson, read_lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.outline.question import question_before
from labkit.lessons.progress.export_file import (
    ChapterProgress,
    Prediction,
    Progress,
    Requirement,
)
from labkit.lessons.progress.store import counted_predictions, failed_attempts, finished, steps_done
from labkit.records.course.course_copy import copy_around
from labkit.records.course.course_location import current_course
from labkit.records.course.notebook_file import read_document


def progress_to_send(directory: Path) -> tuple[bytes, str] | None:
    """Return the progress file and its description, if the course around `directory` asks."""
    with chdir(directory):
        if copy_around(Path()) is None:  # a loose handout must not send another course's progress
            return None
        course = current_course()
        if not course.share_progress:
            return None
        lessons = [read_lesson(n, read_document(path)) for n, path in course.chapters.items()]
        progress = _collect(lessons, Navigation(course))
    return progress.to_bytes(), _describe(progress)


def _collect(lessons: Iterable[Lesson], navigation: Navigation) -> Progress:
    """Return the stored progress in these chapters. It holds nothing that the student typed."""
    progress, predictions = Progress(), counted_predictions()
    for lesson in lessons:
        done, attempts = steps_done(lesson.number), failed_attempts(lesson.number)
        parts = navigation.required_parts(lesson)
        count = sum(finished(lesson, part, done) for part in parts)
        progress.chapters.append(ChapterProgress(lesson.title, len(parts), count))
        for step in lesson.steps:
            part = f"{lesson.number}.{step.part}"
            for title, failures in attempts.get(step.id, {}).items():
                progress.requirements.append(Requirement(part, step.id, title, failures))
            why = step.why
            if why and (answer := why.names.chosen(predictions.get(lesson.why_key(why)))):
                indexes = why.choices.index(why.expected), why.choices.index(answer)
                progress.predictions.append(
                    Prediction(part, why.id, why.question, why.choices, *indexes)
                )
            if not step.question:
                continue
            question = question_before(lesson, step)
            choices, chosen = question.choices, question.names.chosen(predictions.get(question.key))
            if chosen and step.expected in choices:
                indexes = choices.index(step.expected), choices.index(chosen)
                prediction = Prediction(part, step.id, question.question, choices, *indexes)
                progress.predictions.append(prediction)
    return progress


def _describe(progress: Progress) -> str:
    """Return what the student is told about the file."""
    parts = sum(chapter.finished for chapter in progress.chapters)
    failures = sum(requirement.failures for requirement in progress.requirements)
    return (
        "This course asks for your progress in the chapters. It does not affect your mark. Sent:\n"
        f"  how many parts of each chapter you finished ({parts} in all)\n"
        f"  the choice that you made in each question ({len(progress.predictions)})\n"
        f"  how often an attempt failed on each requirement of a task ({failures} in all)\n"
        "Nothing that you typed in a chapter is sent, and no times. You can read it in the zip."
    )
