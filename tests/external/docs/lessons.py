"""What the reader of README does in notebooks. It needs only what `make lab` installs."""

import json
import re
import sys
import zipfile
from contextlib import closing
from pathlib import Path

from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.machine_test import ModelAnswers
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_notebook
from tests.external.docs.reader import CLONE, EXERCISE, blocks


def run(kernel, source, cell_id=None):
    shown = kernel.run(source, cell_id)
    assert not shown.errors, f"{source}\n{shown.text}"
    assert not re.search(r"(?m)^exit code \d", shown.text), f"{source}\n{shown.text}"
    return shown


def run_notebook(path):
    with closing(Kernel(path.parent)) as kernel:
        for cell in json.loads(path.read_text())["cells"]:
            if cell["cell_type"] == "code":
                shown = run(kernel, source_of(cell), cell["id"])
    return shown


def chapter(copy, number="00"):
    (notebook,) = copy.glob(f"notebooks/{number}-*.ipynb")
    walk = ModelAnswers(load_lesson(number), notebook)
    with closing(Kernel(notebook.parent)) as kernel:
        walk.give_all_answers(kernel)
    assert not walk.problems, "\n\n".join(walk.problems)
    assert walk.answers


def own_notebook(copy):
    (cell,) = blocks("ipython")
    with closing(Kernel(copy)) as kernel:
        assert "sidecar" in run(kernel, cell).text
        run(kernel, "%docker rm -f web sidecar")


def tour(copy):
    run_notebook(copy / "tour.ipynb")


def hand_in(copy, name=EXERCISE):
    """Type the model answers into the learner's notebook, and run it to its last cell, %handin."""
    path = copy / "exercises" / name / f"{name}.ipynb"
    solution = read_notebook(CLONE / "exercises" / name / "solution.ipynb")
    document = json.loads(path.read_text())
    for cell in document["cells"]:
        grading = cell["metadata"].get("nbgrader", {})
        if grading.get("solution"):
            cell["source"] = solution.by_grade_id(grading["grade_id"]).source
    path.write_text(json.dumps(document))
    shown = run_notebook(path)
    with zipfile.ZipFile(path.with_suffix(".zip")) as archive:
        receipt = json.loads(archive.read(f"{name}/labkit-receipt.json"))
    assert receipt["score"] == receipt["max"], shown.text


if __name__ == "__main__":
    lesson, directory, *arguments = sys.argv[1:]
    globals()[lesson](Path(directory), *arguments)
