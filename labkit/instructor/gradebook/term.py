"""The table of a term: one row for each student, one column for each exercise."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from labkit.grading.reports.result import Result
from labkit.instructor.gradebook.lms.roster import fold
from labkit.instructor.gradebook.merging import ABSENT
from labkit.lessons.checks.report import format_points


@dataclass(frozen=True)
class GradedExercise:
    """An exercise's final grades, of which there is at least one."""

    title: str
    grades: Sequence[Result]
    progress: Mapping[str, bytes] = field(default_factory=dict)
    """The progress files that were handed in, unchecked, by student or group."""

    @property
    def maximum(self) -> float:
        return max(row.max for row in self.grades)


def grades_by_student(exercises: Sequence[GradedExercise]) -> list[dict[int, Result]]:
    """Return each student's grades, by the index of the exercise."""
    accounts: dict[str, set[str]] = defaultdict(set)
    namesakes = set()
    for exercise in exercises:
        counts = Counter(_name(row) for row in exercise.grades)
        namesakes |= {name for name, count in counts.items() if count > 1}
        for row in exercise.grades:
            accounts[_name(row)].update(filter(None, [_account(row)]))
    students: dict[str, dict[int, Result]] = defaultdict(dict)
    for column, exercise in enumerate(exercises):
        for row in exercise.grades:
            name, key = _name(row), _account(row)
            if not key and name not in namesakes and len(accounts[name]) <= 1:
                key = next(iter(accounts[name]), name)
            if not key or column in students[key]:
                key = f"/{row.student}"  # a row of its own is better than another student's
            students[key][column] = row
    return list(students.values())


def term_table(
    exercises: Sequence[GradedExercise],
) -> tuple[tuple[str, ...], list[tuple[str, ...]]]:
    """Return the headings and the rows."""
    headings = (
        *("student", "account"),
        *(f"{e.grades[0].exercise} ({format_points(e.maximum)})" for e in exercises),
        f"total ({format_points(sum(exercise.maximum for exercise in exercises))})",
    )
    rows = [_row(grades, len(exercises)) for grades in grades_by_student(exercises)]
    return headings, sorted(rows, key=lambda row: (fold(row[0]), row))


def _name(row: Result) -> str:
    return fold(row.origin.name) or row.student


def _account(row: Result) -> str:
    """Return what identifies a student in every exercise; Moodle's number does not."""
    origin = row.origin
    if origin.platform == "canvas":
        return origin.id
    number = "" if origin.platform == "moodle" else origin.id
    return origin.email.casefold() or origin.login or number


def _row(grades: dict[int, Result], count: int) -> tuple[str, ...]:
    known = max(grades.values(), key=lambda row: (bool(_account(row)), len(row.origin.name)))
    name = known.origin.name or known.student
    account = _account(known) or (known.student if known.student != name else "")
    total = sum(row.score or 0 for row in grades.values() if not _is_open(row))
    return (name, account, *(_cell(grades.get(i)) for i in range(count)), format_points(total))


def _cell(row: Result | None) -> str:
    if row is None or row.reason == ABSENT:
        return "–"
    return "?" if row.score is None or _is_open(row) else format_points(row.score)


def _is_open(row: Result) -> bool:
    return bool(row.unmarked) or row.is_undecided
