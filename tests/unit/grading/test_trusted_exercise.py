"""papermill's engine takes an exercise's checks from the instructor, whatever a student sends."""

from contextlib import ExitStack, suppress

import pytest

from labkit.base.errors import LabkitError
from labkit.grading.trusted_exercise import trusted_exercise
from labkit.records.course.course_copy import MARK
from labkit.records.course.notebook_file import read_notebook
from tests.lab.grading import tiny


def write_course(root):
    exercise = tiny.write_exercise(root / "exercises")
    (root / "course.toml").write_text('title = "A course"')
    return exercise


def choose(directory, course):
    """Return the directory of the checks for a solved notebook that is in `directory`."""
    notebook = read_notebook(course / "exercises" / tiny.NAME / "solution.ipynb")
    with ExitStack() as stack:
        exercise = trusted_exercise(notebook, [directory], stack)
        return exercise and exercise.folder


@pytest.fixture
def course(tmp_path, monkeypatch):
    """Return the instructor's course. Beside it, Ada has sent checks in every place."""
    for name in ("LABKIT_EXERCISE", "LABKIT_COURSE"):
        monkeypatch.delenv(name, raising=False)
    ada = tmp_path / "ada"
    planted = [write_course(ada), tiny.write_exercise(ada), write_course(ada / "copy/other")]
    (ada / "copy" / MARK).write_text("{}")
    (ada / "copy/.course").symlink_to("other")
    for exercise in planted:
        (exercise / "checks.py").write_text("raise SystemExit('the checks of a student ran')")
    return write_course(tmp_path / "course").parents[1]


@pytest.mark.parametrize("requested", ["", tiny.NAME])
@pytest.mark.parametrize("cwd", ["", "ada", f"ada/{tiny.NAME}", "ada/exercises", "ada/copy"])
def test_a_students_checks_are_never_loaded(course, tmp_path, monkeypatch, cwd, requested):
    monkeypatch.chdir(tmp_path / cwd)
    monkeypatch.setenv("LABKIT_EXERCISE", requested)
    directory = tmp_path / (cwd or "ada") / tiny.NAME
    with suppress(LabkitError):
        assert choose(directory, course) is None
    monkeypatch.setenv("LABKIT_COURSE", str(course))
    assert choose(directory, course).is_relative_to(course)


@pytest.mark.parametrize("requested", ["", "07", tiny.NAME, f"exercises/{tiny.NAME}"])
def test_the_course_in_which_the_instructor_works_has_the_checks(
    course, tmp_path, monkeypatch, requested
):
    monkeypatch.chdir(course)
    monkeypatch.setenv("LABKIT_EXERCISE", requested)
    assert choose(tmp_path / "ada" / tiny.NAME, course) == course / "exercises" / tiny.NAME


def test_a_course_that_holds_the_submissions_must_be_named(course, monkeypatch):
    monkeypatch.chdir(course)
    monkeypatch.setenv("LABKIT_EXERCISE", tiny.NAME)
    with pytest.raises(LabkitError) as raised:
        choose(course / "submissions/bo", course)
    assert "LABKIT_COURSE" in raised.value.hint
    monkeypatch.setenv("LABKIT_EXERCISE", f"exercises/{tiny.NAME}")
    assert choose(course / "submissions/bo", course) == course / "exercises" / tiny.NAME
