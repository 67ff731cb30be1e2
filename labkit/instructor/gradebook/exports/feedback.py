"""The zip file of reports that Moodle or Canvas returns to each student."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Sequence
from dataclasses import replace

from labkit.base.errors import InvalidParameter
from labkit.grading.reports.result import Result
from labkit.grading.reports.student_view import student_view
from labkit.instructor.gradebook.merging import ABSENT
from labkit.instructor.gradebook.pages.html_report import render


def feedback_zip(grades: Sequence[Result], title: str) -> tuple[bytes, int, list[str]]:
    """Return the zip file, its number of reports, and the students whom it cannot reach.

    Raises InvalidParameter if the submissions came from neither platform.
    """
    recipients: dict[str, list[Result]] = {}
    for row in grades:
        if row.reason != ABSENT:
            recipients.setdefault(row.origin.feedback_prefix, []).append(row)
    unreachable = [row.student for row in recipients.pop("", [])]
    reports: dict[str, Result] = {}
    for prefix, (first, *others) in recipients.items():
        name = f"{prefix}feedback.html"
        if not first.submitted_as or first.origin.platform == "canvas":
            reports[name] = first
            unreachable += [row.student for row in others]
        elif all((row.score, row.comment) == (first.score, first.comment) for row in others):
            reports[name] = replace(first, student=first.submitted_as)
        else:  # Moodle gives a group's file to every member, who must not see another's own mark
            unreachable += [row.student for row in (first, *others)]
    if not recipients:
        raise InvalidParameter(
            "cannot write a feedback zip: the submissions came from neither Moodle nor Canvas",
            hint="each student's page is in the directory reports",
        )
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, row in reports.items():
            archive.writestr(name, render(student_view(row, title)).encode(errors="replace"))
    return data.getvalue(), len(reports), unreachable
