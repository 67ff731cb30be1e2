"""Which lab a lesson gets."""

import shutil
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.reset import reset_labs
from labkit.records.course.course_copy import MARK
from labkit.records.labs.labs import LessonLab, all_labs, lab_of


@pytest.fixture
def copy(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(LabPaths.from_environment().run.with_name("lessons")))
    directory = tmp_path / "course"
    directory.mkdir()
    (directory / MARK).write_text("{}")
    return directory


def test_a_renamed_copy_keeps_its_lab_and_a_duplicate_gets_another(copy):
    assert lab_of("chapter:05", copy, LabPaths.from_environment()).name == "chapter-05"
    renamed = copy.rename(copy.with_name("renamed"))
    assert lab_of("chapter:05", renamed, LabPaths.from_environment()).name == "chapter-05"
    duplicate = shutil.copytree(renamed, copy.with_name("duplicate"))
    assert lab_of("chapter:05", duplicate, LabPaths.from_environment()).name == "chapter-05.2"
    assert lab_of("chapter:05", renamed, LabPaths.from_environment()).name == "chapter-05"


def test_labs_do_not_nest(copy, monkeypatch):
    chapter = lab_of("chapter:05", copy, LabPaths.from_environment())
    for name, value in chapter.environment().items():
        monkeypatch.setenv(name, value)
    practice = lab_of("drill:dns", copy, LabPaths.from_environment())
    assert practice.paths.home == chapter.own.lessons / "practice"
    for lab in (practice, chapter):
        lab.mark_used()
        assert max(all_labs(LabPaths.from_environment()), key=LessonLab.used_at) == lab


def test_a_lab_that_an_open_notebook_starts_after_a_reset_is_still_the_lessons(copy):
    lab = lab_of("chapter:05", copy, LabPaths.from_environment())
    reset_labs(lab.paths)
    assert not lab.own.home.exists()
    lab.paths.prepare()
    assert [other.paths for other in all_labs(LabPaths.from_environment())] == [lab.paths]
    assert lab_of("chapter:05", copy, LabPaths.from_environment()) == lab


def test_sockets_fit_wherever_the_learners_do():
    own = LabPaths(Path("/home"), Path("/" + "r" * 55))
    assert len(str(own.lesson("chapter-05").run)) <= len(str(own.run))
