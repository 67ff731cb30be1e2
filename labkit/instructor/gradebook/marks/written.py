"""The instructor's marks for written answers. Each counts for the answer that it was given for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.record.facts import WrittenMark
from labkit.instructor.gradebook.record.record import Record


def marks_for(record: Record, names: Sequence[str], question: str) -> list[WrittenMark]:
    """Return the marks of a student's answers to a question. The last one counts first."""
    marks = (mark for name in names for mark in record.written_marks(name))
    return [mark for mark in marks if mark.question == question]


def with_mark(answer: WrittenAnswer, record: Record, names: Sequence[str]) -> WrittenAnswer:
    for mark in reversed(marks_for(record, names, answer.id)):
        if mark.digest == answer.digest:
            return replace(answer, score=mark.points, comment=mark.comment)
    return answer


def marks_in_use(record: Record, question: str) -> list[WrittenMark]:
    """Return the last mark of each student's answer to a question, the oldest first."""
    marks = {
        (fact.student, fact.digest): fact
        for fact in record.facts
        if isinstance(fact, WrittenMark)
        and fact.question == question
        and fact.number not in record.reversed
    }
    return list(marks.values())


def rubric(record: Record, question: str) -> list[tuple[float, str]]:
    """Return the comments in use for a question with their points, the oldest first."""
    marks = marks_in_use(record, question)
    return list(dict.fromkeys((mark.points, mark.comment) for mark in marks if mark.comment))


def revised(
    record: Record, answer: WrittenAnswer, points: float, comment: str
) -> list[WrittenMark]:
    """Return a new mark in place of each that has the points and the comment of `answer`."""
    return [
        replace(mark, points=points, comment=comment)
        for mark in marks_in_use(record, answer.id)
        if (mark.points, mark.comment) == (answer.score, answer.comment)
    ]
