"""When a notebook is replayed again, and which result counts. Each row is one case."""

import pytest

from labkit.grading.review_reason import ReasonKind
from labkit.grading.two_runs import GradedRun, SecondRun, choose_result, plan_second_run
from tests.support.tables import table
from tests.unit.grading.results import BEFORE_CORRECTION, replayed, saw

FINAL, AGAIN, ALONE = SecondRun.NONE, SecondRun.BESIDE_OTHERS, SecondRun.ALONE
NO_MARK = "not-gradable-here"


def idle(*points, **fields):
    return GradedRun(replayed(*points, **fields))


def slowed(*points, **fields):
    return GradedRun(replayed(*points, **fields), was_slowed=True)


def overloaded(*points, sign="a wait ran out", **fields):
    return GradedRun(replayed(*points, **fields), overload=sign)


@table(
    ("first", "seen", "plan"),
    {
        "full marks": (idle(4), saw(4), FINAL),
        "full marks on an overloaded machine": (overloaded(4), saw(), FINAL),
        "a loss on an idle machine": (idle(2), saw(), FINAL),
        "a loss that Check showed too": (slowed(2), saw(2), FINAL),
        "a loss that Hand in showed too": (overloaded(2), saw(hand_in=2), FINAL),
        "a loss that an earlier Check showed": (slowed(2), saw(2, 1), FINAL),
        "less than checks gave before": (idle(2), saw(4, hand_in=4, by=BEFORE_CORRECTION), FINAL),
        "a forbidden action": (overloaded(2, status="forbidden"), saw(4), FINAL),
        "less than Check": (idle(3.5), saw(4), AGAIN),
        "less than the receipt's last Check": (idle(2), saw(last_check=4), AGAIN),
        "less than Hand in": (idle(3.5), saw(hand_in=4), AGAIN),
        "a timeout": (idle(2, status="timeout"), saw(2), AGAIN),
        "a loss that nobody saw, on a slow machine": (slowed(2), saw(), AGAIN),
        "more than Check, on a slow machine": (slowed(3), saw(2), AGAIN),
        "a hidden loss on a slow machine": (slowed(4, 0), saw(4), AGAIN),
        "less than Check on a slow machine": (slowed(2), saw(4), AGAIN),
        "less than Hand in on a slow machine": (slowed(3.5), saw(hand_in=4), ALONE),
        "a loss on an overloaded machine": (overloaded(2), saw(), ALONE),
        "no mark": (idle(4, status=NO_MARK), saw(), ALONE),
    },
)
def test_a_second_run(first, seen, plan):
    assert plan_second_run(first, seen, at_least=0, has_early_command=False) == plan


@table(
    ("first", "left_state", "plan"),
    {
        "as much as the student's lab": (idle(2), 3, FINAL),
        "less": (idle(2), 3.5, AGAIN),
        "nothing at all": (idle(0, 0), 0.5, AGAIN),
        "less, on a slow machine": (slowed(2), 4, ALONE),
        "a forbidden action": (idle(2, status="forbidden"), 4, FINAL),
    },
)
def test_a_second_run_in_an_exam(first, left_state, plan):
    assert plan_second_run(first, saw(), at_least=left_state, has_early_command=False) == plan


@table(
    ("first", "plan"),
    {
        "it cost nothing": (idle(4), FINAL),
        "points were lost": (idle(2), AGAIN),
        "a forbidden action": (idle(2, status="forbidden"), FINAL),
    },
)
def test_a_second_run_after_a_command_that_came_too_early(first, plan):
    assert plan_second_run(first, saw(2), at_least=0, has_early_command=True) == plan


@table(
    ("first", "second", "seen", "score", "is_reviewed"),
    {
        "both agree": (idle(2), idle(2), saw(4), 3, False),
        "the second is better": (idle(2), idle(4), saw(4), 5, True),
        "the first is better": (idle(3), idle(2), saw(4), 4, True),
        "equal totals from other checks": (idle(3, 0), idle(2, 1), saw(), 3, True),
        "only the second has a mark": (idle(status=NO_MARK), idle(0, 0), saw(), 0, True),
        "only the first has a mark": (idle(0, 0), idle(status=NO_MARK), saw(4), 0, True),
        "neither has a mark": (idle(status=NO_MARK), idle(status=NO_MARK), saw(), None, False),
        "the second is forbidden": (idle(2), idle(status="forbidden"), saw(4), None, False),
        "only the first was overloaded": (overloaded(2), idle(2), saw(4), 3, False),
        "only the second was overloaded": (idle(2), overloaded(2), saw(4), 3, False),
        "both overloaded, below Check": (overloaded(2), overloaded(2), saw(2, 4), None, False),
        "both overloaded, nothing seen": (overloaded(2), overloaded(2), saw(), None, False),
        "both overloaded, equal to Check": (overloaded(2), overloaded(2), saw(1, 2), 3, False),
        "both overloaded, as Hand in": (overloaded(2), overloaded(2), saw(hand_in=2), 3, False),
        "both overloaded, a bit below": (overloaded(2.75), overloaded(2.75), saw(3), None, False),
        "both overloaded, hidden loss": (overloaded(2, 0), overloaded(2, 0), saw(2), None, False),
        "overloaded, then no mark": (overloaded(2), idle(status=NO_MARK), saw(4), None, True),
        "no mark, then overloaded": (idle(status=NO_MARK), overloaded(2), saw(4), None, True),
    },
)
def test_the_result_of_two_runs(first, second, seen, score, is_reviewed):
    result = choose_result(first, second, seen, had_pauses=False)
    assert result.score == score
    assert [reason.kind for reason in result.review] == [ReasonKind.GRADER] * is_reviewed
    assert first.result.review == second.result.review == []


@table(
    ("first", "second", "score", "note"),
    {
        "they help": (idle(2), idle(4), 5, "this mark is from a second run, with the student's"),
        "they help a little": (idle(0, 0), idle(0.5, 0), 0.5, "this mark is from a second run"),
        "they change nothing": (idle(2), idle(2), 3, ""),
        "they change nothing at 0": (idle(0, 0), idle(0, 0), 0, ""),
        "they do harm": (idle(3), idle(2), 4, "the result depends on timing: 4 in the first run"),
    },
)
def test_the_result_of_a_second_run_with_the_students_pauses(first, second, score, note):
    result = choose_result(first, second, saw(4), had_pauses=True)
    assert result.score == score
    assert [text[: len(note)] for text in result.notes] == [note] * bool(note)
    assert bool(result.review) == (second.result.score < first.result.score)


@pytest.mark.parametrize(
    ("second", "sign"),
    [(overloaded(2, sign="a cell failed"), "a cell failed"), (idle(status=NO_MARK), "a wait")],
)
def test_a_withheld_mark_names_the_load_and_the_least_that_the_work_earns(second, sign):
    result = choose_result(overloaded(1.5), second, saw(4), had_pauses=False)
    least = max(2.5, second.result.score or 0)
    assert result.status == NO_MARK
    assert result.reason.startswith(f"could not judge: {sign}")
    assert f"at least {least:g}; grade it again" in result.reason


def test_a_0_is_doubted_also_in_an_exercise_of_one_point():
    first = slowed(0, 0)
    first.result.max = 1
    assert plan_second_run(first, saw(), at_least=0, has_early_command=False) == AGAIN


def test_the_time_is_that_of_both_runs():
    result = choose_result(idle(2, seconds=1.1), idle(2, seconds=2.21), saw(), had_pauses=False)
    assert result.seconds == 3.31
