"""The marks that a student saw before handing in, and what follows if the replay gives another.

Only the replay earns points, because a student can edit a saved Check or a receipt. But a replay
can also be wrong. Suppose that Check showed Ada 4 points for a container which she had started
outside the notebook, so that the replay gives 2. Her `score` is then 2, and she is listed for
review for a reason that offers the 4. The mark is undecided until the instructor picks one.

`compare_with_seen` takes the first of these cases that fits:

    the replay's mark                                listed for review as    the offer
    is lower only because of goals added since       EARLIER_MARK            without those goals
    comes from checks that were corrected since      EARLIER_MARK, if lower  what she saw, if more
    is lower than a saved Check or the receipt       MISMATCH                the most that she saw
    is higher than a receipt of the same checks      MISMATCH                none
    any other                                        not listed              none

Students do not see hidden checks, so only the points of visible checks are compared.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass

from labkit.grading.replay.added_goals import explains_shortfall
from labkit.grading.replay.receipts import (
    EPSILON,
    compare_with_receipt,
    offer_of,
    points_below,
    visible_score,
)
from labkit.grading.replay.saved_outputs import SavedCheck
from labkit.grading.replay.second_run import compare_with_saved
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind
from labkit.grading.submissions.receipt import Receipt
from labkit.lessons.checks.report import format_points
from labkit.records.course.judged_by import JudgedBy


@dataclass(frozen=True)
class SeenMarks:
    """The marks that a student saw. A replay should repeat all but those `before_correction`."""

    checks: tuple[SavedCheck, ...] = ()
    """The results of Check that the notebook or the receipt holds."""
    receipt: Receipt | None = None
    before_correction: tuple[float, ...] = ()
    """The marks that other checks than today's gave."""

    @property
    def receipt_score(self) -> float | None:
        """The mark that Hand in showed, if it showed one."""
        return self.receipt.score if self.receipt else None


def seen_marks(saved: Sequence[SavedCheck], receipt: Receipt | None, today: JudgedBy) -> SeenMarks:
    """Sort a student's marks by whether the checks of `today` gave them.

    A mark that does not record its checks counts as one of today's.
    """
    checks = list(saved)
    if receipt and receipt.last_check:
        total = round(sum(receipt.last_check.values()), 6)
        checks.append(SavedCheck(total, {}, receipt.last_check, judged_by=receipt.judged_by))
    current = [check for check in checks if not check.judged_by.has_other_checks(today)]
    earlier = [check.score for check in checks if check.judged_by.has_other_checks(today)]
    if receipt and receipt.judged_by.has_other_checks(today):
        if receipt.score is not None:
            earlier.append(receipt.score)
        receipt = None
    return SeenMarks(tuple(current), receipt, tuple(earlier))


def compare_with_seen(replayed: Result, seen: SeenMarks) -> Result:
    """Return a replay's result with the notes and the reasons for review that `seen` gives.

    The score stays. `evidence` shows the cell that behaved differently, and is kept only if that
    cell may explain a lower mark.
    """
    result = deepcopy(replayed)
    scores = [check.score for check in seen.checks]
    if seen.receipt_score is not None:
        scores.append(seen.receipt_score)

    if explains_shortfall(result, scores or seen.before_correction):
        result.evidence = {}  # `list_added_goals` has listed it already
    elif seen.before_correction and not scores:
        result.evidence = {}
        _compare_with_earlier_checks(result, max(seen.before_correction))
    else:
        compare_with_saved(result, seen.checks)
        if seen.receipt:
            compare_with_receipt(result, seen.receipt)
            # While Hand in runs, the receipt has no mark yet, and the student needs the evidence.
            if seen.receipt.score is None or points_below(result, seen.receipt):
                result.evidence = result.evidence or replayed.evidence
    return result


def _compare_with_earlier_checks(result: Result, seen: float) -> None:
    """Note a difference from the mark `seen` with earlier checks. List a lower mark for review.

    Such a mark says nothing about the replay. If Hand in showed 3 with a check that was too strict,
    and the corrected check gives 5, then no cell behaved differently and nobody forged a receipt.
    """
    score = visible_score(result)
    if score is None or result.score is None or abs(score - seen) < EPSILON:
        return
    remark = (
        f"the checks were corrected after this work was done: the visible ones gave "
        f"{format_points(seen)} points then, and give {format_points(score)} now"
    )
    result.notes.append(remark)
    result.correction = remark
    if score < seen:
        result.list_for_review(ReasonKind.EARLIER_MARK, remark, **offer_of(result, seen))
