"""The cheat sheet has every command that its route teaches, and no task's answer."""

import re

import pytest

from labkit.lessons.copy.cheat_sheet import cheat_sheet
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document

SHORT = Navigation(load_course(course_files()), "short").numbers


@pytest.fixture(scope="module")
def sheet():
    return cheat_sheet(course_files(), SHORT)


@pytest.mark.parametrize(
    "command",
    [
        pytest.param("kubectl rollout undo", id="only in a gap"),
        pytest.param("kubectl create serviceaccount", id="only in a task"),
        pytest.param("kubectl cp", id="in a task, after an assignment"),
        pytest.param("docker tag", id="in a script"),
        pytest.param("docker rename", id="only in the text"),
        pytest.param("docker volume inspect", id="in a summary's list of subcommands"),
        pytest.param("docker compose --progress quiet down", id="after a global flag"),
    ],
)
def test_a_command_is_listed_wherever_it_is_taught(sheet, command):
    assert f"| `{command}" in sheet


def test_every_helm_command_that_a_cell_runs_is_listed(sheet):
    steps = [step for n in SHORT for step in read_lesson(n, chapter_document(n)).steps]
    commands = set(re.findall(r"%(helm \w+)", "\n".join(step.source for step in steps)))
    assert commands
    assert {command for command in commands if f"`{command}" not in sheet} == set()


def test_an_answer_is_no_example(sheet):
    assert "`kubectl rollout undo TYPE/NAME`" in sheet
    assert "create serviceaccount auditor" not in sheet


def test_another_routes_commands_are_left_out(sheet):
    assert "etcdctl" not in sheet
    assert "etcdctl snapshot save" in cheat_sheet(course_files())
