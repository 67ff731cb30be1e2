"""The comparison of a replay with the receipt: the mark that Hand in showed to the student.

The receipt is in the handed-in file, where a student can edit it, so it never earns points.
"""

from __future__ import annotations

from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.receipt import Receipt
from labkit.lessons.checks.report import format_points

EPSILON = 1e-4
"""Two marks that differ by less are equal."""


def visible_score(result: Result) -> float | None:
    """Return the points of the visible checks, or None if there is no mark."""
    if result.score is None:
        return None
    return round(float(sum(check["score"] for check in result.visible_checks)), 6)


def points_below(result: Result, receipt: Receipt | None) -> float:
    """Return the receipt's points less the result's, or 0 if either has no mark."""
    score = visible_score(result)
    if score is None or receipt is None or receipt.score is None:
        return 0.0
    return round(receipt.score - score, 4)


def offer_of(result: Result, seen: float) -> dict[str, float]:
    """Return the facts of a reason that offers the `seen` points of the visible checks.

    Students do not see hidden checks, so the offer includes what the replay earned in those.
    """
    score, visible = result.score or 0, visible_score(result) or 0
    return {"replayed": score, "offer": min(score - visible + seen, result.max)}


def compare_with_receipt(result: Result, receipt: Receipt) -> None:
    """List a result for review if it is below the receipt, or above it for no known reason."""
    difference = points_below(result, receipt)
    if not difference or result.score is None or receipt.score is None:
        return
    remark = (
        f"the receipt shows {format_points(receipt.score)} of {format_points(receipt.max)} points, "
        f"but the visible checks give {format_points(receipt.score - difference)} here"
    )
    result.notes.append(remark)
    if difference > 0:
        result.list_for_review(ReasonKind.MISMATCH, remark, **offer_of(result, receipt.score))
    elif receipt.judged_by == result.judged_by:
        result.list_for_review(ReasonKind.MISMATCH, remark, seen=receipt.score)
