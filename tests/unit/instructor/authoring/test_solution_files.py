"""What a solution writes beside itself is not released."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.grading.runner import open_grader
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.authoring.exercise.solution_files import (
    describe_unwatched,
    solution_leftovers,
)
from labkit.instructor.authoring.exercise.template import create_exercise
from labkit.instructor.authoring.exercise.validation import validate_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import notebook_cell, notebook_text

WRITEFILE = "%%writefile app/a.txt\nthe answer\n"


def exercise_with(tmp_path, sources, content, settings=""):
    folder = tmp_path / "30-files"
    create_exercise(folder)
    cells = [notebook_cell("code", f"c{n}", s, is_solution=True) for n, s in enumerate(sources)]
    (folder / "solution.ipynb").write_text(notebook_text(cells))
    (folder / "exercise.toml").write_text(settings)
    (folder / "app").mkdir()
    (folder / "app/a.txt").write_text(content)
    return Exercise.load(folder)


def test_a_file_that_an_answer_writes_is_refused(tmp_path):
    exercise = exercise_with(tmp_path, [WRITEFILE], "an earlier answer")
    with pytest.raises(InvalidParameter, match=r"app/a\.txt"):
        release_exercise(exercise, tmp_path / "out")


@pytest.mark.long
@pytest.mark.namespaces
def test_a_validation_learns_what_the_answers_write_however_they_do_it(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    sources = [
        "print('> app/a.txt', open('app/a.txt').read())",
        '!sed s/a/b/ app/a.txt > "app/redirected"',
        "import shutil\nshutil.copy2('app/a.txt', 'app/' + 'copied')",
        "%cd app",
        "%%writefile -a ./appended\nmore",
    ]
    exercise = exercise_with(tmp_path, sources, "only read")
    written = ["app/appended", "app/copied", "app/redirected"]
    for name in written:
        (exercise.folder / name).write_text("an earlier answer")
    assert "may have written app/a.txt" in describe_unwatched(exercise)
    with open_grader(exercise, Selection.from_environment()) as grader:
        assert any("would get app/copied" in f.text for f in validate_exercise(grader, print))
    assert (sorted(solution_leftovers(exercise)), describe_unwatched(exercise)) == (written, "")
    with pytest.raises(InvalidParameter, match="app/copied"):
        release_exercise(exercise, tmp_path / "out")


@pytest.mark.parametrize(("content", "is_refused"), [("a start", False), ("the answer\r\n", True)])
def test_an_editable_file_is_given_unless_it_holds_the_answer(tmp_path, content, is_refused):
    exercise = exercise_with(tmp_path, [WRITEFILE], content, 'editable = ["app"]')
    assert bool(solution_leftovers(exercise)) == is_refused
