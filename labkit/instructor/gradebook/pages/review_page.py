"""review.html: the cases that need a person, every student's work, and similar submissions."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from shlex import join

from labkit.grading.reports.result import MARKED, Result, slug
from labkit.grading.reports.result_json import GradedCheck
from labkit.grading.reports.student_view import describe_adjustments
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.instructor.gradebook.merging import ABSENT
from labkit.instructor.gradebook.pages.marking_page import answer_groups
from labkit.instructor.gradebook.pages.page import render_page
from labkit.instructor.gradebook.resemblance import Pair
from labkit.lessons.checks.report import format_points

_MAX_PAIRS = 50


@dataclass
class _Level:
    """A level's results, beside the student's answer. That is None if it has no cells."""

    title: str
    answer: str | None
    checks: list[GradedCheck]


@dataclass
class _Case:
    """A row on the page. `report` and `notebook` are paths relative to the page."""

    row: Result
    key: str
    adjustments: str
    report: str
    notebook: str | None
    command: str
    choices: dict[str, str]
    levels: list[_Level]


def case_key(row: Result) -> str:
    """Return a case's ID in a form. It changes with the case, so a stale form matches none."""
    shown = (row.student, row.work, row.checks_score, row.saved_score, row.review)
    return hashlib.sha256(ascii(shown).encode()).hexdigest()[:24]


def render_review(
    title: str,
    out: Path,
    grades: Sequence[Result],
    pairs: Sequence[Pair],
    *,
    is_served: bool = False,
) -> str:
    """Return the page, with forms if it `is_served`. Cases without a mark come first."""
    cases = sorted((row for row in grades if row.review), key=lambda row: row.score is not None)
    return render_page(
        "review.html",
        title=f"Review: {title}",
        is_served=is_served,
        grades=grades,
        questions=answer_groups(grades),
        cases=[_case(row, out) for row in cases],
        others=[_case(row, out) for row in grades if not row.review],
        changed=[row for row in grades if row.changes],
        command=join(["labkit", "gradebook", "review", str(out)]),
        pairs=pairs,
        max_pairs=_MAX_PAIRS,
        absent=[row for row in grades if row.reason == ABSENT],
        decided=[row for row in grades if row.status == MARKED or row.comment or row.adjustments],
        describe_adjustments=describe_adjustments,
    )


def _case(row: Result, out: Path) -> _Case:
    notebook = f"notebooks/{slug(row.submitted_as or row.student)}.ipynb"
    separator = ["--"] if row.student.startswith("-") else []
    return _Case(
        row,
        key=case_key(row),
        adjustments=describe_adjustments(row),
        report=f"reports/{slug(row.student)}.html",
        notebook=notebook if row.report is not None and (out / notebook).exists() else None,
        command=join(["labkit", "gradebook", "mark", str(out), *separator, row.student]),
        choices=_choices(row),
        levels=_levels(row),
    )


def _levels(row: Result) -> list[_Level]:
    checks, levels = row.checks, []
    for level in row.levels:
        own = [check for check in checks if check["name"] in level["checks"]]
        levels.append(_Level(level["title"], level["answer"], own))
    placed = {name for level in row.levels for name in level["checks"]}
    if rest := [check for check in checks if check.get("name") not in placed]:
        levels.append(_Level("Other checks" if levels else "", None, rest))
    return levels


def _choices(row: Result) -> dict[str, str]:
    """Return the label of each button that decides a case, by the value that it sends."""
    choices = {}
    if row.saved_score is not None:
        is_earlier = has_reason(row.review, ReasonKind.EARLIER_MARK)
        kind = "earlier" if is_earlier else "saved"
        choices["saved"] = f"Give the {kind} mark: {format_points(row.saved_score)}"
    if row.checks_score is not None:
        action = (
            "Keep the mark"
            if row.status == MARKED or not row.review
            else "Accept the replayed mark"
        )
        choices["replayed"] = f"{action}: {format_points(row.checks_score)}"
    return choices or {"zero": "Give 0"}
