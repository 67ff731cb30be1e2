"""What `%check` shows (docs/writing-exercises.md, docs/students.md), as text and as HTML."""

import re
from dataclasses import replace

import pytest

from labkit.lessons.checks.checks import Check, CheckResult, Verdict
from labkit.lessons.checks.report import Report
from tests.unit.instructor.gradebook.pages.pages import parse, text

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


def test_only_broken_checks_are_undecided():
    report = Report("01-x", (FAILED, BROKEN))
    assert (report.passed, report.undecided) == (False, (BROKEN,))
    assert Report("01-x", (CheckResult(CHECK, "passed", 2),)).passed


def levels(level):
    """Return a report whose third level is solved below two that are not."""
    titles = ["Level 1: data", "Level 2: image", "Level 3: repair", "Level 3: evidence"]
    results = [replace(FAILED, check=replace(CHECK, title=title)) for title in titles[:2]]
    results += [CheckResult(replace(CHECK, title=title), "passed", 2) for title in titles[2:]]
    return Report("07-x", tuple(results), debriefs=("The cause.",), level=level)


def test_a_levels_result_and_its_debrief_come_before_the_other_levels(show):
    shown = show(levels(3))
    parts = ["Level 3: 4 of 4", "07-x: 4 of 8", "Level 3: repair", "The cause.", "Level 1: data"]
    positions = [shown.index(part) for part in parts]
    assert positions == sorted(positions)
    assert (levels(3).card.outcome, levels(3).score) == ("met", 4)


def test_a_solved_level_is_not_folded_away_below_unsolved_ones():
    html = re.sub(r"(?s)<details>.*?</details>", "", levels(None)._repr_html_())
    assert "Level 3: repair" in html


def test_a_remedy_is_a_button_with_its_command_as_the_fallback():
    loss = Verdict(False, "all orders", "one is lost", remedy=("Start <again>", '%lab x "y"'))
    report = Report("07-x", (CheckResult(CHECK, "failed", 0, (loss,)),))
    assert 'Start <again>: run `%lab x "y"`' in repr(report)
    html = report._repr_html_()
    assert 'data-command="%lab x &quot;y&quot;"' in html
    assert "Start &lt;again&gt;: run <code>" in html
