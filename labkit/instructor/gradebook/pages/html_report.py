"""A student's report as a self-contained HTML page, without scripts, fonts or network access."""

from __future__ import annotations

from labkit.grading.reports.student_view import StudentView
from labkit.instructor.gradebook.pages.page import render_page

_STATUSES = {
    "ok": "Everything that was checked holds.",
    "partial": "Some checks do not hold yet.",
    "failed": "No check holds yet.",
    "blank": "No code was written in this notebook.",
    "timeout": "The notebook was stopped because it ran too long.",
    "killed": "The notebook ended before it was done.",
    "forbidden": "A person will look at this submission.",
    "unreadable": "The file could not be read as a notebook. A person will look at it.",
    "missing": "No notebook was found among the files that were handed in.",
    "not-gradable-here": "A person will look at this submission.",
}


def render(view: StudentView) -> str:
    """Render a `student_view` as an HTML page, escaping all text."""
    # Losses are listed per check; the reason matters only if the run itself failed.
    reason = "" if view["status"] in ("ok", "partial", "failed", "blank") else view["reason"]
    explanation = f"{_STATUSES.get(view['status'], '')} {reason}".strip()
    return render_page(
        "student.html",
        shows_control_characters=False,
        view=view,
        explanation=explanation,
    )
