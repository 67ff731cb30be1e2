"""The fixtures of the tests of `labkit grade` and `labkit exercise`."""

import pytest

from labkit.instructor.authoring.exercise import cli as authoring_cli
from labkit.instructor.gradebook import grade_class
from labkit.lessons.checks import exercise
from tests.unit.grading.classroom import Classroom


@pytest.fixture
def classroom(tmp_path, monkeypatch, capsys):
    """Provide an instructor's working directory with the tiny exercise, and no course beside it."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setattr(exercise, "course_files", lambda: tmp_path / "course")
    room = Classroom(capsys)
    for module in (grade_class, authoring_cli):
        monkeypatch.setattr(module, "open_grader", room.open_grader)
    return room
