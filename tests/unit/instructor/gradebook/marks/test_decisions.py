"""Marks set by hand: what a decision settles, and what opens it again (docs/gradebook.md)."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.record.facts import (
    Rules,
    Upload,
    WrittenMark,
)
from tests.support.tables import table
from tests.unit.grading.results import replayed
from tests.unit.instructor.gradebook.records import Book, mark, save
from tests.unit.instructor.gradebook.test_grade_sheets import roster

BELOW = ReviewReason(ReasonKind.MISMATCH, "Check showed 4; cell 2 differs; cell 3 fails", seen=4)
SEED = ReviewReason(ReasonKind.SEED, "the same seed as bo")
ACCEPT = None
TEAM = roster("name,group\nada,red\nbo,red\n")


def case(*review, late="", **fields):
    """Return Ada's result of 3 points, listed for these reasons."""
    return Grade(**vars(replayed(2, review=list(review))) | fields, origin=Origin(late=late))


def no_mark(**fields):
    return case(BELOW, status="unreadable", **fields)


def decided(row, *decisions):
    """Return the record after these decisions on a row, each its points and its comment."""
    book = Book(row)
    for points, comment in decisions:
        mark(book, "ada", points, comment)
    return book


def graded_again(book, row, work="files"):
    save(book, row, work=work)
    [final] = book.grades()
    return final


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
    [final] = decided(row, *decisions).grades()
    assert (final.score, final.comment, bool(final.review)) == (score, comment, is_listed)


def test_there_is_nothing_to_accept_without_a_mark():
    with pytest.raises(InvalidParameter, match="ada has no mark to accept: why") as caught:
        decided(no_mark(), (ACCEPT, None))
    assert caught.value.hint == "give the points"


@pytest.mark.parametrize(("row", "earned"), [(case(), "the checks gave 3"), (no_mark(), "why")])
def test_a_mark_by_hand_says_what_it_replaced(row, earned):
    [final] = decided(row, (1, None)).grades()
    assert (final.status, final.reason) == ("marked", f"the mark was set by hand; {earned}")


@table(
    ("points", "regraded", "work", "reasons"),
    {
        "the same reason": (4, case(BELOW), "files", []),
        "other words": (ACCEPT, case(ReviewReason(BELOW.kind, "It was 4", seen=4)), "files", []),
        "other figures": (
            ACCEPT,
            case(ReviewReason(BELOW.kind, BELOW, seen=5)),
            "files",
            [BELOW.kind],
        ),
        "another reason": (4, case(BELOW, SEED), "files", [SEED.kind]),
        "other files": (ACCEPT, case(BELOW), "others", [ReasonKind.DECISION, BELOW.kind]),
        "another maximum": (4, case(max=6), "files", [ReasonKind.DECISION]),
        "another maximum, after accepting": (ACCEPT, case(max=6), "files", []),
    },
)
def test_what_opens_a_decision_again(points, regraded, work, reasons):
    final = graded_again(decided(case(BELOW), (points, None)), regraded, work)
    assert final.score == (points or 3)
    assert [reason.kind for reason in final.review] == reasons


def test_a_second_decision_leaves_the_first_ones_reasons_settled():
    book = decided(case(BELOW), (ACCEPT, None))
    save(book, case(SEED))
    mark(book, "ada")
    assert graded_again(book, case(BELOW, SEED)).review == []


@table(
    ("row", "points", "regraded", "work", "is_zeroed"),
    {
        "0 for a case without a mark": (no_mark(), 0, no_mark(), "files", True),
        "0 in place of a mark": (case(), 0, case(), "files", False),
        "1 for a case without a mark": (no_mark(), 1, no_mark(), "files", False),
        "other files came": (no_mark(), 0, case(), "others", False),
    },
)
def test_which_0_counts_for_the_written_answers_too(row, points, regraded, work, is_zeroed):
    assert graded_again(decided(row, (points, None)), regraded, work).is_zeroed == is_zeroed


def test_a_comment_leaves_such_a_0_whole():
    assert decided(no_mark(), (0, None), (ACCEPT, "wrong file")).grades()[0].is_zeroed


@table(
    ("marks", "scores"),
    {
        "the group's": ({"red": 1}, [1, 1]),
        "her own, after the group's": ({"red": 1, "ada": 4}, [4, 1]),
        "her own, before the group's": ({"ada": 4, "red": 1}, [4, 1]),
    },
)
def test_whose_mark_counts(marks, scores):
    book = Book(case(student="red"), roster=TEAM)
    for name, points in marks.items():
        mark(book, name, points)
    assert [row.score for row in book.grades()] == scores


def test_a_mark_under_her_own_name_replaces_one_under_her_label():
    book = Book(case(student="bo"), roster=roster("name,login\nAda Q,aq\nBo,bo\n"))
    mark(book, "aq", 2)
    save(book, case(student="Ada Q"))
    assert book.grades()[0].score == 2
    mark(book, "Ada Q", 4)
    assert book.grades()[0].score == 4


def test_a_mark_from_before_the_submission_stays_with_the_student_and_not_her_group():
    book = Book(case(student="zoe"), roster=TEAM)
    mark(book, "ada", 2, "by mail")
    save(book, case(student="red"))
    mark(book, "red", 1)
    mark(book, "ada")
    assert [(row.score, row.comment, row.review) for row in book.grades()[:2]] == [
        (2, "by mail", []),
        (1, "", []),
    ]


def test_marking_leaves_the_graders_results_unchanged():
    book = Book(case(BELOW, late="2 hours late"))
    [final] = book.grades()
    assert [reason.kind for reason in final.review] == [BELOW.kind, ReasonKind.LATE]
    assert book.record.facts == Book(case(BELOW, late="2 hours late")).record.facts


def test_a_submission_that_is_not_graded_yet_has_no_row():
    book = Book()
    book.add(Upload(student="ada", work="files"))
    assert book.grades() == []


def test_written_answers_are_added_to_a_mark_by_hand_and_the_policy_applies_to_both():
    answer = WrittenAnswer("why", "Why?", 5, "Because.")
    book = decided(case(written=[answer], late="2 hours late"), (2, None))
    book.add(
        WrittenMark(student="ada", question=answer.id, digest=answer.digest, points=4),
        Rules("[late]\npercent_per_day = 10"),
    )
    [final] = book.grades()
    assert (final.earned, final.score, final.max) == (6, 5, 10)
