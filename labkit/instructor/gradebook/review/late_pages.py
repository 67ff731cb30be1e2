"""The late rule and the deadline, with whose marks they would change."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from labkit.base.errors import LabkitError
from labkit.grading.review_reason import ReasonKind
from labkit.instructor.gradebook.marks.grade import Grade, describe_adjustments
from labkit.instructor.gradebook.operations import late_work
from labkit.instructor.gradebook.operations.outcome import Outcome
from labkit.instructor.gradebook.policy import LateRule
from labkit.instructor.gradebook.review.visit import Reply, Visit

_NUMBERS = {
    "percent_per_day": "the percentage for each day",
    "max_percent": "the highest deduction",
    "grace_minutes": "the minutes of grace",
    "zero_after_days": "the last day that earns points",
}
_WORDS = ("percent_of", "deducted_by")


def is_late(row: Grade) -> bool:
    """Return whether the platform, a reason for review or a penalty calls a student's work late."""
    is_listed = any(reason.kind in (ReasonKind.LATE, ReasonKind.PENALTY) for reason in row.review)
    return bool(row.origin.late) or is_listed or bool(row.adjustments.keys() - {"bonus"})


def show_late_work(visit: Visit) -> Reply:
    directory = visit.directory
    with directory.reading():
        rule, deadline = directory.record.policy.late, directory.record.deadline
    earlier = None if rule else _rule_of_another_exercise(visit)
    shown = asdict(rule or earlier or LateRule())
    defaults = asdict(LateRule())
    for name in _NUMBERS:
        is_unset = shown[name] == defaults[name] or math.isinf(shown[name])
        shown[name] = "" if is_unset else f"{shown[name]:g}"
    late = [row for row in visit.grades if is_late(row)]
    return visit.page(
        "late",
        has_rule=rule is not None,
        is_copied=earlier is not None,
        preview=earlier and late_work.set_late_rule(directory, earlier, preview=True),
        rule=shown,
        deadline=deadline,
        late=[(row, late_work.terms(directory, row), describe_adjustments(row)) for row in late],
    )


def _rule_of_another_exercise(visit: Visit) -> LateRule | None:
    """Return the term's last rule, since most courses have one for all exercises."""
    workspace = visit.workspace
    directories = [workspace.directory(each.name) for each in workspace.assignments()]
    rules = [directory.record.policy.late for directory in directories if directory]
    return next(filter(None, reversed(rules)), None)


def set_rule(visit: Visit) -> Reply:
    directory, action = visit.directory, visit.typed("action")

    def change(*, preview: bool) -> Outcome:
        if "due" in visit.form:
            due = visit.typed("due").replace("T", " ")
            return late_work.set_deadline(directory, due, preview=preview)
        rule = None if action == "remove" else _typed_rule(visit)
        return late_work.set_late_rule(directory, rule, preview=preview)

    if "preview" in visit.form:
        return preview_page(visit, lambda: change(preview=True))
    subject = "the deadline" if "due" in visit.form else "the late rule"
    text = f"{'Removed' if action == 'remove' else 'Set'} {subject}"
    return visit.done(text, change(preview=False), "late")


def _typed_rule(visit: Visit) -> LateRule:
    values: dict[str, Any] = {
        name: visit.number(name, label) for name, label in _NUMBERS.items() if visit.typed(name)
    }
    values |= {name: visit.typed(name) for name in _WORDS if visit.typed(name)}
    return LateRule(**values)


def preview_page(visit: Visit, preview: Callable[[], Outcome]) -> Reply:
    """Return the part of a page that shows whose marks a form would change, or what is wrong."""
    try:
        return visit.page("preview", preview=preview(), problem="")
    except LabkitError as error:
        return visit.page("preview", preview=None, problem=error.message)
