"""The deadline, the late rule, and what holds for single students. Each has a preview."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import asdict

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode
from labkit.instructor.gradebook.deadline import deadline_at
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.grade_options import parse_due
from labkit.instructor.gradebook.marks.counted_attempt import terms_of
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.operations.names import find_student
from labkit.instructor.gradebook.operations.outcome import Outcome, write
from labkit.instructor.gradebook.policy import (
    TERMS,
    LateRule,
    Terms,
    parse_policy,
    policy_names,
    require_valid,
)
from labkit.instructor.gradebook.record.facts import Allowance, Deadline, LatePolicy, Rules


def set_late_rule(
    directory: GradeDirectory, rule: LateRule | None, *, preview: bool = False
) -> Outcome:
    """Set what lateness costs. With None it costs nothing, and late work is listed."""
    defaults = asdict(LateRule())
    for name, value in asdict(rule).items() if rule else ():
        if value != defaults[name]:
            require_valid(name, value, f"the late rule's {name}")
    return write(directory, lambda: [LatePolicy(rule)], preview=preview)


def set_term(
    directory: GradeDirectory, student: str, term: str, value: float, *, preview: bool = False
) -> Outcome:
    """Set a student's or group's "extension" or "days_late", "bonus" points, or "waiver" (1, 0)."""
    if term not in TERMS:
        raise InvalidParameter(f"there is no {term!r} to set", hint=f"known: {', '.join(TERMS)}")
    require_valid(term, value, f"the {term.replace('_', ' ')}")

    def make() -> list[Allowance]:
        return [Allowance(find_student(directory.grades(), student)[0], term, value)]

    return write(directory, make, preview=preview)


def set_deadline(directory: GradeDirectory, due: str, *, preview: bool = False) -> Outcome:
    """Set the deadline, such as "2026-11-03 23:59", in the course's time zone."""
    try:
        due = parse_due(due)
    except ValueError as error:
        raise InvalidParameter(f"the deadline cannot be {due!r}", hint=str(error)) from None

    def make() -> list[Deadline]:
        return [deadline_at(due, directory.record.deadline.timezone, is_from_course=False)]

    return write(directory, make, preview=preview)


def apply_policy_file(
    directory: GradeDirectory, data: bytes, name: str, *, preview: bool = False
) -> Outcome:
    """Replace the last policy file. What was set without a file stays, unless this one sets it."""

    def make() -> list[Rules]:
        owners = defaultdict(set)
        for row in directory.grades():
            for known in _names(row):
                owners[known].add(known if known == row.submitted_as else row.student)
        parse_policy(data, name).require_students(owners, name)
        return [Rules(decode(data, name))]

    return write(directory, make, preview=preview)


def terms(directory: GradeDirectory, row: Grade) -> Terms:
    """Return what holds for a student now."""
    with directory.reading():
        return terms_of(_names(row), directory.record)


def _names(row: Grade) -> list[str]:
    return policy_names(row.student, row.listed_as, row.origin, row.submitted_as)
