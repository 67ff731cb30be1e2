"""`papermill --engine labkit` replays an exercise in a real kernel, and gives the grader's mark."""

import json
import os
import subprocess
import sys
import tempfile

import pytest

from labkit.lessons.checks.report import MIME_TYPE

from . import tiny
from .test_rehearsal import CHECK

pytestmark = pytest.mark.usefixtures("factory")

CONTROLLER = """
@check(title="the notebook's function can be called")
def controller(world):
    return callable(world.controller("reconcile"))
"""


def papermill(tmp_path, cells, *args, checks="", relative=False):
    """Run a student's notebook from another directory; return the process and its notebook."""
    exercise = tiny.write_exercise(tmp_path)
    (exercise / "checks.py").write_text(tiny.CHECKS + checks)
    (exercise / "exercise.toml").write_text("lab = false")
    document = tiny.notebook(tiny.SUM, "")
    document["cells"][2]["source"] = "an edit of a given cell"
    document["cells"] += map(tiny.cell, cells)
    document["metadata"]["labkit"] = {"grade": {"score": 100}}
    document["metadata"]["kernelspec"] = {
        "name": "python3",
        "language": "python",
        "display_name": "",
    }
    (tmp_path / "ada").mkdir(exist_ok=True)
    (tmp_path / "ada/pets").write_text("cat dog")
    (tmp_path / "ada/mine.ipynb").write_text(json.dumps(document))
    command = [sys.executable, "-m", "papermill", "--engine=labkit", "ada/mine.ipynb", "out.ipynb"]
    with tempfile.TemporaryDirectory() as home:
        variables = {
            "LABKIT_HOME": home,
            "LABKIT_EXERCISE": f"./{tiny.NAME}" if relative else str(exercise),
        }
        process = subprocess.run(
            [*command, *args],
            cwd=tmp_path,
            env=os.environ | variables,
            capture_output=True,
            text=True,
        )
    return process, json.loads((tmp_path / "out.ipynb").read_text())


def test_an_untidy_notebook_gets_the_mark_of_its_best_check(tmp_path):
    cells = [
        "1 / 0",
        "record('words', open('pets').read().split()[:1])\nreconcile = print",
        "print(type(get_ipython()).__name__, seed)",
        CHECK,
        "record('sum', 0)",
    ]
    process, notebook = papermill(
        tmp_path, cells, "-p", "seed", "9", "--log-output", "--report-mode", checks=CONTROLLER
    )
    assert process.returncode == 0, process.stderr
    assert "ZMQInteractiveShell 9" in process.stderr
    code = [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]
    assert all(cell["metadata"]["jupyter"]["source_hidden"] for cell in code)
    grade = notebook["metadata"]["labkit"]["grade"]
    assert (grade["score"], grade["max"], grade["visible_score"]) == (5, 6, 4)
    assert [cell["cell"] for cell in grade["failed_cells"]] == [6]
    assert notebook["cells"][-2]["outputs"][0]["data"][MIME_TYPE]["score"] == 4


def test_a_relative_exercise_is_the_instructors_although_cwd_has_one_too(tmp_path):
    planted = tiny.write_exercise(tmp_path / "ada")
    (planted / "checks.py").write_text("raise SystemExit('the checks of a student ran')")
    process, notebook = papermill(tmp_path, [], "--cwd", "ada", relative=True)
    assert process.returncode == 0, process.stderr
    assert not any("jupyter" in cell["metadata"] for cell in notebook["cells"])
    assert notebook["metadata"]["labkit"]["grade"]["score"] == 3


def test_a_check_that_cannot_run_fails_the_run(tmp_path):
    broken = "\n@check(title='broken')\ndef broken(world):\n    return 1 / 0"
    process, notebook = papermill(tmp_path, [], checks=broken)
    assert process.returncode == 1
    assert "has no mark: some checks could not be decided" in process.stderr
    assert notebook["metadata"]["labkit"]["grade"]["score"] is None
