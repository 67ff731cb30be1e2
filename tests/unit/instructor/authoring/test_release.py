"""What `labkit exercise new` and `release` write and print (docs/writing-exercises.md)."""

import json
from pathlib import Path

import pytest

from labkit.grading.submissions.given_cells import notebook_seed
from labkit.records.course.notebook_file import read_notebook
from tests.lab.grading import tiny
from tests.unit.instructor.gradebook.test_grade_sheets import CANVAS, MOODLE
from tests.unit.instructor.gradebook.test_gradebook import rows

NOTEBOOK = f"{tiny.NAME}.ipynb"
RELEASE = Path("release", tiny.NAME)


def release(classroom, *options):
    return classroom.labkit("exercise", "release", classroom.exercise, *options)


def test_new_lists_its_files_and_the_next_step(classroom):
    assert classroom.labkit("exercise", "new", "21-ticket") == 0
    *files, advice = classroom.out.splitlines()
    assert set(map(Path, files)) == set(filter(Path.is_file, Path("21-ticket").rglob("*")))
    assert advice == "next: labkit exercise validate 21-ticket"


def test_only_the_templates_code_cells_have_outputs_as_nbformat_requires(classroom):
    classroom.labkit("exercise", "new", "21-ticket")
    cells = json.loads(Path("21-ticket/solution.ipynb").read_text())["cells"]
    kinds = {(cell["cell_type"], "outputs" in cell) for cell in cells}
    assert kinds == {("code", True), ("markdown", False)}


def test_a_release_says_what_students_get(classroom):
    (classroom.exercise / "Dockerfile").write_text("FROM busybox")
    (classroom.exercise / "exercise.toml").write_text('files = ["Dockerfile"]')
    assert release(classroom) == 0
    assert classroom.out.splitlines() == [
        f"{RELEASE}: 2 checks, 1 hidden removed",
        "students also get: Dockerfile",
    ]


def test_the_saved_state_of_widgets_is_not_released(classroom):
    document = tiny.notebook("", "")
    document["metadata"] = {"widgets": {"state": "the author's results"}, "title": "Sums"}
    (classroom.exercise / NOTEBOOK).write_text(json.dumps(document))
    release(classroom)
    assert read_notebook(RELEASE / NOTEBOOK).document["metadata"] == {"title": "Sums"}


@pytest.mark.parametrize(
    ("roster", "delivery"),
    [(MOODLE, "moodle-handouts.zip"), (CANVAS, "canvas-seeds.csv")],
    ids=["moodle", "canvas"],
)
def test_each_copy_and_its_original_have_the_students_seed(classroom, roster, delivery):
    Path("sheet.csv").write_text(roster.format("", "", ""))
    assert release(classroom, "--roster", "sheet.csv") == 0
    assert "grade with --seed each" in classroom.out
    assert f"{RELEASE / delivery}: " in classroom.out
    seeds = rows(RELEASE / "seeds.csv")
    assert len(seeds) == 3
    for row in seeds:
        copy = RELEASE / row["directory"] / tiny.NAME
        for folder in (copy, copy / ".handout" / tiny.NAME):
            assert notebook_seed(read_notebook(folder / NOTEBOOK)) == int(row["seed"])


def test_an_answer_that_was_left_in_an_extra_cell_is_not_released(classroom):
    document = tiny.notebook("", "")
    document["cells"].append(tiny.cell(tiny.WORDS))
    (classroom.exercise / NOTEBOOK).write_text(json.dumps(document))
    assert release(classroom) != 0
    assert "holds the answer to 'words'" in classroom.err
    assert not RELEASE.exists()


def test_an_exercise_without_a_visible_check_is_not_released(classroom):
    (classroom.exercise / "checks.py").write_text(
        tiny.CHECKS.replace("cell=", "hidden=True, cell=")
    )
    assert release(classroom) != 0
    assert "every check is hidden" in classroom.err


def test_a_directory_that_cannot_be_written_is_named(classroom):
    Path("file").touch()
    assert release(classroom, "--out", "file/release") != 0
    assert "release failed: file/release: Not a directory" in classroom.err
