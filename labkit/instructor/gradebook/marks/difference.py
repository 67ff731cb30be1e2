"""The marks that differ between two states of a record, whatever has caused that."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from labkit.instructor.gradebook.marks.grade import MARKED, Grade
from labkit.lessons.checks.report import format_points

_STATES = {"final": "", "undecided": " (undecided)", "unmarked": " (an answer is not marked)"}


@dataclass(frozen=True)
class Mark:
    """A student's points, with written answers and penalties. Only "final" ones are exported."""

    points: float | None = None
    state: Literal["final", "undecided", "unmarked", "none"] = "none"

    def __str__(self) -> str:
        if self.points is None:
            return "no mark"
        return format_points(self.points) + _STATES[self.state]


@dataclass(frozen=True)
class Change:
    """A mark that has changed. `cause` is a clause, or "" if it is just what the instructor did."""

    student: str
    before: Mark
    after: Mark
    cause: str = ""

    def __str__(self) -> str:
        return f"{self.student}: {self.before} → {self.after}"


def mark_of(row: Grade | None) -> Mark:
    if row is None or row.score is None:
        return Mark()
    if row.is_undecided:
        return Mark(row.score, "undecided")
    return Mark(row.score, "unmarked" if row.unmarked else "final")


def changes_between(before: Sequence[Grade], after: Sequence[Grade]) -> list[Change]:
    """Return the change of each student who had a row before. A first row is no change."""
    rows = {row.listed_as: row for row in after if row.listed_as}
    rows |= {row.student: row for row in after}
    changes = []
    for old in before:
        new = rows.get(old.student)
        if new is not old and mark_of(old) != mark_of(new):
            changes.append(Change(old.student, mark_of(old), mark_of(new), _cause(old, new)))
    return changes


def _cause(old: Grade, new: Grade | None) -> str:
    if new is None:
        return "the newest upload is not graded yet, or counts under another name"
    if old.submitted_as != new.submitted_as or (old.basis.work and not new.basis.work):
        return "the roster has changed"
    if old.basis.work != new.basis.work:
        return "another upload counts" if old.basis.work else "work was handed in"
    if new.changes and old.changes != new.changes and new.status != MARKED:
        return new.changes[-1].cause
    known = {reason.key for reason in old.doubts}
    if doubts := [reason for reason in new.doubts if reason.key not in known]:
        return str(doubts[0])
    if old.adjustments != new.adjustments and old.checks_score == new.checks_score:
        return "the late penalty or the bonus has changed"
    return ""
