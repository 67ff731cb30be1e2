"""Marks and comments that an instructor set by hand. No grading run changes their file."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode, read_settings
from labkit.grading.reports.result import Result, write_atomically
from labkit.grading.reports.upgrade import upgraded_reason
from labkit.lessons.checks.report import format_points

_FILE = "marks.json"


@dataclass(frozen=True)
class Mark:
    """The instructor's decision on one student or group."""

    points: float | None = None
    """The points that replace those of the checks, or None to accept those."""
    comment: str = ""
    work: str = ""
    """The digest of the files that the instructor saw. Other files open the review again."""
    maximum: float = 0.0
    """The checks' maximum at that time. Another maximum opens the review again."""
    reviewed: tuple[str, ...] = ()
    """The reasons for review that this decision settles."""
    is_whole: bool = False
    """Whether `points` is a 0 for a case without a mark, which counts for written answers too."""

    def settles(self, reason: str) -> bool:
        """Return whether a reason was reviewed. Its details, after a semicolon, may differ."""
        settled = {upgraded_reason(text).partition("; ")[0] for text in self.reviewed}
        return reason.partition("; ")[0] in settled


def read_entries(path: Path) -> dict[str, Any]:
    """Return a file of marks. Raises InvalidParameter: a damaged file must lose no mark."""
    if not path.exists():
        return {}
    data = path.read_bytes()
    if not decode(data, str(path)).strip():
        raise InvalidParameter(
            f"{path} is empty, so the marks that were set by hand are lost",
            hint="restore it from a backup, or remove it to go on without them",
        )
    return read_settings(data, str(path))


def read_marks(out: Path) -> dict[str, Mark]:
    """Return the marks by student. Raises InvalidParameter if their file is damaged."""
    marks, path = {}, out / _FILE
    for student, entry in read_entries(path).items():
        try:
            mark = Mark(**{**entry, "reviewed": tuple(entry.get("reviewed", ()))})
            if not isinstance(mark.comment, str) or not 0 <= (mark.points or 0) < math.inf:
                raise TypeError
        except (TypeError, AttributeError):
            raise InvalidParameter(
                f"{path}: the entry of {student!r} is invalid",
                hint='expected {"points": NUMBER, "comment": "TEXT"}',
            ) from None
        marks[student] = mark
    return marks


def decide(
    marks: dict[str, Mark],
    student: str,
    rows: Sequence[Result],
    points: float | None,
    comment: str | None,
) -> None:
    """Settle the review of a student's or group's `rows`. None keeps the points or the comment.

    Raises InvalidParameter if that leaves neither a mark nor a comment.
    """
    # A mark from before the submission came is stored under the student's label on the roster.
    earlier = marks.pop(rows[0].listed_as, Mark()) if rows[0].student == student else Mark()
    earlier = marks.pop(student, earlier)
    points = earlier.points if points is None else points
    if points is None and rows[0].score is None and comment is None:
        raise InvalidParameter(
            f"{student} has no mark to accept: {rows[0].reason}", hint="give the points"
        )
    reasons = tuple(sorted({*earlier.reviewed, *(reason for row in rows for reason in row.review)}))
    comment = earlier.comment if comment is None else comment
    is_whole = points == 0 and (rows[0].score is None or earlier.is_whole)
    marks[student] = Mark(points, comment, rows[0].work, rows[0].checks_max, reasons, is_whole)


def parse_mark(text: str, row: Result) -> float:
    """Read the points that replace those of a row's checks. Raises InvalidParameter."""
    if row.written:
        return parse_points(text, row.checks_max, "the maximum without the written answers")
    return parse_points(text, row.max)


def parse_points(text: str, maximum: float, limit_name: str = "the exercise's maximum") -> float:
    """Read a mark with either decimal sign. Raises InvalidParameter."""
    if text.strip().startswith("+"):
        raise InvalidParameter(
            f"cannot set the mark to {text!r}: points replace the mark, and are not added to it",
            hint="give the new mark, or add points under [bonus] with labkit gradebook policy",
        )
    try:
        points = float(text.replace(",", "."))
    except ValueError:
        points = math.nan
    if not 0 <= points <= maximum:
        raise InvalidParameter(
            f"cannot set the mark to {text!r}",
            hint=f"give a number from 0 to {format_points(maximum)}, {limit_name}",
        )
    return points


def write_marks(out: Path, marks: Mapping[str, Mark]) -> None:
    """Replace the file of marks."""
    entries = {student: asdict(mark) for student, mark in sorted(marks.items())}
    write_atomically(out / _FILE, json.dumps(entries, indent=1, ensure_ascii=False) + "\n")
