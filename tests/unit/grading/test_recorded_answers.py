"""No recorded answer has gone stale: it still fits its exercise, its checks and its incidents.

These tests need no lab. After mending an answer, measure its mark:
pytest tests/course/exercises/test_exercise_answers.py -k NN-
"""

import re
from functools import cache

import pytest

from labkit.checks import load_checks
from labkit.practice.drills.incident import drill_of
from tests.course.exercises.recorded_answers import (
    ANSWERS,
    RECORDS,
    SEED,
    checks_for,
    exercise_directory,
    notebook_of,
)
from tests.tools.incidents import EXERCISES, incidents_of

DRAWN_VALUE = re.compile(r"[a-z]*\d[\d.]+\d")
"""A name or a number that a seed draws, such as garage319, 19484 or 28.74."""

each_answer = pytest.mark.parametrize(("number", "answer"), ANSWERS)
each_exercise = pytest.mark.parametrize("number", [folder.name[:2] for folder in EXERCISES])


@cache
def checks_of(number):
    return load_checks(exercise_directory(number))


@cache
def drills_of(number):
    return [drill_of(name, SEED) for name in incidents_of(exercise_directory(number))]


@each_exercise
def test_the_answers_were_measured_with_todays_variants(number):
    assert RECORDS[number]["variants"] == [drill.names[0] for drill in drills_of(number)]


@each_exercise
def test_every_check_has_a_wrong_answer_that_fails_it(number):
    unmet = set()
    for answer in RECORDS[number]["answer"]:
        unmet.update(answer.get("unmet", ()))
    assert unmet == {check.name for check in checks_of(number)}


@each_answer
def test_an_answer_still_changes_its_reference_solution(number, answer):
    unchanged = {"only_levels": answer.get("only_levels", False)}
    assert notebook_of(number, answer) != notebook_of(number, unchanged)


@each_answer
def test_a_mark_lacks_only_points_of_the_unmet_checks(number, answer):
    checks = checks_for(checks_of(number), answer)
    unmet = [check for check in checks if check.name in answer.get("unmet", ())]
    lost = sum(check.points for check in checks) - answer["score"]
    assert (lost > 0) == bool(unmet)
    assert 0 <= lost <= sum(check.points for check in unmet)


@each_answer
def test_an_answer_names_only_what_its_incident_has(number, answer):
    """A repair of a container that no longer exists fails too, but for the wrong reason."""
    values = " ".join(value for drill in drills_of(number) for value in drill.values.values())
    for check in checks_of(number):
        is_guess = check.name.endswith("_evidence") and check.name in answer.get("unmet", ())
        if check.cell.startswith("incident") and not is_guess:
            source = str(answer.get("cells", {}).get(check.cell, ""))
            assert set(DRAWN_VALUE.findall(source)) <= set(DRAWN_VALUE.findall(values))
