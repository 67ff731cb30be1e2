"""Honest and plausible wrong answers to each exercise get the marks that answers/NN.toml states.

An answer is the reference solution with some cells replaced (`cells`, by grade id; a list
gives several cells) or some text replaced (`replace`, pairs of old and new). `unmet` names the
checks that it fails. The exercises build-* have their planted mistakes in files of their own.
"""

import json
import tomllib
from pathlib import Path

import pytest
from nbformat.v4 import new_code_cell

from labkit.checks import load_checks
from labkit.coursefiles.notebook_file import read_notebook
from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images, unmet_needs
from labkit.judging.exercise import Exercise

from .conftest import ROOT
from .test_chapters_and_exercises import factory  # noqa: F401  # a fixture

ANSWERS = [
    pytest.param(path.stem, answer, id=f"{path.stem}-{answer['name']}")
    for path in sorted(Path(__file__).with_name("answers").glob("*.toml"))
    for answer in tomllib.loads(path.read_text())["answer"]
]


def exercise_directory(number: str) -> Path:
    return next((ROOT / "exercises").glob(f"{number}-*"))


def notebook_of(number: str, answer: dict) -> dict:
    document = json.loads((exercise_directory(number) / "solution.ipynb").read_text())
    cells, pairs = dict(answer.get("cells", {})), answer.get("replace", [])
    unused = {old for old, _ in pairs}
    originals, document["cells"] = document["cells"], []
    for cell in originals:
        marks = cell["metadata"].get("nbgrader", {})
        source = cells.pop(marks.get("grade_id"), "".join(cell["source"]))
        source, *more = source if isinstance(source, list) else [source]
        for old, new in pairs if marks.get("solution") else ():
            if old in source:
                source = source.replace(old, new)
                unused.discard(old)
        document["cells"].append({**cell, "source": source})
        document["cells"] += [new_code_cell(text) for text in more]
    assert not cells, "the solution has no such cells"
    assert not unused, "the solution has no such text"
    return document


@pytest.mark.parametrize(("number", "answer"), ANSWERS)
def test_an_answer_still_fits_its_reference_solution(number, answer):
    assert notebook_of(number, answer)["cells"]


@pytest.mark.parametrize(
    "path", sorted(ROOT.glob("exercises/[0-9]*/checks.py")), ids=lambda path: path.parent.name
)
def test_every_check_has_a_wrong_answer_that_fails_it(path):
    unmet = set()
    for number, answer in (case.values for case in ANSWERS):
        if path.parent.name.startswith(number):
            unmet.update(answer.get("unmet", ()))
    assert unmet == {check.name for check in load_checks(path.parent)}


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(1200)  # an unrepaired control plane uses up every wait of a replay
@pytest.mark.parametrize(("number", "answer"), ANSWERS)
def test_an_answer_gets_its_mark(number, answer, factory, tmp_path):  # noqa: F811
    exercise = Exercise.load(exercise_directory(number))
    if unmet := unmet_needs(exercise, factory) or prepare_images(exercise, factory, print):
        pytest.skip(", ".join(unmet))
    path = tmp_path / f"{exercise.name}.ipynb"
    path.write_text(json.dumps(notebook_of(number, answer)))
    result = Grader(exercise, factory, exercise.limits).run_notebook(read_notebook(path))
    losses = [loss for check in result.report["checks"] for loss in check["losses"]]
    causes = (losses, result.troubles, result.reason)
    assert result.score == pytest.approx(answer["score"], abs=0.01), causes
    unmet = [check["name"] for check in result.report["checks"] if check["losses"]]
    assert unmet == answer.get("unmet", []), losses
