"""How the mark for the same files has changed from one replay to the next, and why.

Suppose that Bo got 5, the instructor makes a check stricter, and grading again gives 4. Both
replays are in the record, and the second names its `cause`. Bo's mark is undecided, and the review
offers the 5. If the instructor accepts the 4, the next fall is measured from there. A mark that
rises is noted in his report too, but needs no review.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.instructor.gradebook.marks.grade import MarkChange
from labkit.instructor.gradebook.record.facts import Decision, Replay
from labkit.lessons.checks.report import format_points

CORRECTED = "the exercise was corrected"
NO_CAUSE = "it was run again, and nothing is known to have changed"


def cause_of(result: Result, earlier: Sequence[Replay]) -> str:
    """Return what has changed since the last of the `earlier` replays that gave a mark."""
    if not (marked := _marked(earlier)):
        return ""
    before = marked[-1].result
    if before.version and before.version != result.version:
        return CORRECTED
    if before.conditions != result.conditions:
        if before.version:
            return "the grader's options or images have changed"
        return "the exercise, the grader's options or its images have changed"
    if before.judged_by.labkit != result.judged_by.labkit:
        return f"labkit was upgraded from {before.judged_by.labkit}"
    return NO_CAUSE


def mark_changes(replays: Sequence[Replay]) -> list[MarkChange]:
    return [
        MarkChange(old=old.result.score or 0, new=new.result.score or 0, cause=new.cause)
        for old, new in pairwise(_marked(replays))
        if old.result.score != new.result.score
    ]


def is_mismatch_explained(replays: Sequence[Replay]) -> bool:
    """Return whether a replay before a correction gave the mark that the student saw.

    A saved mark need not name its checks, and after a correction such a mark looks forged.
    """
    last = replays[-1].result
    return any(
        (old.version != last.version if old.version else old.conditions != last.conditions)
        and not has_reason(old.review, ReasonKind.MISMATCH)
        for old in (replay.result for replay in _marked(replays))
    )


def fall(replays: Sequence[Replay], decision: Decision | None) -> list[ReviewReason]:
    """Return a reason if the same files got more before, and no later `decision` has seen that."""
    last, changes = replays[-1].result, mark_changes(replays)
    since = decision.number if decision else 0
    scores = [replay.result.score or 0 for replay in _marked(replays) if replay.number > since]
    if decision is not None and decision.basis.replayed is not None:
        scores.append(decision.basis.replayed)
    highest = max(scores, default=0)
    if last.score is None or highest <= last.score or not changes:
        return []
    text = f"the same files got {format_points(highest)} before; {changes[-1].cause}"
    offer = min(highest, last.max)
    return [ReviewReason(ReasonKind.EARLIER_MARK, text, replayed=last.score, offer=offer)]


def _marked(replays: Sequence[Replay]) -> list[Replay]:
    """Leave out runs without a mark: one on a busy machine must not erase the mark before it."""
    return [replay for replay in replays if replay.result.score is not None]
