"""The table of a term: one row for each student, one column for each exercise."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from labkit.instructor.gradebook.lms.roster import fold
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade
from labkit.lessons.checks.report import format_points


@dataclass(frozen=True)
class GradedExercise:
    """An exercise's final grades, of which there is at least one."""

    title: str
    grades: Sequence[Grade]
    progress: Mapping[str, bytes] = field(default_factory=dict)
    """The progress files that were handed in, unchecked, by student or group."""

    @property
    def maximum(self) -> float:
        return max(row.max for row in self.grades)


def grades_by_student(exercises: Sequence[GradedExercise]) -> list[dict[int, Grade]]:
    """Return each student's grades, by the index of the exercise."""
    accounts: dict[str, set[str]] = defaultdict(set)
    namesakes = set()
    for exercise in exercises:
        counts = Counter(_name(row) for row in exercise.grades)
        namesakes |= {name for name, count in counts.items() if count > 1}
        for row in exercise.grades:
            accounts[_name(row)].update(filter(None, [_account(row)]))
    students: dict[str, dict[int, Grade]] = defaultdict(dict)
    for column, exercise in enumerate(exercises):
        for row in exercise.grades:
            name, key = _name(row), _account(row)
            if not key and name not in namesakes and len(accounts[name]) <= 1:
                key = next(iter(accounts[name]), name)
            if not key or column in students[key]:
                key = f"/{row.student}"  # a row of its own is better than another student's
            students[key][column] = row
    return list(students.values())


class TermRow(NamedTuple):
    """A student's cells in the table, and their grades by the index of the exercise."""

    cells: tuple[str, ...]
    grades: dict[int, Grade]


def term_rows(exercises: Sequence[GradedExercise]) -> list[TermRow]:
    """Return a row for each student, sorted by name."""
    rows = [TermRow(_row(own, len(exercises)), own) for own in grades_by_student(exercises)]
    return sorted(rows, key=lambda row: (fold(row.cells[0]), row.cells))


def term_table(
    exercises: Sequence[GradedExercise],
) -> tuple[tuple[str, ...], list[tuple[str, ...]]]:
    """Return the headings and the rows."""
    headings = (
        *("student", "account"),
        *(f"{e.grades[0].exercise} ({format_points(e.maximum)})" for e in exercises),
        f"total ({format_points(sum(exercise.maximum for exercise in exercises))})",
    )
    return headings, [row.cells for row in term_rows(exercises)]


def _name(row: Grade) -> str:
    return fold(row.origin.name) or row.student


def _account(row: Grade) -> str:
    """Return what identifies a student in every exercise; Moodle's number does not."""
    origin = row.origin
    if origin.platform == "canvas":
        return origin.id
    number = "" if origin.platform == "moodle" else origin.id
    return origin.email.casefold() or origin.login or number


def _row(grades: dict[int, Grade], count: int) -> tuple[str, ...]:
    known = max(grades.values(), key=lambda row: (bool(_account(row)), len(row.origin.name)))
    name = known.origin.name or known.student
    account = _account(known) or (known.student if known.student != name else "")
    total = sum(row.final_score or 0 for row in grades.values())
    return (name, account, *(_cell(grades.get(i)) for i in range(count)), format_points(total))


def _cell(row: Grade | None) -> str:
    if row is None or row.reason == ABSENT:
        return "–"
    return "?" if row.final_score is None else format_points(row.final_score)
