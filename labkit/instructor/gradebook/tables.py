"""The gradebook: grade tables for the instructor and a report for each student."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from labkit.base.output.sanitize import for_terminal
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.reports.result import private_folder, slug
from labkit.instructor.gradebook.check_points import decided_checks, incident_hints, incident_points
from labkit.instructor.gradebook.marks.grade import MARKED, UNMARKED, Grade, report_view
from labkit.instructor.gradebook.pages.html_report import render
from labkit.instructor.gradebook.spreadsheet import spreadsheet
from labkit.lessons.checks.report import format_points

GRADES_COLUMNS = ("student", "exercise", "score", "max", "status", "attempt", "seconds")
_POLICY_COLUMNS = ("earned", "penalty", "bonus")
_INCIDENT_COLUMNS = ("variant", "incident_points", "incident_hints")
_UNDECIDED = "undecided"
_REVIEW_COLUMNS = ("student", "exercise", "status", "score", "reason")
# A cell starts at the beginning of the text and after the separators of other locales, since
# quoting protects only commas. Some spreadsheets also accept full-width signs.
_FORMULA_START = re.compile("(^|[;|])(\\s*)(?=[=+\\-@＝＋－＠])")


class Gradebook:
    """The writer of the files in OUT."""

    def __init__(self, out: Path, title: str, products: OutputFiles | None = None) -> None:
        self._out = out
        self._title = title
        self._products = products or OutputFiles(out)
        private_folder(out / "reports")

    def write_report(self, result: Grade) -> None:
        """Write a student's JSON and HTML reports."""
        view = report_view(result, self._title)
        stem = self._out / "reports" / slug(result.student)
        self._products.write(stem.with_name(stem.name + ".json"), json.dumps(view, indent=1))
        self._products.write(stem.with_name(stem.name + ".html"), render(view))

    def write_tables(self, results: Iterable[Grade]) -> tuple[Path, Path]:
        """Write grades.csv and needs-review.csv, and return their paths."""
        ordered = sorted(results, key=_in_a_list_of_names)
        grades: list[tuple[str, ...]] = [
            (
                result.student,
                result.exercise,
                _as_text(result.final_score),
                format_points(result.max),
                result.status,
                result.attempt,
                f"{result.seconds:.1f}",
            )
            for result in ordered
        ]
        columns: tuple[str, ...] = GRADES_COLUMNS
        if any(result.adjustments for result in ordered):
            columns += _POLICY_COLUMNS
            for index, result in enumerate(ordered):
                grades[index] += tuple(
                    "" if n is None else format_points(n) for n in _policy(result)
                )
        # `student` is what commands and earlier runs know, such as the name of a git clone.
        if any(result.origin.name not in result.student for result in ordered):
            columns += ("name",)
            for index, result in enumerate(ordered):
                grades[index] += (result.origin.name,)
        incident_columns = _incident_columns(ordered)
        columns += incident_columns
        for index, result in enumerate(ordered):
            grades[index] += tuple(map(_as_text, _incident_cells(result, len(incident_columns))))
        if any(result.is_undecided for result in ordered):
            columns += (_UNDECIDED,)
            for index, result in enumerate(ordered):
                grades[index] += (_why_undecided(result),)
        review = [
            (
                result.student,
                result.exercise,
                result.status,
                "" if result.score is None else format_points(result.score),
                reason,
            )
            for result in ordered
            for reason in _open_matters(result)
        ]
        return (
            self._products.write(self._out / "grades.csv", csv_text(columns, grades)),
            self._products.write(self._out / "needs-review.csv", csv_text(_REVIEW_COLUMNS, review)),
        )

    def write_spreadsheet(self, results: Iterable[Grade]) -> Path:
        """Write grades.xlsx: one row per student, with the points of each check and the reasons."""
        ordered = sorted(results, key=_in_a_list_of_names)
        points = {result.student: _points(result) for result in ordered}
        checks = list(dict.fromkeys(check for scores in points.values() for check in scores))
        titles = [title if number == 1 else f"{title} ({number})" for title, number in checks]
        has_undecided = any(result.is_undecided for result in ordered)
        has_policy = any(result.adjustments for result in ordered)
        incident_columns = _incident_columns(ordered)
        columns = (
            "student",
            "score",
            "max",
            "status",
            "reason",
            *titles,
            "to look at",
            "attempt",
            "late",
            "group",
            "comment",
            *(_POLICY_COLUMNS if has_policy else ()),
            *incident_columns,
            *([_UNDECIDED] if has_undecided else ()),
        )
        rows = [
            (
                *(result.student, result.final_score, result.max, result.status),
                _flat(result.reason),
                *(points[result.student].get(check) for check in checks),
                *(_flat("; ".join(_open_matters(result))), _flat(result.attempt)),
                *(_flat(result.origin.late), _flat(result.submitted_as), result.comment),
                *(_policy(result) if has_policy else ()),
                *_incident_cells(result, len(incident_columns)),
                *([_why_undecided(result) or None] if has_undecided else ()),
            )
            for result in ordered
        ]
        return self._products.write(
            self._out / "grades.xlsx", spreadsheet(self._title, columns, rows)
        )


