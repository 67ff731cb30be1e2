"""Grading the same files again: what is recorded, noted and reviewed (docs/courses.md)."""

import pytest

from labkit.grading.review_reason import ReasonKind
from labkit.grading.seen_marks import compare_with_seen
from labkit.records.course.judged_by import JudgedBy
from tests.support.tables import table
from tests.unit.grading.results import BEFORE_CORRECTION, UNRECORDED, replayed, saw
from tests.unit.instructor.gradebook.records import Book, save

MISMATCH, EARLIER = ReasonKind.MISMATCH, ReasonKind.EARLIER_MARK
CORRECTED = "the exercise was corrected"


def run(score, version="v1", seen=None, **fields):
    """Return a run that gives `score` with a version of the exercise. None is no mark."""
    status = "not-gradable-here" if score is None else None
    fields = {"conditions": version, **fields}
    result = replayed((score or 1) - 1, status=status, version=version, **fields)
    return compare_with_seen(result, seen) if seen else result


def after(*runs):
    """Return the grade after these runs of the same files."""
    [row] = Book(*runs).grades()
    return row


@table(
    ("runs", "changes", "offered"),
    {
        "the first run": ([run(3)], [], None),
        "the same mark": ([run(3), run(3, "v2")], [], None),
        "a rise": ([run(3), run(4, "v2")], [(3, 4)], None),
        "a fall": ([run(4), run(3, "v2")], [(4, 3)], 4),
        "a fall, and the same again": ([run(4), run(3, "v2"), run(3, "v2")], [(4, 3)], 4),
        "a fall that is made good": ([run(4), run(3, "v2"), run(4, "v3")], [(4, 3), (3, 4)], None),
        "a fall that is half made good": ([run(5), run(2), run(3)], [(5, 2), (2, 3)], 5),
        "a rise that is taken back": ([run(3), run(5), run(3)], [(3, 5), (5, 3)], 5),
        "a fall across runs without a mark": ([run(4), run(None), run(None), run(3)], [(4, 3)], 4),
        "no mark after a fall": ([run(4), run(3), run(None)], [(4, 3)], None),
        "a mark at last": ([run(None), run(3)], [], None),
    },
)
def test_every_change_is_recorded_and_a_fall_is_reviewed(runs, changes, offered):
    result = after(*runs)
    assert result.score == runs[-1].score
    assert [(change.old, change.new) for change in result.changes] == changes
    assert result.saved_score == offered
    assert [reason.kind for reason in result.review] == [EARLIER] * bool(offered)


def test_a_lower_mark_for_other_files_is_no_change():
    book = Book(run(5), run(4))
    save(book, run(3), work="others")
    [row] = book.grades()
    assert (row.score, row.changes, row.review) == (3, [], [])


def of_0_9_0(score, conditions="v1", **fields):
    judged_by = JudgedBy(labkit="0.9.0 or earlier")
    return run(score, "", conditions=conditions, judged_by=judged_by, **fields)


@table(
    ("runs", "cause"),
    {
        "the exercise": ([run(4), run(3, "v2")], CORRECTED),
        "before a run without a mark": ([run(4), run(None, "v2"), run(3, "v2")], CORRECTED),
        "the last of two": ([run(4), run(2), run(3, "v2")], CORRECTED),
        "an option": (
            [run(4), run(3, conditions="other")],
            "the grader's options or images have changed",
        ),
        "labkit": ([run(4, judged_by=UNRECORDED), run(3)], "labkit was upgraded from 0.9.0"),
        "nothing": ([run(4), run(3)], "it was run again, and nothing is known to have changed"),
        "labkit, from 0.9.0": ([of_0_9_0(4), run(3)], "labkit was upgraded from 0.9.0 or earlier"),
        "anything else, from 0.9.0": (
            [of_0_9_0(4), run(3, "v2")],
            "the exercise, the grader's options or its images have changed",
        ),
    },
)
def test_a_change_names_its_cause(runs, cause):
    result = after(*runs)
    assert result.review == [f"the same files got 4 before; {cause}"]
    assert result.notes[-1].endswith(f" points before, and 3 now; {cause}")


@pytest.mark.parametrize("score", [3, 5])
def test_a_regraded_report_mentions_the_correction_once(score):
    corrected = run(score, "v2", saw(hand_in=3, by=BEFORE_CORRECTION), notes=["another"])
    note = f"graded again: 4 points before, and {score} now; {CORRECTED}"
    assert after(run(4), corrected).notes == ["another", note]


def test_a_change_for_another_cause_does_not_hide_the_correction():
    seen = saw(hand_in=3, by=BEFORE_CORRECTION)
    correction, change = after(run(2, "v2", seen), run(3, "v2", seen)).notes
    assert ("corrected" in correction, "run again" in change) == (True, True)


@table(
    ("before", "seen", "offered"),
    {
        "a hidden check has fallen too": (5, 3, 5),
        "the student saw more than the first run gave": (3, 3, 4),
    },
)
def test_the_higher_of_the_earlier_mark_and_the_seen_one_is_offered(before, seen, offered):
    result = after(run(before), run(2, "v2", saw(hand_in=seen, by=BEFORE_CORRECTION)))
    assert ([reason.kind for reason in result.review], result.saved_score) == ([EARLIER], offered)


def test_an_earlier_mark_below_one_point_is_offered_as_it_was():
    before = replayed(0.5, 0, version="v1")
    assert after(before, replayed(0, 0, version="v2")).saved_score == 0.5


def test_no_more_than_todays_maximum_is_offered():
    assert after(run(9), run(3, "v2")).saved_score == 5


OLD_RECEIPT = saw(hand_in=3, by=UNRECORDED)
"""It shows the visible points of a mark of 4, and does not say which checks gave them."""


def replay(score, version="v1"):
    return run(score, version, OLD_RECEIPT, evidence={"cells": []})


@table(
    ("runs", "reasons"),
    {
        "it agreed before the correction": ([replay(4), replay(3, "v2")], [EARLIER]),
        "and was graded again": ([replay(4), replay(3, "v2"), replay(3, "v2")], [EARLIER]),
        "and was corrected again": ([replay(4), replay(3, "v2"), replay(2, "v3")], [EARLIER]),
        "it agreed with 0.9.0": ([of_0_9_0(4), replay(3, "v2")], [EARLIER]),
        "it never agreed": ([replay(3), replay(2, "v2")], [EARLIER, MISMATCH]),
        "nothing was corrected": ([replay(4), replay(3)], [EARLIER, MISMATCH]),
        "nothing since 0.9.0": ([of_0_9_0(4), replay(3)], [EARLIER, MISMATCH]),
        "the last run had no mark": (
            [replay(3), replay(None), replay(2, "v2")],
            [EARLIER, MISMATCH],
        ),
    },
)
def test_a_correction_does_not_make_a_receipt_of_0_9_0_suspect(runs, reasons):
    result = after(*runs)
    assert [reason.kind for reason in result.review] == reasons
    assert result.evidence == ({"cells": []} if MISMATCH in reasons else {})


def test_only_a_mark_that_the_grader_gave_is_offered_once_the_receipt_is_explained():
    """The first run gave all that the receipt shows, but not the hidden check's point."""
    first = compare_with_seen(replayed(3, 0, version="v1"), OLD_RECEIPT)
    assert after(first, replay(2, "v2")).saved_score == 3
