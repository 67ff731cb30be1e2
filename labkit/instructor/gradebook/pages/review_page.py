"""review.html: the cases that need a person, every student's work, and similar submissions."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from shlex import join

from labkit.grading.reports.result import slug
from labkit.grading.reports.result_json import GradedCheck
from labkit.instructor.gradebook.marks.decisions import choices
from labkit.instructor.gradebook.marks.grade import ABSENT, MARKED, Grade, describe_adjustments
from labkit.instructor.gradebook.marks.history import Event, history
from labkit.instructor.gradebook.pages.marking_page import answer_groups
from labkit.instructor.gradebook.pages.page import render_page
from labkit.instructor.gradebook.record.facts import UngradedFile
from labkit.instructor.gradebook.record.record import Record
from labkit.instructor.gradebook.resemblance import Pair

STUDENT_PAGE = "student-"
"""The beginning of the address of a student's own page on the server."""
_MAX_PAIRS = 50
_MAX_OPEN_CASES = 20
"""The cases that the server shows in full. The next moves up when one is decided."""
_MAX_ROWS = 100
"""The rows of each table on the server, which renders its page after every click."""


@dataclass
class _Level:
    """A level's results, beside the student's answer. That is None if it has no cells."""

    title: str
    answer: str | None
    checks: list[GradedCheck]


@dataclass(kw_only=True)
class _Case:
    """A row on the page. `report` and `notebook` are paths relative to the page."""

    row: Grade
    key: str
    adjustments: str
    report: str
    notebook: str | None
    command: str
    choices: dict[str, str]
    levels: list[_Level]
    history: list[Event]


def case_key(row: Grade) -> str:
    """Return a case's ID in a form. It changes with the case, so a stale form matches none."""
    basis = row.basis
    shown = (row.student, basis.work, basis.newest, basis.replayed, row.score, *row.review)
    return hashlib.sha256(ascii(shown).encode()).hexdigest()[:24]


def render_review(
    title: str,
    out: Path,
    grades: Sequence[Grade],
    pairs: Sequence[Pair],
    record: Record,
    *,
    is_served: bool = False,
) -> str:
    """Return the page, with forms if it `is_served`. Cases without a mark come first."""
    listed = sorted((row for row in grades if row.review), key=lambda row: row.score is not None)
    others = [row for row in grades if not row.review]
    shown = listed[:_MAX_OPEN_CASES] if is_served else listed
    return render_page(
        "review.html",
        title=f"Review: {title}",
        is_served=is_served,
        grades=grades,
        questions=answer_groups(grades),
        listed=listed,
        all_keys=" ".join(case_key(row) for row in listed if not row.is_set_by_hand),
        cases=[_case(row, out, record) for row in shown],
        other_cases=[] if is_served else [_case(row, out, record) for row in others],
        links=[(STUDENT_PAGE + slug(row.student), row.student) for row in grades],
        max_rows=_MAX_ROWS if is_served else len(record.facts) + len(grades),
        changed=[row for row in grades if row.changes],
        command=join(["labkit", "gradebook", "review", str(out)]),
        pairs=pairs,
        max_pairs=_MAX_PAIRS,
        absent=[row for row in grades if row.reason == ABSENT],
        ungraded=[fact for fact in record.facts if isinstance(fact, UngradedFile)],
        decided=[row for row in grades if row.status == MARKED or row.comment or row.adjustments],
        describe_adjustments=describe_adjustments,
        case_key=case_key,
        address=lambda row: STUDENT_PAGE + slug(row.student),
    )


def render_student(row: Grade, out: Path, record: Record) -> str:
    """Return the server's page for one student."""
    case, address = _case(row, out, record), STUDENT_PAGE + slug(row.student)
    return render_page("review_student.html", title=row.student, case=case, address=address)


def _case(row: Grade, out: Path, record: Record) -> _Case:
    notebook = f"notebooks/{row.notebook}"
    separator = ["--"] if row.student.startswith("-") else []
    return _Case(
        row=row,
        key=case_key(row),
        adjustments=describe_adjustments(row),
        report=f"reports/{slug(row.student)}.html",
        notebook=notebook if row.notebook and (out / notebook).exists() else None,
        command=join(["labkit", "gradebook", "mark", str(out), *separator, row.student]),
        choices=choices(row),
        levels=_levels(row),
        history=history(row, record),
    )


def _levels(row: Grade) -> list[_Level]:
    checks, levels = row.checks, []
    for level in row.levels:
        own = [check for check in checks if check["name"] in level["checks"]]
        levels.append(_Level(level["title"], level["answer"], own))
    placed = {name for level in row.levels for name in level["checks"]}
    if rest := [check for check in checks if check.get("name") not in placed]:
        levels.append(_Level("Other checks" if levels else "", None, rest))
    return levels
