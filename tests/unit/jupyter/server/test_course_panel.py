"""What the server tells the course panel."""

import pytest

from labkit.instructor.authoring.course.scaffold import take_over
from labkit.jupyter.server.course_handlers import find_course
from labkit.jupyter.server.course_outline import outline, revision
from labkit.jupyter.server.workloads import _container_row
from labkit.lessons.copy.start_page import start_page
from labkit.lessons.progress.projects import record_milestone
from labkit.lessons.progress.review import ReviewCard, record_result
from labkit.lessons.progress.store import (
    record_checks,
    record_last_part,
    record_mark,
    record_part,
    record_route,
    record_visit,
)
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files

pytestmark = pytest.mark.long


@pytest.fixture
def copy(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    folder = tmp_path / "labkit-course"
    folder.mkdir()
    (folder / ".labkit-course.json").write_text("{}")
    with answers_of_copy(folder):
        yield folder


def chapter(copy, number):
    return outline(copy)["sections"][0]["chapters"][number]


def test_only_a_hub_shows_a_course_that_is_not_open(copy, monkeypatch):
    root = copy.parent
    assert find_course(root, copy / "notebooks") == copy
    assert find_course(root, root) is None
    assert find_course(copy / "notebooks", copy / "notebooks") is None
    monkeypatch.setenv("JUPYTERHUB_USER", "learner")
    assert find_course(root, root) == copy


def test_continue_follows_the_last_visit_and_not_the_furthest_part(copy):
    record_part("09", chapter(copy, 9)["parts"][0]["cell"])
    record_last_part("02", 2)
    assert chapter(copy, 9)["parts"][0]["is_done"]
    assert chapter(copy, 2)["parts"][1]["is_next"]
    assert "**Continue here:** [02" in start_page(course_files())
    for notebook, cell_id in (("a", "1"), ("b", "2"), ("a", "3")):
        record_visit(notebook, cell_id)
    assert list(outline(copy)["places"].items()) == [("b", "2"), ("a", "3")]


def finish_chapter(copy, number):
    chapters = [entry for section in outline(copy)["sections"] for entry in section["chapters"]]
    [parts] = [entry["parts"] for entry in chapters if entry["number"] == number]
    for part in parts:
        if not part["is_optional"] and not part["is_skipped"]:
            record_part(number, part["cell"])
    record_last_part(number, 1)


def next_milestones(copy):
    return [step["number"] for step in outline(copy)["project"]["milestones"] if step["is_next"]]


@pytest.fixture
def short_route(copy):
    (copy / "notebooks").mkdir()
    (copy / "notebooks/project.md").touch()
    record_route("short")
    return copy


def test_a_finished_chapter_leads_to_its_milestones_and_then_on(short_route):
    record_last_part("16", 1)
    assert next_milestones(short_route) == []
    finish_chapter(short_route, "16")
    for number in (7, 8):
        assert next_milestones(short_route) == [number]
        assert f"(notebooks/milestone-{number:02}.md), milestone {number}: " in start_page(
            course_files()
        )
        record_milestone(number)
    assert next_milestones(short_route) == []
    assert "**Continue here:** [17" in start_page(course_files())


def test_a_milestone_that_was_passed_over_waits_for_the_end_of_the_route(short_route):
    finish_chapter(short_route, "00")
    record_last_part("02", 1)
    assert next_milestones(short_route) == []
    for number in load_course(course_files()).routes["short"].chapters:
        finish_chapter(short_route, number)
    assert next_milestones(short_route) == [1]


def test_the_short_route_passes_over_the_stack_unless_it_is_done(short_route):
    record_milestone(5)
    before = outline(short_route)["project"]
    assert before["next"] == 7
    record_milestone(6)
    after = outline(short_route)["project"]
    assert (after["done"], after["total"]) == (2, before["total"] + 1)


def test_a_mark_counts_only_from_the_exercises_directory(copy):
    before = revision(copy)
    record_mark(copy / "exercises/07-volumes", "07-volumes", "check", 7, 10)
    record_mark(copy, "07-volumes", "check", 0, 10)
    assert chapter(copy, 7)["exercise"]["check"] == {"score": 7, "max": 10, "is_outdated": False}
    assert revision(copy) != before


def test_the_latest_scores_of_the_stages_add_up(copy):
    for scores in ({"removed": 5, "a": 2}, {"b": 3}, {"a": 1}):
        record_checks(copy / "exercises/07-volumes", "07-volumes", scores, {"a": 2, "b": 8})
    assert chapter(copy, 7)["exercise"]["check"] == {"score": 4, "max": 10, "is_outdated": False}


def test_a_stage_that_the_machine_cannot_run_does_not_count(copy):
    for scores, mark in (
        ({"a": None, "b": None}, (0, 10)),
        ({"b": 8}, (8, 8)),
        ({"a": 0}, (8, 10)),
    ):
        record_checks(copy / "exercises/07-volumes", "07-volumes", scores, {"a": 2, "b": 8})
        assert tuple(chapter(copy, 7)["exercise"]["check"].values()) == (*mark, False)


def test_a_week_shows_its_dates(copy):
    (copy / ".course").mkdir()
    (copy / ".course/course.toml").write_text(
        'id = "c"\ntitle = "C"\n[[weeks]]\ntitle = "One"\nchapters = ["labkit:07-volumes"]\n'
        "date = 2020-01-06\ndue = 2020-01-13 12:00:00\n"
    )
    [week] = outline(copy)["sections"]
    assert (week["release"], week["due"]) == ("2020-01-06", "2020-01-13 12:00")
    assert week["is_past_due"]


@pytest.mark.usefixtures("copy")
def test_a_drill_that_needed_hints_counts_as_solved_and_returns():
    assert record_result(
        ReviewCard("drill:x", "volumes"), is_right=False, now=0, needed_hints=True
    ).due
    assert "| ●●○○○ | 1 of 1 right (1 with hints) |" in start_page(course_files())


@pytest.mark.parametrize("name", ["a b", "a;b", "{a}", "$(a)", "a\n"])
def test_a_name_that_would_need_quoting_is_in_no_command(name):
    details = {
        "Name": "/web",
        "Config": {"Image": "busybox", "Labels": {"com.docker.compose.project": name}},
        "State": {"Status": "exited", "ExitCode": 3},
    }
    row = _container_row(details, "default", "docker")
    assert (row.state, row.health) == ("exited (3)", "bad")
    assert row.commands == {
        "log": "docker logs --tail 100 web",
        "explain": "%explain container/web",
    }


def test_only_an_authors_course_inherits_lessons(copy, tmp_path):
    assert not chapter(copy, 7)["is_inherited"]
    folder = tmp_path / "cs340"
    folder.mkdir()
    (folder / "course.toml").write_text(
        'id = "c"\ntitle = "C"\n[[weeks]]\ndate = 2020-01-06\nchapters = ["labkit:07-volumes"]\n'
    )
    assert chapter(folder, 0)["is_inherited"]
    assert chapter(folder, 0)["exercise"]["is_inherited"]
    take_over(load_course(folder), "exercise", "07-volumes")
    assert chapter(folder, 0)["is_inherited"]
    assert not chapter(folder, 0)["exercise"]["is_inherited"]
