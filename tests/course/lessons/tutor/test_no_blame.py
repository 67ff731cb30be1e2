"""A failure outside the learner's answer is not their mistake, and the scaffolding is no trap."""

import socket
from contextlib import closing

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_panel import IN_SIGHT, PANEL_CELL
from tests.course.instructor.authoring.test_own_lab import CELLS, TAGS, Tab, tab  # noqa: F401 - a fixture
from tests.support.seed import COPY_SEED, with_copy_seed

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]


def open_chapter(folder, number):
    [path] = copy_course(folder).folder.glob(f"notebooks/{number}-*.ipynb")
    lesson = load_lesson(number)
    return closing(Tab(path)), lesson.parts, {s.name or s.title: s for s in lesson.steps}


@pytest.mark.usefixtures("lab")
def test_an_earlier_part_borrows_its_port_and_returns_it(tmp_path):
    opened, parts, steps = open_chapter(tmp_path, "09")
    with opened as notebook:

        def solve(name):
            return notebook.run(steps[name].id, typed=steps[name].gap.text)

        notebook.run(parts[0].id)
        notebook.add("%docker build -q -t shop:1 shop")
        with socket.socket() as other:
            other.bind(("", int(notebook.add("print(port)"))))
            output = notebook.jump_to(steps["shared network"].id, typed="--net app")
            assert "Not judged: another program on this machine holds port" in output
        solve("shared network")
        notebook.jump_to(steps["replace by hand"].id)
        assert "Part 1 of 5 is finished" in solve("task 09.1")
        notebook.run(parts[1].id)
        assert "Not yet" in notebook.run(steps["task 09.2a"].id, typed="servces: {}")
        assert f"not solved yet: {steps['task 09.2a'].title}" in notebook.run(steps["first up"].id)
        solve("task 09.2a")
        assert "Visits" in notebook.run(steps["first up"].id)
        assert "Correct." in solve("task 09.1")
        output = notebook.run(steps["shared network"].id, typed="--network bridge")
        assert "Hint: `web` must join the same network" in output
        assert "Correct." in solve("shared network")
        output = notebook.jump_to(steps["task 09.2b"].id, typed=steps["task 09.2b"].gap.text)
        assert "counter-web-1 runs again" in output
        assert "Visits" in notebook.add("%lab until Visits -- curl -s localhost:{port}/visits")


def test_check_gives_no_credit_for_a_part_that_was_skipped(request, monkeypatch):
    monkeypatch.setitem(TAGS, "task", ["keep"])
    notebook = request.getfixturevalue("tab")
    notebook.run("p2")
    screen = {IN_SIGHT: {"selected": "task", "visible": ["task"]}}
    shown = notebook.kernel.run("%check", PANEL_CELL, metadata=screen)
    assert "Not judged: labkit did this step itself" in shown.text
    assert "is finished" not in shown.text
    notebook.add("%lab again")
    assert "Not yet" in notebook.kernel.run("%check", PANEL_CELL, metadata=screen).text


def test_a_missing_image_is_not_a_mistake(request, monkeypatch):
    monkeypatch.setenv("LABKIT_OFFLINE", "1")
    monkeypatch.setitem(CELLS, "p1", f"#| pulls: mongo:8\n{CELLS['p1']}")
    notebook = request.getfixturevalue("tab")
    notebook.run("p1")
    output = notebook.jump_to("task", typed="%docker run -d mongo:8")
    assert "Not judged: the lab could not get the image `mongo:8`" in output
    assert "Not yet" in notebook.run("task", typed="%docker network create frnt")


@pytest.mark.usefixtures("lab")
def test_a_missing_package_is_not_a_mistake(tmp_path):
    opened, parts, steps = open_chapter(tmp_path, "25")
    step = steps["first dockerfile"]
    with opened as notebook:
        notebook.run(parts[0].id)
        notebook.add("%lab down\n%env LABKIT_OFFLINE=1")
        output = notebook.run(step.id, typed="FROM node:26-slim\nCOPY . .\nRUN npm ci")
        assert "Not judged: a download failed" in output
        output = notebook.run(step.id, typed="FROM node:26-slim\nRUN npm ci")
        assert "Not yet" in output


@pytest.mark.usefixtures("lab")
def test_an_exercises_placeholder_seed_and_missing_image_are_no_mistakes(tmp_path):
    [path] = copy_course(with_copy_seed(tmp_path)).folder.glob("exercises/02-*/*.ipynb")
    with closing(Tab(path)) as notebook:
        notebook.add("# YOUR CODE HERE\n\n%%writefile a.yaml\n# mine\na: b")
        assert notebook.add("print(seed)").strip() == str(COPY_SEED)
        notebook.add("get_ipython()._labkit_notebook.exercise_setup.missing_images = ['a:1']")
        output = notebook.add("%check")
        assert "not your fault: the lab could not get `a:1`" in output
        assert "✗" not in output
    assert (path.parent / "a.yaml").read_text() == "# mine\na: b\n"


@pytest.mark.usefixtures("lab")
def test_a_quorum_that_was_never_lost_is_not_restored(tmp_path):
    opened, parts, steps = open_chapter(tmp_path, "11")
    with opened as notebook:
        task = steps["task 11.4"]
        for _ in range(2):  # the crashes of an earlier pass through the part do not count
            notebook.run(parts[3].id)
            notebook.add("%lab again")
            notebook.run(steps["three managers"].id)
            notebook.run(steps["leader crash"].id)
            output = notebook.jump_to(task.id, typed="%lab raft")
            assert "Not yet" in output
            assert "First run the cell above" in output
            notebook.add(f"%lab again --up-to {task.id}")
            assert "Correct." in notebook.run(task.id, typed=task.gap.text)
