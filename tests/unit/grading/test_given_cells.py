"""Given cells are graded as they were handed out, in every edition of an exercise."""

import json
import subprocess
from pathlib import Path

import pytest

from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.given_cells import notebook_seed, restore_given_cells
from labkit.instructor.authoring.exercise.editions import editions_text
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.similarity import is_same_code
from labkit.records.course.course_directory import course_files
from labkit.records.course.editions import EDITIONS_FILE
from labkit.records.course.notebook_file import Cell, Notebook, parse_notebook
from tests.support.releases import LAST_RELEASE, since

EDITIONS = json.loads((course_files() / "exercises" / EDITIONS_FILE).read_bytes())
SEED = Cell("code", "seed = 0  # a comment", "parameters", tags=("parameters",))
SCENE = Cell("code", "fault = True", "scene")
WORK = Cell("code", "repair()", "task", solution=True)
EDITED = Cell("code", "fault = False", "scene")


def restored(*cells):
    notebook, edits = restore_given_cells(Notebook(cells, {}), [Notebook((SEED, SCENE, WORK), {})])
    return notebook.cells, edits


@pytest.mark.parametrize(
    ("scene", "edit"),
    [((EDITED,), "edited"), ((Cell("raw", SCENE.source, "scene"),), "edited"), ((), "deleted")],
)
def test_a_changed_given_cell_is_restored_and_reported(scene, edit):
    assert restored(SEED, *scene, WORK) == (
        (SEED, SCENE, WORK),
        [f"the given cell 'scene' was {edit}, and is restored for grading"],
    )


@pytest.mark.parametrize(
    "cells",
    [
        (SEED, SCENE, EDITED, WORK),
        (SEED, Cell("code", "# my note\n\nfault = True ", "scene"), WORK),
        (Cell("code", "seed = 4711", "parameters", tags=("parameters",)), SCENE, WORK),
        tuple(Cell("code", cell.source) for cell in (SEED, SCENE, WORK)),
    ],
)
def test_copies_comments_seeds_and_lost_ids_are_no_edits(cells):
    assert restored(*cells) == (cells, [])


def test_a_restored_parameters_cell_keeps_the_seed():
    cells, edits = restored(Cell("code", "seed = 5\nx = 1", "parameters"), SCENE, WORK)
    assert (notebook_seed(Notebook(cells, {})), len(edits)) == (5, 1)


def test_a_given_cell_that_was_moved_above_a_task_is_reported():
    edition = Notebook((WORK, SCENE), {})
    assert "moved" in restore_given_cells(Notebook((SCENE, WORK), {}), [edition])[1][0]


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.long if name == "07-volumes" else pytest.mark.release)
        for name in EDITIONS
    ],
)
def test_work_on_an_earlier_edition_is_graded_unchanged(tmp_path, name):
    for edition in EDITIONS[name]:
        assert_is_graded_unchanged(tmp_path, name, edition)


@pytest.mark.parametrize(
    "name", sorted(p.parent.name for p in course_files().glob("exercises/*/checks.py"))
)
@pytest.mark.parametrize(
    "release",
    [
        pytest.param(
            commit, marks=pytest.mark.release if commit == LAST_RELEASE else pytest.mark.slow
        )
        for commit in since("0.2.0")
    ],
)
def test_work_on_the_last_release_is_graded_unchanged(tmp_path, name, release):
    """If this fails, add that release's notebook and solution to earlier-editions.json."""
    edition = {}
    for key, stem in (("notebook", name), ("solution", "solution")):
        command = ["git", "show", f"{release}:exercises/{name}/{stem}.ipynb"]
        shown = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, check=False)
        if shown.returncode:
            pytest.skip("needs the repository's history, and an exercise of that release")
        edition[key] = json.loads(shown.stdout)
    assert_is_graded_unchanged(tmp_path, name, edition)


def assert_is_graded_unchanged(tmp_path, name, edition):
    exercise = Exercise.load(course_files() / "exercises" / name)
    # The cell with an incident's worked variants is only in the solution.
    graded = [cell for cell in edition["solution"]["cells"] if "nbgrader" in cell["metadata"]]
    solution = {cell["metadata"]["nbgrader"]["grade_id"]: cell for cell in graded}
    blank = edition["notebook"]["cells"]
    copied = [solution.get(cell["metadata"]["nbgrader"]["grade_id"], cell) for cell in blank]
    edited = [*blank, {"cell_type": "code", "source": "mine = 1"}]
    for student, cells in (("ann", edited), ("ben", copied), ("cat", blank)):
        (tmp_path / f"{student}.ipynb").write_text(json.dumps({"cells": cells}))
    ann, ben, cat = find_submissions(tmp_path, exercise)
    assert (ann.doubts, ann.notebook) == ((), parse_notebook(ann.data))
    assert ben.doubts == ("ben.ipynb has the code of the exercise's own solution",)
    assert exercise.is_blank(cat.notebook)


def test_comments_and_names_do_not_disguise_a_solution():
    solution = ['total = sum(n for n in data)\nanswer("total", total)', "%docker run {total} a"]
    disguised = ["# mine\ns = sum(x for x in data)  # add", "answer('total',s)\n%docker run {s} a"]
    assert is_same_code(disguised, solution)
    assert not is_same_code([solution[0].replace("sum", "max"), solution[1]], solution)
    assert not is_same_code(solution[:1], solution)


def test_an_answer_that_became_markdown_runs_as_code_and_is_reported():
    answer = Cell("markdown", "my_repair()", "task", solution=True)
    cells, (edit,) = restored(SEED, SCENE, answer)
    assert (cells[2].kind, cells[2].source) == ("code", "my_repair()")
    assert "'task' is no longer a code cell" in edit


def test_recording_an_edition_changes_no_other_line_of_the_record():
    path = course_files() / "exercises" / EDITIONS_FILE
    assert editions_text(EDITIONS).splitlines() == path.read_text("utf-8").splitlines()
