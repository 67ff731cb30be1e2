"""The three outcomes, waiting, evidence, and the list that shows them."""

from itertools import count

import pytest

from labkit.checks import (
    CannotJudge,
    Check,
    Missing,
    evaluate,
    evaluate_all,
    eventually,
    expect,
    expect_all,
    record_command,
)
from labkit.lessons.checks.report import run_all
from labkit.lessons.checks.state.commands import note_read


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr("labkit.lessons.checks.state.waiting._POLL_S", 0)


def reaches(minimum, wait_s=0, **options):
    def function(counter):
        number = next(counter)
        record_command("count", 1, f"<b>{number}\x1b[2J")
        return expect(number >= minimum, expected=minimum, found=number, **options)

    return Check("reaches", function, f"`n` reaches {minimum}", wait_s=wait_s)


def raising(error):
    def function(_world):
        yield expect(True, expected="", found="", hint="unrelated")
        raise error

    return Check("raises", function, "it raises")


def outcomes(checklist):
    return [result.outcome for result in checklist.results]


def test_a_check_is_repeated_until_met_and_keeps_the_last_evidence():
    result = evaluate(reaches(3, wait_s=60), count())
    assert result.outcome == "met"
    assert [command.output[3] for command in result.commands] == ["3"]


def test_a_final_failure_is_not_waited_for():
    assert evaluate(reaches(3, wait_s=60, final=True), count()).losses[0].found == "0"


def test_eventually_waits_for_a_missing_object_too():
    counter = count()

    def appears():
        record_command("look", 0, "")
        if next(counter) < 3:
            raise Missing("a pod")
        return expect(True, expected="", found="")

    definition = Check("appears", lambda wait_s: eventually(appears, wait_s), "it appears")
    assert evaluate(definition, 0).losses[0].expected == "a pod"
    result = evaluate(definition, 60)
    assert (result.outcome, len(result.commands)) == ("met", 1)


@pytest.mark.parametrize(
    ("error", "outcome"),
    [(Missing("a pod"), "unmet"), (NameError("x"), "not judged"), (CannotJudge("x"), "not judged")],
)
def test_only_a_missing_object_is_the_learners_fault(error, outcome):
    checklist = evaluate_all([reaches(0), raising(error)], count())
    assert checklist.outcome == outcome
    assert ("not your fault" in checklist.text) == (outcome == "not judged")
    assert "unrelated" not in checklist.text


def test_nothing_to_examine_is_never_met():
    assert not expect_all([], bool, expected="all").passed
    assert evaluate_all([], None).outcome != "met"
    assert expect_all([1, 2], bool, expected="all").passed
    assert (
        expect_all(range(9), lambda n: n < 2, expected="all").found == "2; 3; 4; 5; 6; and 2 more"
    )


def test_after_an_unmet_requirement_nothing_is_waited_for():
    checks = [reaches(9), reaches(9, wait_s=60), reaches(0)]
    assert outcomes(evaluate_all(checks, count())) == ["unmet", "not checked", "met"]
    counter = count()
    assert outcomes(evaluate_all(checks, counter, stop=True))[1:] == ["not checked"] * 2
    assert next(counter) == 1


def test_an_unmet_requirement_shows_its_evidence_as_text():
    checklist = evaluate_all([reaches(0, hint="No."), reaches(5, hint="Count on.")], count())
    assert [line.strip() for line in checklist.text.splitlines()] == [
        "✓ `n` reaches 0",
        "✗ `n` reaches 5: not met",
        "expected: 5",
        "observed: 1",
        "$ count",
        "<b>1\\x1b[2J",
        "(exit status 1)",
        "Hint: Count on.",
    ]
    assert "&lt;b&gt;1" in checklist.html
    assert "<code>n</code>" in checklist.html


def test_an_exercises_report_has_the_evidence_and_no_zero_for_what_was_not_judged():
    report = run_all("week", [reaches(5, hint="Count on."), raising(KeyError("x"))], count())
    for text in (repr(report), report._repr_html_()):
        assert "$ count" in text
        assert "Count on." in text
        assert "(? of 1)" in text
        assert "could not be judged" in text
        assert "for review" in text
    assert "<b>0" not in report._repr_html_()


def test_a_check_depends_on_what_the_checks_within_it_have_read():
    def inner(_world):
        note_read("links on east")
        return True

    def outer(world):
        return evaluate(Check("inner", inner, "inner"), world).outcome == "met"

    assert set(evaluate(Check("outer", outer, "outer"), None).reads) == {"links on east"}
