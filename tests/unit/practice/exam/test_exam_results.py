"""What an exam and a drill record: only what was judged, and only in time. No lab runs."""

import re
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from labkit import cli
from labkit.base.errors import NotFound, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.checks import CannotJudge, Check, evaluate_all
from labkit.jupyter.server.exam_outline import exam_outline
from labkit.jupyter.server.lesson_files import describe_workspace
from labkit.jupyter.server.project_handlers import project_file
from labkit.lessons.progress.review import cards
from labkit.practice.drills import session
from labkit.practice.drills.assignment import judge_assignment
from labkit.practice.drills.catalog.kube_requirements import INGRESS
from labkit.practice.drills.drill import Drill
from labkit.practice.exam import cli as exam
from labkit.practice.project.results import project_key
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_directory import course_files
from labkit.records.course.course_panel import EXAM_NOTEBOOK

pytestmark = pytest.mark.long


@pytest.fixture
def lab(tmp_path, monkeypatch, capsys):
    """Return a lab in which every requirement has the result of `function`, at the time `now`."""

    def run(line):
        status = cli.main(line.split())
        return status, " ".join("".join(capsys.readouterr()).split())

    def open_runner(call, drill, _parent):
        checks = [Check("", lab.function, drill.fill(goal.title)) for goal in drill.requirements]
        runner = SimpleNamespace(check=lambda: evaluate_all(checks, None), observation="")
        runner.ensure_unused = runner.build = runner.run = lambda *_, **__: ""
        runner.drill, runner.missing_feature = drill, lambda needs: "memory" in needs
        runner.world = SimpleNamespace(require_user_ids=lambda: None)
        runner.paths = call.selection.paths
        return nullcontext(runner)

    lab = SimpleNamespace(now=1000, function=lambda _: True, run=run)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("started"))
    monkeypatch.setattr("labkit.practice.drills.cli.open_runner", open_runner)
    monkeypatch.setattr(exam, "open_runner", open_runner)
    monkeypatch.setattr(exam, "time", SimpleNamespace(time=lambda: lab.now))
    monkeypatch.setattr(exam, "_debrief", lambda *_: None)
    monkeypatch.setattr(session, "is_gone", lambda *_: False)
    monkeypatch.setattr(session, "restore_faults", lambda *_, **__: None)
    assert run("exam start --seed 5 --minutes 10")[0] == run("exam task 1")[0] == 0
    return lab


def lab_is_down(*_, **__):
    raise Unavailable("the lab is down")


@pytest.mark.parametrize("command", ["submit", "task 2", "finish"])
@pytest.mark.parametrize(("elapsed_s", "is_late"), [(599, False), (600, True)])
def test_work_counts_only_before_the_deadline(lab, command, elapsed_s, is_late):
    lab.now += elapsed_s
    assert ("time is up" in lab.run(f"exam {command}")[1]) == is_late
    lab.now += 3600
    assert ("Score: 0%" in lab.run("exam finish")[1]) == is_late


def test_the_status_and_the_panel_have_the_score_after_the_finish(lab):
    assert "Score" not in lab.run("exam status")[1]
    attempt = exam_outline()["attempt"]
    assert (attempt["open"], attempt["is_finished"], len(attempt["tasks"])) == (1, False, 16)
    score = re.search(r"Score: ([1-9]\d*%)", lab.run("exam finish")[1])
    assert lab.run("exam status")[1].endswith(score[0])
    assert lab.run("exam status")[1].count("earned") == 1
    assert exam_outline()["attempt"]["score"] == score[1]


def test_a_task_lists_its_goal_apart_from_the_general_requirements(lab):
    drill = exam.choose_tasks(5)[0]
    own, _, general = lab.run("exam task 1")[1].partition("Goal:")[2].partition("Do not break")
    assert drill.fill(drill.faults[0].breaks.title) in own
    assert own.count(" - ") == 1 + len(drill.faults[0].keeps)
    assert all(drill.fill(goal.title) in own + general for goal in drill.requirements)


def test_a_task_that_cannot_be_judged_is_left_out_of_the_score(lab):
    lab.function = lab_is_down
    status, output = lab.run("exam submit")
    assert status
    assert "not your fault: the lab is down" in output
    _, weight, count = exam.DOMAINS[exam.choose_tasks(5)[0].faults[0].domain]
    assert f"of the {100 - weight / count:.1f} points that could be" in lab.run("exam finish")[1]
    assert "Solved" not in lab.run("exam check 1")[1]
    assert not cards(course_files())


@pytest.mark.parametrize("order", [1, -1])
def test_a_success_counts_before_or_after_a_check_that_cannot_judge(lab, order):
    for function in [lab.function, lab_is_down][::order]:
        lab.function = function
        lab.run("exam submit")
    assert "judged" not in lab.run("exam finish")[1]
    assert [card.was_right for card in cards(course_files())] == [True]


def test_a_drill_that_cannot_be_judged_is_neither_solved_nor_missed(lab):
    lab.run("drill --kind volume-name")
    lab.function = lambda _: {}["misspelt"]
    status, output = lab.run("drill check")
    assert status
    assert "not your fault: KeyError" in output
    assert "Not yet" not in output
    assert not cards(course_files())


def test_a_random_drill_avoids_a_fault_that_the_lab_cannot_show(lab, monkeypatch):
    seeds = iter([2, 1])  # the first selects the memory limit
    monkeypatch.setattr(session, "seed_of", lambda _: next(seeds))
    assert "Drill 1 " in lab.run("drill containers --faults 1")[1]


def test_an_assigned_drill_in_a_broken_lab_gets_no_mark():
    with pytest.raises(CannotJudge, match="the lab is down"):
        judge_assignment(SimpleNamespace(seed=1, release="", find=lab_is_down), "volumes", 1)


def test_an_ingress_controller_without_its_image_is_not_the_learners_fault():
    status = {"image": "nginx", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    world = SimpleNamespace(objects=lambda *_: [{"status": {"containerStatuses": [status]}}])
    checklist = Drill(1, ("kube-add-ingress",)).evaluate(world, [INGRESS])
    assert "cannot pull nginx" in checklist.first_not_judged.problem


def test_the_editor_reaches_the_given_files_of_the_open_task(lab, tmp_path, monkeypatch):
    course, paths = tmp_path / "course", LabPaths.from_environment()
    course.mkdir()
    (course / MARK).write_text("{}")
    monkeypatch.chdir(course)
    tasks = exam.choose_tasks(5)
    number, task = next((n, t) for n, t in enumerate(tasks, 1) if "report.yaml" in t.scene.files)
    directory = paths.home / "drills" / task.values["directory"]
    directory.mkdir(parents=True)
    (directory / "report.yaml").touch()
    assert lab.run(f"exam task {number}")[0] == 0
    workspace = describe_workspace(paths, course, course / EXAM_NOTEBOOK, "own")
    assert list(workspace["files"]) == ["report.yaml"]
    folder = f"course/{workspace['task']['key']}"

    assert lab.run(f"exam task {number % len(tasks) + 1}")[0] == 0
    assert describe_workspace(paths, course, course / EXAM_NOTEBOOK, "own")["files"] == {}
    # Its editor may still be open.
    server = LabPaths.from_environment()
    assert project_file(tmp_path, f"{folder}/report.yaml", server) == (directory, "report.yaml")
    with pytest.raises(NotFound):
        project_file(tmp_path, f"course/{project_key(directory.parent)}/report.yaml", server)
