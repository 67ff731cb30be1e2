"""Filling in an instructor's own Moodle worksheet or Canvas gradebook."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from decimal import ROUND_HALF_UP, Decimal
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.lms.roster import MOODLE_NO, Person, Roster, fold
from labkit.instructor.gradebook.lms.sheet import Field
from labkit.instructor.gradebook.marks.grade import ABSENT, MARKED, UNSEEN, Grade, why_open
from labkit.instructor.gradebook.marks.students import Uploader, assign

HAS_OTHER_GRADE = "have another grade"
_NUMBER = re.compile(r"\d+(?:([.,])(\d+))?")
_GROUPED_NUMBER = re.compile(r"\d{1,3}(?:([., ])\d{3})+(?!\1)([.,]\d+)")
_ASSIGNMENT = re.compile(r"(.*) \((\d+)\)", re.DOTALL)


class CellChange(NamedTuple):
    """A student's cell whose value the export changes."""

    student: str
    old: str
    new: str


@dataclass(frozen=True, kw_only=True)
class FilledSheet:
    """A filled sheet. `unchanged` has its other students by reason, `unplaced` other marks."""

    data: bytes
    column: str
    filled: int
    unchanged: dict[str, list[str]]
    unplaced: list[str]
    changes: list[CellChange]
    marks: dict[str, float | None]
    """The marks that it now has. None is a 0 for handing in nothing."""


def fill_sheet(
    roster: Roster,
    grades: Sequence[Grade],
    *,
    column: str = "",
    titles: Sequence[str] = (),
    zero_missing: bool = False,
    replace: bool = False,
) -> FilledSheet:
    """Enter the grades, scaled to the sheet's maximum. Raises InvalidParameter.

    Canvas' assignment is `column`, else the only one, else the one with any of `titles`. A
    grade that the sheet already has stays, unless `replace` is set.
    """
    index = _grade_column(roster, column, titles)
    grades = [row for row in grades if row.reason != ABSENT]
    assigned, with_work = _assign_grades(grades, roster)
    values: dict[Field, str] = {}
    unchanged: dict[str, list[str]] = {}
    changes = []
    marks: dict[str, float | None] = {}
    for person in roster.people:
        label, row, cell = person.label, assigned.get(person.label), _cell(roster, person, index)
        is_absent = label not in with_work
        is_zeroed = is_absent and zero_missing and not cell.value
        reason = _why_no_grade(cell, row, is_absent=is_absent, is_zeroed=is_zeroed)
        if is_absent and person.has_work:
            reason = UNSEEN
        if not reason and _is_locked(roster, person):
            reason = "locked in Moodle"
        if reason:
            unchanged.setdefault(reason, []).append(label)
            continue
        value = _scaled(_share(row), roster, person.row, index)
        if _is_same(cell.value, value):
            unchanged.setdefault("have this grade already", []).append(label)
        elif cell.value and not replace:
            conflict = f"{label} ({cell.value}, not {value})"
            unchanged.setdefault(HAS_OTHER_GRADE, []).append(conflict)
            continue
        else:
            values[cell] = value
            changes.append(CellChange(label, cell.value, value))
        marks[row.student if row else label] = row.score if row else None
    placed = {row.student for row in assigned.values()}
    unplaced = [row.student for row in grades if row.student not in placed]
    data = roster.sheet.with_values(values)
    return FilledSheet(
        data=data,
        column=roster.header[index],
        filled=len(values),
        unchanged=unchanged,
        unplaced=unplaced,
        changes=changes,
        marks=marks,
    )


def _assign_grades(grades: Sequence[Grade], roster: Roster) -> tuple[dict[str, Grade], set[str]]:
    """Return the grade for each label on the sheet, and the labels that may have handed in work."""
    rows = {row.student: row for row in grades}
    uploaders = [Uploader(row.student, row.origin, _weight(row)) for row in grades]
    owners, matches = assign(uploaders, roster)
    if not owners:
        raise InvalidParameter(
            f"cannot fill {roster.name}: none of its students has a submission here",
            hint="download the sheet of this course and this assignment",
        )
    with_work = {person.label for match in matches.values() for person in match.people}
    return {label: rows[student] for label, student in owners.items()}, with_work


def _cell(roster: Roster, person: Person, column: int) -> Field:
    if len(person.row) <= max(column, roster.maximum_column or 0):
        raise InvalidParameter(
            f"cannot fill {roster.name}: the row of {person.label} is incomplete",
            hint="download the sheet again",
        )
    return person.row[column]


