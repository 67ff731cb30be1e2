"""The class report's part on the chapters: who is where, and what was hard."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.pages.charts import Bar, BarChart
from labkit.instructor.gradebook.term import GradedExercise, grades_by_student
from labkit.lessons.progress.export_file import (
    Prediction,
    Progress,
    Requirement,
    parse_progress,
)

_NOT_STARTED = "no part finished"
_MAX_CHAPTERS = 40
_MAX_QUESTIONS = 6
_MAX_REQUIREMENTS = 10
_MAX_FAILURES = 10  # of one student, who must not decide the ranking alone


class StudentRow(NamedTuple):
    """A row of the table of students."""

    name: str
    position: str
    """The furthest chapter, or why it is unknown."""
    finished_parts: str


@dataclass(kw_only=True)
class ClassProgress:
    """What `templates/progress.html` shows. A chart without bars is None."""

    senders: int
    students: list[StudentRow]
    position_chart: BarChart | None
    question_charts: list[BarChart]
    requirement_chart: BarChart | None


def class_progress(
    exercises: Sequence[GradedExercise], *, is_anonymous: bool
) -> ClassProgress | None:
    """Return the class's progress, or None if no student has sent theirs."""
    if not any(exercise.progress for exercise in exercises):
        return None
    students = _students(exercises)
    files = [progress for _, progress in students if isinstance(progress, Progress)]
    # Every text comes from the students' files. One student alone cannot put theirs on a slide.
    quorum = 2 if is_anonymous else 1
    rows = []
    for name, progress in students:
        if isinstance(progress, Progress):
            rows.append(StudentRow(name, _position(progress), str(_finished(progress))))
        else:
            rows.append(StudentRow(name, progress, "?"))
    return ClassProgress(
        senders=len(files),
        students=rows,
        position_chart=_positions(files, quorum),
        question_charts=list(_questions(files, quorum)),
        requirement_chart=_requirements(files, quorum),
    )


def _students(exercises: Sequence[GradedExercise]) -> list[tuple[str, Progress | str]]:
    """Return each student's furthest progress, or the reason why there is none.

    A group's file is that of one member, so it is listed once, under the group's name.
    """
    students = []
    groups: dict[str, set[bytes]] = defaultdict(set)
    for grades in grades_by_student(exercises):
        name, files = "", set()
        for column, row in grades.items():
            data = exercises[column].progress.get(row.submitted_as or row.student, b"")
            if row.submitted_as:
                groups[row.submitted_as].add(data)
            else:
                name = row.origin.name or row.student
                files.add(data)
        if name:
            students.append((name, files))
    return [(name, _furthest(files)) for name, files in (*students, *groups.items())]


def _furthest(files: set[bytes]) -> Progress | str:
    readable, reason = [], "not sent"
    for data in sorted(files - {b""}):
        try:
            readable.append(parse_progress(data))
        except InvalidParameter as error:
            reason = error.message
    if not readable:
        return reason
    return max(readable, key=lambda progress: (_finished(progress), len(progress.predictions)))


def _finished(progress: Progress) -> int:
    return sum(chapter.finished for chapter in progress.chapters)


def _position(progress: Progress) -> str:
    titles = [chapter.title for chapter in progress.chapters if chapter.finished]
    return titles[-1] if titles else _NOT_STARTED


def _positions(files: Sequence[Progress], quorum: int) -> BarChart | None:
    counts = Counter(map(_position, files))
    senders: Counter[str] = Counter()
    order = {}
    for progress in files:
        indexes = {chapter.title: index for index, chapter in enumerate(progress.chapters)}
        senders.update(indexes.keys())
        order.update(indexes)
    titles = [title for title in counts if title == _NOT_STARTED or senders[title] >= quorum]
    titles.sort(key=lambda title: order.get(title, -1))
    bars = [Bar(title, counts[title]) for title in titles]
    if not bars:
        return None
    title = "The furthest chapter in which a part is finished"
    return BarChart(title, bars[:_MAX_CHAPTERS], "students")


def _questions(files: Sequence[Progress], quorum: int) -> Iterator[BarChart]:
    votes: dict[Prediction, Counter[int]] = defaultdict(Counter)
    wordings: dict[Prediction, Counter[str]] = defaultdict(Counter)
    for progress in files:
        # A question that a file repeats counts once, and one that was reworded stays one.
        answers = {replace(entry, question="", chosen=0): entry for entry in progress.predictions}
        for question, answer in answers.items():
            votes[question][answer.chosen] += 1
            wordings[question][answer.question] += 1
    wrong: Counter[Prediction] = Counter()
    for question, counts in votes.items():
        senders = max(wordings[question].values())
        if senders >= quorum and counts.total() > counts[question.expected]:
            wrong[question] = counts.total() - counts[question.expected]
    for question, count in wrong.most_common(_MAX_QUESTIONS):
        bars = []
        for index, choice in enumerate(question.choices):
            if index == question.expected:
                bars.append(Bar(f"✓ {choice}", votes[question][index]))
            else:
                bars.append(Bar(choice, votes[question][index], is_wrong=True))
        [(wording, _)] = wordings[question].most_common(1)
        title = f"{question.part} · {wording}"
        yield BarChart(title, bars, f"{count} of {votes[question].total()} students were wrong")


def _requirements(files: Sequence[Progress], quorum: int) -> BarChart | None:
    failures: dict[Requirement, list[int]] = defaultdict(list)
    for progress in files:
        own = {replace(entry, failures=0): entry.failures for entry in progress.requirements}
        for requirement, count in own.items():
            failures[requirement].append(min(count, _MAX_FAILURES))
    bars = []
    for requirement, counts in failures.items():
        if len(counts) >= quorum and any(counts):
            note = f", by {sum(map(bool, counts))} of {len(counts)} students"
            label = f"{requirement.part} · {requirement.title}"
            bars.append(Bar(label, sum(counts), is_wrong=True, note=note))
    if not bars:
        return None
    bars.sort(key=lambda bar: -bar.value)
    unit = f"failed attempts, at most {_MAX_FAILURES} for each student"
    title = "Failed attempts before a task was solved"
    return BarChart(title, bars[:_MAX_REQUIREMENTS], unit)
