"""What `%check` shows (docs/writing-exercises.md, docs/students.md), as text and as HTML."""

import pytest

from labkit.judging.checks import Check, CheckResult, Verdict
from labkit.judging.report import TERMINAL, Report, Unsaved
from tests.unit.gradebook.pages.pages import parse, text

CHECK = Check("web", bool, "the server runs", 2)
FAILED = CheckResult(CHECK, "failed", 0, (Verdict(False, "running", "exited"),))
BROKEN = CheckResult(CHECK, "broken", 0, problem="KeyError: 'Id'")


@pytest.fixture(params=["text", "html"])
def show(request):
    if request.param == "text":
        return lambda report: " ".join(repr(report).split())
    return lambda report: text(parse(f"<body>{report._repr_html_()}</body>"))


def test_a_failed_check_has_its_points_and_both_values(show):
    shown = show(Report("01-x", (FAILED,)))
    for part in ("the server runs (0 of 2)", "not met", "running", "exited"):
        assert part in shown


def test_a_bug_in_a_check_is_named_and_not_blamed_on_the_student(show):
    shown = show(Report("01-x", (BROKEN,)))
    assert "not your fault" in shown
    assert "KeyError: 'Id'" in shown


def test_hidden_checks_are_mentioned_with_their_worth(show):
    assert "worth another 1.5" in show(Report("01-x", (FAILED,), hidden_points=1.5))
    assert "Hidden" not in show(Report("01-x", (FAILED,)))


def test_the_text_leaves_out_a_command_to_look_with_if_there_is_none():
    assert "see with" not in repr(Report("01-x", (FAILED,)))


def test_check_does_not_guess_that_overwritten_code_mattered(show):
    work = Unsaved("this code is no longer in the notebook", "%docker run x")
    assert show(Report("01-x", (FAILED,), unsaved=(work,))) == show(Report("01-x", (FAILED,)))


def test_check_says_that_hand_in_offers_typed_commands(show):
    shown = show(Report("01-x", (FAILED,), unsaved=(Unsaved(TERMINAL, "%docker run x"),)))
    assert "Hand in offers to add your commands from the terminal" in shown


def test_only_broken_checks_are_undecided():
    report = Report("01-x", (FAILED, BROKEN))
    assert (report.passed, report.undecided) == (False, (BROKEN,))
    assert Report("01-x", (CheckResult(CHECK, "passed", 2),)).passed


def test_unsaved_work_is_a_pair_whose_objects_are_saved_too():
    work = Unsaved("in a terminal", "%docker rm web", ("web",))
    assert tuple(work) == ("in a terminal", "%docker rm web")
    assert Report("01-x", (), unsaved=(work,)).to_json()["unsaved"][0]["objects"] == ["web"]
