"""The zip file of reports that Moodle or Canvas returns to each student."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Sequence
from dataclasses import replace

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade, report_view
from labkit.instructor.gradebook.pages.html_report import render


def feedback_zip(grades: Sequence[Grade], title: str) -> tuple[bytes, int, list[str]]:
    """Return the zip file, its number of reports, and the students whom it cannot reach.

    A mark that is still open is left out. Raises InvalidParameter if the submissions came from
    neither platform.
    """
    recipients: dict[str, list[Grade]] = {}
    for row in grades:
        if row.reason != ABSENT:
            recipients.setdefault(row.origin.feedback_prefix, []).append(row)
    unreachable = [row.student for row in recipients.pop("", [])]
    reports: dict[str, Grade] = {}
    for prefix, (first, *others) in recipients.items():
        name = f"{prefix}feedback.html"
        if not first.submitted_as or first.origin.platform == "canvas":
            reports[name] = first
            unreachable += [row.student for row in others]
        elif all(_shown(row) == _shown(first) for row in others):
            reports[name] = replace(first, student=first.submitted_as)
        else:  # Moodle gives a group's file to every member, who must not see another's own mark
            unreachable += [row.student for row in (first, *others)]
    if not recipients:
        raise InvalidParameter(
            "cannot write a feedback zip: the submissions came from neither Moodle nor Canvas",
            hint="each student's page is in the directory reports",
        )
    reports = {name: row for name, row in reports.items() if not (row.is_undecided or row.unmarked)}
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, row in reports.items():
            archive.writestr(name, render(report_view(row, title)).encode(errors="replace"))
    return data.getvalue(), len(reports), unreachable


def _shown(row: Grade) -> tuple[float | None, str]:
    return row.final_score, row.comment
