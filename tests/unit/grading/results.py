"""Results and seen marks for the tables of cases: 4 visible points, and 1 in a hidden check."""

from labkit.grading.replay.saved_outputs import SavedCheck
from labkit.grading.reports.result import Result
from labkit.grading.seen_marks import SeenMarks, seen_marks
from labkit.grading.submissions.receipt import Receipt
from labkit.records.course.judged_by import JudgedBy

TODAY = JudgedBy(1, "a" * 16, "0.10.0")
BEFORE_CORRECTION = JudgedBy(1, "b" * 16, "0.10.0")
UNRECORDED = JudgedBy(labkit="0.9.0")


def replayed(visible=4, hidden=1, status=None, **fields) -> Result:
    """Return the result of a replay that earned these points."""
    checks = [
        {"name": "web", "title": "web runs", "score": visible, "max": 4, "hidden": False},
        {"name": "safe", "title": "it is safe", "score": hidden, "max": 1, "hidden": True},
    ]
    score = visible + hidden
    status = status or ("ok" if score == 5 else "partial")
    fields = {"report": {"checks": checks}, "judged_by": TODAY, "seconds": 0, **fields}
    return Result(
        student="ada",
        exercise="07",
        status=status,
        reason="why",
        score=score,
        max=5,
        attempt="",
        fingerprint="",
        **fields,
    )


def saw(*checks, hand_in=None, last_check=None, by=TODAY) -> SeenMarks:
    """Return what a student saw: saved Checks, and the two marks that a receipt can hold."""
    saved = [SavedCheck(score, {}, judged_by=by) for score in checks]
    receipt = None
    if hand_in is not None or last_check is not None:
        points = {} if last_check is None else {"web": last_check}
        receipt = Receipt(hand_in, 4, last_check=points, judged_by=by)
    return seen_marks(saved, receipt, TODAY)