def _why_undecided(result: Grade) -> str:
    return _flat(result.doubts[0]) if result.is_undecided else ""


def _open_matters(result: Grade) -> list[str]:
    return [*result.review, UNMARKED] if result.unmarked else list(result.review)


def _policy(result: Grade) -> tuple[float | None, float, float]:
    """Return the earned mark, the penalty and the bonus."""
    changes = result.adjustments.values()
    earned = result.score if result.earned is None else result.earned
    if result.final_score is None:
        earned = None
    return earned, sum(-min(n, 0) for n in changes), sum(max(n, 0) for n in changes)


def _incident_columns(results: Sequence[Grade]) -> tuple[str, ...]:
    """Return the headings for each incident. From the second on, they end with its number."""
    columns: tuple[str, ...] = ()
    for index in range(max((len(result.variants) for result in results), default=0)):
        columns += tuple(f"{name}_{index + 1}" if index else name for name in _INCIDENT_COLUMNS)
    return columns


def _incident_cells(result: Grade, count: int) -> list[str | float | None]:
    """Return `count` cells with the variant, the points and the hints of each incident."""
    checks = decided_checks(result) if result.status == MARKED else result.checks
    cells: list[str | float | None] = []
    for incident in result.incidents:
        points = incident_points(checks, incident)
        score = points["score"] if points and result.score is not None else None
        cells += [incident["variant"], score, incident_hints(result, incident)]
    return cells + [None] * (count - len(cells))


def _as_text(cell: str | float | None) -> str:
    if cell is None:
        return ""
    return cell if isinstance(cell, str) else format_points(cell)


def _in_a_list_of_names(result: Grade) -> tuple[str, str]:
    return result.student.casefold(), result.student


def _points(result: Grade) -> dict[tuple[str, int], float]:
    """Return the score of each check, or nothing if the result needs manual review.

    The key is the title and the check's number among those with that title.
    """
    if result.score is None:
        return {}
    points: dict[tuple[str, int], float] = {}
    for entry in result.checks:
        title = result.with_edition(entry["title"])
        number = 1 + sum(other == title for other, _ in points)
        points[title, number] = entry["score"]
    for number, answer in enumerate(result.written, 1):
        if answer.score is not None:
            points[result.with_edition(f"written question {number}"), 1] = answer.score
    return points


def csv_text(columns: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    """Return a CSV file in which no text is a formula."""
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(map(_harmless, columns))
    writer.writerows([_harmless(value) for value in row] for row in rows)
    return text.getvalue()


def _flat(value: str) -> str:
    return for_terminal(" ".join(value.replace("\t", " ").splitlines()))


def _harmless(value: str) -> str:
    """Escape text that a spreadsheet would run as a formula, with an apostrophe."""
    return _FORMULA_START.sub(r"\1'\2", _flat(value))
