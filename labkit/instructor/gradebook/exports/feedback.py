"""The zip file of reports that Moodle or Canvas returns to each student."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Sequence
from dataclasses import dataclass, replace

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade, report_view, why_open
from labkit.instructor.gradebook.pages.html_report import render

_UNREACHABLE = "cannot be sent a file of their own by the platform"


@dataclass(frozen=True)
class FeedbackPlan:
    """The reports by their names in the zip file, who gets one, and the others by reason."""

    reports: dict[str, Grade]
    recipients: list[Grade]
    left_out: dict[str, list[str]]


def plan_feedback(grades: Sequence[Grade]) -> FeedbackPlan:
    """Return who gets a report. Raises InvalidParameter if neither platform gave the work."""
    sharing: dict[str, list[Grade]] = {}
    for row in grades:
        if row.reason != ABSENT:
            sharing.setdefault(row.origin.feedback_prefix, []).append(row)
    if not any(sharing):
        raise InvalidParameter(
            "cannot write a feedback zip: the submissions came from neither Moodle nor Canvas",
            hint="each student's page is in the directory reports",
        )
    plan = FeedbackPlan({}, [], {})
    for prefix, rows in sharing.items():
        first, reached = rows[0], rows
        if not first.submitted_as or first.origin.platform == "canvas":
            reached = [first]
        elif all(_shown(row) == _shown(first) for row in rows):
            first = replace(first, student=first.submitted_as)
        else:  # Moodle gives a group's file to every member, who must not see another's own mark
            reached = []
        for row in rows:
            if reason := why_open(row) or ("" if prefix and row in reached else _UNREACHABLE):
                plan.left_out.setdefault(reason, []).append(row.student)
            else:
                plan.reports[f"{prefix}feedback.html"] = first
                plan.recipients.append(row)
    return plan


def feedback_zip(plan: FeedbackPlan, title: str) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, row in plan.reports.items():
            archive.writestr(name, render(report_view(row, title)).encode(errors="replace"))
    return data.getvalue()


def _shown(row: Grade) -> tuple[float | None, str]:
    return row.final_score, row.comment
