"""Work that loses points only to goals which were added after the student did it.

Say that a student repaired an incident and saw 4 of 4 points, and that a newer labkit has added a
goal which this repair does not meet. The replay then gives less, through no fault of the
student's. The submission is listed for review, and the instructor is offered the earlier mark.
"""

from __future__ import annotations

from collections.abc import Iterable

from labkit.grading.replay.receipts import EPSILON, offer_of, visible_score
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.upgrade import Provenance
from labkit.lessons.checks.report import Report, format_points


def list_added_goals(result: Result, report: Report, provenance: Provenance) -> None:
    """List the work if such a goal cost points, and offer the mark without it."""
    titles, lost = [], 0.0
    for outcome in report.results:
        if outcome.outcome == "unmet" and all(loss.added_goals for loss in outcome.losses):
            titles += [f"“{title}”" for loss in outcome.losses for title in loss.added_goals]
            lost += outcome.check.points - outcome.score
    if not titles or result.score is None:
        return
    goals = ", ".join(dict.fromkeys(titles))
    offer = offer_of(result, (visible_score(result) or 0) + lost)
    text = (
        f"earns less than with {provenance.release_text}; the repair loses "
        f"{format_points(lost)} points only because of what was added since: {goals}"
    )
    result.list_for_review(ReasonKind.EARLIER_MARK, text, **offer)
    release = provenance.release
    result.notes.append(f"the repair fails only on what was added after labkit {release}: {goals}")


def explains_shortfall(result: Result, seen: Iterable[float]) -> bool:
    """Return whether added goals explain the whole difference to each score that was `seen`."""
    if result.score is None or result.saved_score is None:
        return False
    earlier = (visible_score(result) or 0) + result.saved_score - result.score
    return all(score <= earlier + EPSILON for score in seen)
