"""Work of labkit 0.8.0 that loses points only to goals which its incident did not have then."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.judging.report import Report, format_points

__all__ = ["EARNS_LESS", "explains_shortfall", "list_added_goals"]

EARNS_LESS = "earns less than with labkit 0.8.0"
"""The start of the reason for review."""
_EPSILON = 1e-4


def list_added_goals(result: Result, report: Report) -> None:
    """List a result for review if such a goal cost points, and offer the mark without it."""
    titles, lost = [], 0.0
    for outcome in report.results:
        if outcome.outcome == "unmet" and all(loss.added_goals for loss in outcome.losses):
            titles += [f"“{title}”" for loss in outcome.losses for title in loss.added_goals]
            lost += outcome.check.points - outcome.score
    if not titles or result.score is None:
        return
    goals = ", ".join(dict.fromkeys(titles))
    result.saved_score = round(result.score + lost, 6)
    result.review.append(
        f"{EARNS_LESS}, whose hand-ins record no variant, like this one; the repair loses "
        f"{format_points(lost)} points only because of what was added since: {goals}"
    )
    result.notes.append(f"the repair fails only on what was added after labkit 0.8.0: {goals}")


def explains_shortfall(result: Result, seen: Iterable[float]) -> bool:
    """Return whether added goals account for every higher mark that the student has `seen`."""
    if result.score is None or result.saved_score is None:
        return False
    earlier = (visible_score(result) or 0) + result.saved_score - result.score
    return all(score <= earlier + _EPSILON for score in seen)
