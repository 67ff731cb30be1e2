"""The grader gives each recorded answer its recorded mark."""

import json
from dataclasses import replace

import pytest

from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images, unmet_needs
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import read_notebook
from tests.course.test_chapters_and_exercises import factory  # noqa: F401  # a fixture
from tests.support.release_sample import drawn, release_if

from .recorded_answers import ANSWERS, RECORDS, checks_for, exercise_directory, notebook_of


def sample_of(number):
    """Return the names of a right answer, and of wrong ones that together fail every check."""
    answers = {answer["name"]: answer for answer in RECORDS[number]["answer"]}
    unmet = {name: set(answer.get("unmet", ())) for name, answer in answers.items()}
    right = [name for name in answers if not unmet[name]]
    # The lessons' tests have replayed the model answer of the incidents.
    sample = drawn([name for name in right if answers[name].get("only_levels")] or right, 1, number)
    order, left = drawn(answers, len(answers), number), set().union(*unmet.values())
    while left:
        sample.append(max(order, key=lambda name: len(unmet[name] & left)))
        left -= unmet[sample[-1]]
    return sample


SAMPLE = {f"{number}-{name}" for number in RECORDS for name in sample_of(number)}
CASES = [pytest.param(*p.values, id=p.id, marks=release_if(p.id in SAMPLE)) for p in ANSWERS]


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(1200)  # an unrepaired control plane uses up every wait of a replay
@pytest.mark.parametrize(("number", "answer"), CASES)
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