def _why_no_grade(cell: Field, row: Grade | None, *, is_absent: bool, is_zeroed: bool) -> str:
    """Return why a student has no grade to enter, or "" if they have one."""
    if cell.value.upper() == "EX":
        return "excused"
    if is_absent:
        return "" if is_zeroed else "handed in nothing"
    return "need a mark by hand" if row is None else why_open(row)


def _share(row: Grade | None) -> float:
    return 0.0 if row is None or row.score is None else row.score / row.max


def _weight(row: Grade) -> int:
    """Of two rows for one student, a mark set by hand counts first, and a missing notebook last."""
    return 2 if row.status == MARKED else int(row.status != "missing")


def _is_locked(roster: Roster, person: Person) -> bool:
    """Return whether Moodle's column "Grade can be changed", after the maximum, says no."""
    if roster.maximum_column is None:
        return False
    headings = [fold(heading) for heading in roster.header]
    column = roster.maximum_column + 1
    if "maximumgrade" in headings:
        column = headings.index("gradecanbechanged") if "gradecanbechanged" in headings else -1
    return 0 <= column < len(person.row) and fold(person.row[column].value) in MOODLE_NO


def _is_same(old: str, new: str) -> bool:
    old, new = old.replace(",", "."), new.replace(",", ".")
    return bool(_NUMBER.fullmatch(old)) and Decimal(old) == Decimal(new)


def assignment_columns(roster: Roster) -> list[str]:
    """Return the headings of the assignments in Canvas' gradebook. Each can be the `column`."""
    headings = roster.header if roster.platform == "canvas" else ()
    return [heading for heading in headings if _ASSIGNMENT.fullmatch(heading)]


def _grade_column(roster: Roster, requested: str, titles: Sequence[str]) -> int:
    prefix = f"cannot fill {roster.name}"
    if roster.platform == "moodle":
        if requested:
            raise InvalidParameter(f"{prefix}: --column is for Canvas, and this is from Moodle")
        if roster.maximum_column is None:
            raise InvalidParameter(
                f"{prefix}: it has no maximum grade, so the assignment uses a scale",
                hint="set the assignment's grade type to Point, and download the worksheet again",
            )
        headings = [fold(heading) for heading in roster.header]
        return headings.index("grade") if "grade" in headings else roster.maximum_column - 1
    if roster.platform != "canvas" or not roster.points_row:
        raise InvalidParameter(
            f"{prefix}: it is neither a Moodle worksheet with points nor a Canvas gradebook",
            hint="use the file as the platform exports it; for other platforms, see grades.csv",
        )
    assignments = {
        index: {fold(name) for name in (heading, *match.groups())}
        for index, heading in enumerate(roster.header)
        if (match := _ASSIGNMENT.fullmatch(heading))
    }
    names = {fold(name) for name in ([requested] if requested else titles)}
    selected = [index for index, spellings in assignments.items() if spellings & names]
    if not requested and len(assignments) == 1:
        selected = list(assignments)
    if len(selected) != 1:
        available = ", ".join(roster.header[index] for index in assignments)
        raise InvalidParameter(
            f"{prefix}: cannot tell which assignment is {requested or 'this exercise'}",
            hint=f"give --column its title or number: {available}"
            if available
            else "create the assignment in Canvas, and export the gradebook again",
        )
    return selected[0]


def _scaled(share: float, roster: Roster, row: Sequence[Field], column: int) -> str:
    """Return a share of the sheet's maximum, written like that maximum."""
    if roster.maximum_column is not None:
        text = row[roster.maximum_column].value
    else:
        text = roster.points_row[column].value if column < len(roster.points_row) else ""
    if grouped := _GROUPED_NUMBER.fullmatch(text):
        text = text.replace(grouped[1], "")
    match = _NUMBER.fullmatch(text)
    if not match or not (maximum := Decimal(text.replace(",", "."))):
        raise InvalidParameter(
            f"cannot fill {roster.name}: the maximum of {roster.header[column]} is {text!r}",
            hint="give the assignment a maximum above zero, and download the sheet again",
        )
    precision = Decimal(10) ** -max(len(match[2] or ""), 2)
    points = (maximum * Decimal(f"{min(share, 1):.12f}")).quantize(precision, ROUND_HALF_UP)
    sign = match[1] or ("," if roster.sheet.delimiter == ";" else ".")
    return f"{points:f}".replace(".", sign)
