"""The marks that a student saw before the instructor corrected the exercise's checks.

Such a mark says nothing about the replay. If Hand in showed 3 with a check that was too strict,
and the corrected check gives 5, then no cell behaved differently and nobody forged a receipt.
"""

from __future__ import annotations

from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.judging.report import format_points

_EPSILON = 1e-4


def compare_with_earlier_checks(result: Result, seen: float) -> None:
    """Note a difference from the mark `seen` with earlier checks. List a lower mark for review."""
    score = visible_score(result)
    if score is None or result.score is None or abs(score - seen) < _EPSILON:
        return
    remark = (
        f"the checks were corrected after this work was done: the visible ones gave "
        f"{format_points(seen)} points then, and give {format_points(score)} now"
    )
    result.notes.append(remark)
    if score < seen:
        result.saved_score = min(round(result.score + seen - score, 6), result.max)
        result.review.append(ReviewReason(ReasonKind.EARLIER_MARK, remark))
