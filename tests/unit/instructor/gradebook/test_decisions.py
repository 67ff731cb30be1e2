"""Marks set by hand: what a decision settles, and what opens it again (docs/gradebook.md)."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.marks import Mark, decide
from labkit.instructor.gradebook.merging import merge
from labkit.instructor.gradebook.policy import LateRule, Policy
from labkit.instructor.gradebook.written_marks import WrittenMarks
from tests.support.tables import table
from tests.unit.grading.results import replayed

BELOW = ReviewReason(ReasonKind.MISMATCH, "Check showed 4; cell 2 differs; cell 3 fails")
SEED = ReviewReason(ReasonKind.SEED, "the same seed as bo")
ACCEPT = None


def case(*review, **fields):
    """Return Ada's result of 3 points, listed for these reasons."""
    return replayed(2, review=list(review), **{"work": "files", **fields})


def no_mark(**fields):
    return case(BELOW, status="unreadable", **fields)


def decided(row, *decisions):
    """Return the marks after these decisions on a row, each its points and its comment."""
    marks = {}
    for points, comment in decisions:
        decide(marks, "ada", [row], points, comment)
    return marks


@table(
    ("row", "decisions", "score", "comment", "is_listed"),
    {
        "accept": (case(BELOW), [(ACCEPT, None)], 3, "", False),
        "give points": (case(BELOW), [(4.5, "fine")], 4.5, "fine", False),
        "give 0": (case(BELOW), [(0, None)], 0, "", False),
        "a later comment keeps the points": (case(), [(4, None), (ACCEPT, "ok")], 4, "ok", False),
        "later points keep the comment": (case(), [(4, "ok"), (2, None)], 2, "ok", False),
        "an empty comment removes it": (case(), [(4, "ok"), (ACCEPT, "")], 4, "", False),
        "points for a case without a mark": (no_mark(), [(2, None)], 2, "", False),
        "accept those points": (no_mark(), [(2, None), (ACCEPT, None)], 2, "", False),
        "a comment is no mark": (no_mark(), [(ACCEPT, "send it")], None, "send it", True),
    },
)
def test_a_decision(row, decisions, score, comment, is_listed):
    [final] = merge([row], None, decided(row, *decisions))
    assert (final.score, final.comment, bool(final.review)) == (score, comment, is_listed)


def test_there_is_nothing_to_accept_without_a_mark():
    with pytest.raises(InvalidParameter, match="ada has no mark to accept: why") as caught:
        decided(no_mark(), (ACCEPT, None))
    assert caught.value.hint == "give the points"


@pytest.mark.parametrize(
    ("row", "earned"), [(case(), "3 (partial)"), (no_mark(), "no mark (unreadable)")]
)
def test_a_mark_by_hand_says_what_it_replaced(row, earned):
    [final] = merge([row], None, decided(row, (1, None)))
    assert (final.status, final.reason) == ("marked", f"the mark was set by hand; it was {earned}")


def with_maximum(maximum, row):
    row.max = maximum
    return row


@table(
    ("points", "regraded", "reasons"),
    {
        "the same reason": (4, case(BELOW), []),
        "other details": (4, case(ReviewReason(BELOW.kind, "Check showed 4; cell 1 differs")), []),
        "other figures": (4, case(ReviewReason(BELOW.kind, "Check showed 5")), [BELOW.kind]),
        "another reason": (4, case(BELOW, SEED), [SEED.kind]),
        "other files": (ACCEPT, case(BELOW, work="others"), [ReasonKind.DECISION]),
        "another maximum": (4, with_maximum(6, case()), [ReasonKind.DECISION]),
        "another maximum, after accepting": (ACCEPT, with_maximum(6, case()), []),
    },
)
def test_what_opens_a_decision_again(points, regraded, reasons):
    [final] = merge([regraded], None, decided(case(BELOW), (points, None)))
    assert final.score == (points or 3)
    assert [reason.kind for reason in final.review] == reasons


def test_a_second_decision_leaves_the_first_ones_reasons_settled():
    marks = decided(case(BELOW), (ACCEPT, None))
    decide(marks, "ada", [case(SEED)], ACCEPT, None)
    assert merge([case(BELOW, SEED)], None, marks)[0].review == []


def test_a_mark_that_was_typed_into_the_file_needs_no_maximum():
    assert merge([case()], None, {"ada": Mark(4, work="files")})[0].review == []


@table(
    ("row", "points", "regraded", "is_zeroed"),
    {
        "0 for a case without a mark": (no_mark(), 0, no_mark(), True),
        "0 in place of a mark": (case(), 0, case(), False),
        "1 for a case without a mark": (no_mark(), 1, no_mark(), False),
        "other files came": (no_mark(), 0, case(work="others"), False),
    },
)
def test_which_0_counts_for_the_written_answers_too(row, points, regraded, is_zeroed):
    assert merge([regraded], None, decided(row, (points, None)))[0].is_zeroed == is_zeroed


def test_a_comment_leaves_such_a_0_whole():
    marks = decided(no_mark(), (0, None))
    decide(marks, "ada", merge([no_mark()], None, marks), ACCEPT, "wrong file")
    assert merge([no_mark()], None, marks)[0].is_zeroed


@table(
    ("marks", "score"),
    {
        "the group's": ({"red": Mark(1)}, 1),
        "the label's before the group's": ({"Ada Q": Mark(2), "red": Mark(1)}, 2),
        "her own before both": ({"ada": Mark(4), "Ada Q": Mark(2), "red": Mark(1)}, 4),
    },
)
def test_whose_mark_counts(marks, score):
    assert merge([case(submitted_as="red", listed_as="Ada Q")], None, marks)[0].score == score


def test_a_mark_from_before_the_submission_moves_to_the_student_but_not_to_her_group():
    row, early = case(submitted_as="red", listed_as="Ada Q"), Mark(2, "by mail")
    marks = {"Ada Q": early}
    decide(marks, "red", [row], 1, None)
    assert (marks["Ada Q"], marks["red"].comment) == (early, "")
    decide(marks, "ada", [row], ACCEPT, None)
    assert (sorted(marks), marks["ada"].points) == (["ada", "red"], 2)


def test_merging_leaves_the_graders_results_unchanged():
    row = case(BELOW, origin=Origin(late="1 day late"))
    [final] = merge([row], None, {})
    assert [reason.kind for reason in final.review] == [BELOW.kind, ReasonKind.LATE]
    assert row == case(BELOW, origin=Origin(late="1 day late"))


def test_a_submission_that_is_not_graded_yet_has_no_row():
    assert merge([], None, {}, pending=[case()]) == []


def test_written_answers_are_added_to_a_mark_by_hand_and_the_policy_applies_to_both(tmp_path):
    answer = WrittenAnswer("why", "Why?", 5, "Because.")
    row, written = case(written=[answer], origin=Origin(late="1 day late")), WrittenMarks(tmp_path)
    written.set([row], answer, 4, "")
    policy = Policy(LateRule(percent_per_day=10))
    [final] = merge([row], None, decided(row, (2, None)), policy=policy, written=written)
    assert (final.earned, final.score, final.max) == (6, 5, 10)
