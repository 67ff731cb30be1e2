"""The text of `%rehearse`, which compares a replay with what the student saw."""

import pytest

from labkit.grading.handin.comparison import describe_rehearsal
from labkit.grading.reports.student_view import student_view
from tests.unit.instructor.gradebook.test_gradebook import result

ADVICE = "look for steps that you ran in a terminal"


def report(score):
    losses = [{"expected": "running", "found": "exited"}] if score < 4 else []
    check = {"title": "web", "state": "partial", "score": score, "max": 4, "losses": losses}
    return {"score": score, "max": 4, "checks": [check]}


def describe(replayed=1, live=1, **changes):
    view = student_view(result(score=replayed, report=report(replayed), **changes), "")
    return describe_rehearsal(view, report(live))


def test_a_loss_in_both_labs_is_listed_with_the_cells_that_failed():
    lines = describe(
        troubles=[{"cell": 2, "error": "NameError", "source": "# Task\nx"}]
    ).splitlines()
    assert [" ".join(line.split()) for line in lines] == [
        "rehearsal of 03-walls: 1 of 4",
        "✘ web: 1 of 4",
        "expected running",
        "found exited",
        "The cell with `x` failed: NameError",
        "your lab: 1 of 4, the same in every check",
    ]


def test_only_a_replay_below_the_live_lab_gets_advice():
    assert ADVICE in describe(replayed=1, live=4)
    assert ADVICE not in describe(replayed=4, live=1)


@pytest.mark.parametrize(
    ("status", "message"),
    [
        ("blank", "save it, and rehearse again"),
        ("timeout", "timeout: the reason"),
        ("unreadable", "no mark\nunreadable: the reason"),
    ],
)
def test_a_notebook_that_did_not_run_to_its_end_is_told_why(status, message):
    assert message in describe(status=status, reason="the reason")
