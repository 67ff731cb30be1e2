"""An instructor's lessons 25 to 27 in a clone replace labkit's."""

import pytest

from labkit.grading.exercise_lookup import find_exercise
from labkit.records.course import course_config
from labkit.records.course.course_config import load_course
from labkit.records.course.course_location import course_exercises, named_exercise
from labkit.records.course.upgrade_clone import replacement_notices

SETTINGS = """
id = "labkit-course"
title = "labkit"
sections = [
    { title = "Docker", chapters = ["07-volumes"] },
    { title = "Everyday work", chapters = ["25-containerizing"] },
]
routes.short.chapters = ["07", "25"]
prerequisites.25 = ["07"]
topics.compose = ["25"]
"""


def add(root, *paths):
    for path in paths:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).touch()


@pytest.fixture
def clone(tmp_path, monkeypatch):
    (tmp_path / "course.toml").write_text(SETTINGS)
    for name in ("07-volumes", "25-containerizing"):
        add(tmp_path, f"notebooks/{name}.ipynb", f"exercises/{name}/checks.py")
    monkeypatch.setattr(course_config, "builtin_course", lambda: tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("name", ["25-ansible", "25-terraform"])
def test_a_chapter_replaces_labkits_with_its_exercise_and_its_relations(clone, name):
    add(clone, f"notebooks/{name}.ipynb")
    course = load_course(clone)
    assert course.chapters["25"].stem == name
    assert list(course.exercises) == ["07-volumes"]
    assert [section.title for section in course.sections] == ["Docker", "More chapters"]
    assert course.routes["short"].chapters == ("07", "25")
    assert course.prerequisites == course.topics == {}
    [notice] = replacement_notices(course.replaced)
    assert f"{name}.ipynb replaces labkit's chapter and exercise 25-containerizing" in notice


def test_a_chapter_that_the_clones_course_file_lists_keeps_its_place(clone):
    add(clone, "notebooks/25-terraform.ipynb")
    (clone / "course.toml").write_text(SETTINGS.replace('volumes"', 'volumes", "25-terraform"'))
    course = load_course(clone)
    [section] = course.sections
    assert [path.stem for path in section.chapters] == ["07-volumes", "25-terraform"]
    assert course.prerequisites == {"25": ["07"]}


def test_an_exercise_takes_the_number_and_labkits_is_still_graded_by_name(clone):
    add(clone, "exercises/25-terraform/checks.py")
    course = load_course(clone)
    assert course.chapters["25"].stem == "25-containerizing"
    assert list(course.exercises) == ["07-volumes", "25-terraform"]
    for requested, name in (("25", "25-terraform"), ("25-containerizing", "25-containerizing")):
        assert find_exercise(requested).name == name
        assert named_exercise(requested, course_exercises()).name == name


def test_a_stray_notebook_does_not_replace_a_chapter_whose_number_was_never_free(clone):
    add(clone, "notebooks/07-draft.ipynb")
    course = load_course(clone)
    assert course.chapters["07"].stem == "07-volumes"
    assert not course.replaced
