"""The solutions of earlier editions keep their marks."""

import json

import pytest

from labkit.grading.needs import unmet_needs
from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images
from labkit.grading.submissions.discovery import find_submissions
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.editions import Editions, read_handouts
from tests.course.conftest import ROOT, need_images
from tests.course.test_chapters_and_exercises import factory  # noqa: F401  # a fixture

EXERCISES = ROOT / "exercises"
SAMPLE = ("07-volumes", "0.7")
NAMES = [
    pytest.param(
        path.name, edition, marks=[] if (path.name, edition) == SAMPLE else [pytest.mark.slow]
    )
    for path in sorted(EXERCISES.iterdir())
    for edition in Editions(path).earlier
]


def released_solution(name, edition):
    """Return the cells of the edition's last handout, with its solution's answers."""
    if edition not in ("0.4", "0.6"):  # its archive has the last handout, which the list lacks
        folder = Editions(EXERCISES / name).folder(edition)
        return json.loads((folder / "solution.ipynb").read_text())["cells"]
    handout = [entry for entry in read_handouts(EXERCISES, name) if entry.edition == edition][-1]
    cells = [*handout.notebook.document["cells"], *handout.solution.document["cells"]]
    return list({cell["metadata"]["nbgrader"]["grade_id"]: cell for cell in cells}.values())


@pytest.mark.namespaces
@pytest.mark.timeout(1200)
@pytest.mark.parametrize(("name", "edition"), NAMES)
def test_a_released_solution_keeps_its_mark(name, edition, factory, private_lab, tmp_path):  # noqa: F811
    exercise = Exercise.load(EXERCISES / name)
    earlier = exercise.earlier_editions[edition]
    need_images(private_lab, earlier.folder)
    if unmet := unmet_needs(earlier, factory) or prepare_images(earlier, factory, print):
        pytest.skip(", ".join(unmet))
    (tmp_path / "ada.ipynb").write_text(json.dumps({"cells": released_solution(name, edition)}))
    (submission,) = find_submissions(tmp_path, exercise)
    result = Grader(exercise, factory, exercise.limits).grade(submission)
    assert (result.score, result.edition) == (exercise.max_score, edition), result
