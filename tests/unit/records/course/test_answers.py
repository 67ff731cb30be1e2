"""Where a student's answers are kept: the writer and the reader must mean the same file."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.grading.exercise_lookup import find_exercise
from labkit.records.course.answers import answers_file, answers_for, read_answers, record


@pytest.fixture
def no_exercise_selected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("LABKIT_ANSWERS", "LABKIT_EXERCISE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(tmp_path / "run"))
    folder = tmp_path / "exercises" / "07-volumes"
    folder.mkdir(parents=True)
    (folder / "checks.py").write_text("")
    return folder


def test_an_answer_given_in_an_exercises_folder_is_where_check_looks(
    no_exercise_selected: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(no_exercise_selected)
    record("exit-code", 137)
    assert read_answers(answers_file(find_exercise().name)) == {"exit-code": 137}


def test_answers_follow_an_exercise_that_was_copied_elsewhere(
    no_exercise_selected: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = tmp_path / "homework" / no_exercise_selected.name
    copy.mkdir(parents=True)
    monkeypatch.chdir(copy)
    record("total", 648)
    assert read_answers(answers_file(find_exercise().name)) == {"total": 648}


def test_answers_outside_an_exercise_go_to_a_shared_file(
    no_exercise_selected: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(no_exercise_selected.parent)
    record("predicted:01-chroot", "an error")
    assert answers_file().name == "notebook.json"
    assert answers_for("01-what-is-a-container") == {"predicted:01-chroot": "an error"}
