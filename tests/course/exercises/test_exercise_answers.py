"""The grader gives each recorded answer its recorded mark."""

import json
from dataclasses import replace

import pytest

from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images, unmet_needs
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import read_notebook
from tests.course.test_chapters_and_exercises import factory  # noqa: F401  # a fixture

from .recorded_answers import ANSWERS, checks_for, exercise_directory, notebook_of


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(1200)  # an unrepaired control plane uses up every wait of a replay
@pytest.mark.parametrize(("number", "answer"), ANSWERS)
def test_an_answer_gets_its_mark(number, answer, factory, tmp_path):  # noqa: F811
    exercise = Exercise.load(exercise_directory(number))
    exercise = replace(exercise, checks=checks_for(exercise.checks, answer))
    if unmet := unmet_needs(exercise, factory) or prepare_images(exercise, factory, print):
        pytest.skip(", ".join(unmet))
    path = tmp_path / f"{exercise.name}.ipynb"
    path.write_text(json.dumps(notebook_of(number, answer)))
    result = Grader(exercise, factory, exercise.limits).run_notebook(read_notebook(path))
    checks = result.report["checks"]
    losses = [loss for check in checks for loss in check["losses"]]
    measured = (result.score, [check["name"] for check in checks if check["losses"]])
    recorded = (pytest.approx(answer["score"], abs=0.01), answer.get("unmet", []))
    assert measured == recorded, (losses, result.troubles, result.reason)
