"""Checking requirements, with waiting, and the report on them."""

from itertools import count

from labkit.notebook.common.requirements import UNMET, Requirement, check_requirements


def at_least(minimum, wait_s=0):
    return Requirement(f"n >= {minimum}", "", lambda n: "" if n >= minimum else UNMET, wait_s)


def test_the_state_is_observed_again_until_a_requirement_holds():
    report = check_requirements([at_least(2, wait_s=60), at_least(1)], count().__next__)
    assert report.first_unmet is None
    assert report.text == "  ✓ n >= 2\n  ✓ n >= 1"


def test_nothing_is_waited_for_after_an_unmet_requirement():
    observations = count()
    requirements = [at_least(1), at_least(2, wait_s=60), at_least(0)]
    report = check_requirements(requirements, observations.__next__)
    assert next(observations) == 1
    assert report.first_unmet.title == "n >= 1"
    assert report.text == "  ✗ n >= 1: not met\n  · n >= 2\n      not checked yet\n  ✓ n >= 0"


def test_a_problem_stays_text_and_code_is_shown_as_code():
    requirement = Requirement("`web` answers", "", lambda _: "it said <b>\x1b[2J")
    report = check_requirements([requirement], dict)
    assert "<code>web</code> answers" in report.html
    assert "it said &lt;b&gt;" in report.html
    assert "\x1b" not in report.text
