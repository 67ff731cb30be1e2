"""The self-check runs the exercise's own notebooks before anything is graded (docs/grading.md)."""

import json
from dataclasses import replace

import pytest

from labkit.base.errors import SystemFailure
from labkit.grading import self_check
from labkit.grading.self_check import format_duration, run_self_check
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import tiny_grader


@pytest.fixture
def grader(tmp_path):
    return tiny_grader(tmp_path)


def check(grader, say=lambda _: None):
    return run_self_check(grader, jobs=2, count=30, say=say)


def test_a_sound_exercise_passes_and_the_findings_are_listed(grader, monkeypatch):
    monkeypatch.setattr(self_check, "prepare_images", lambda *_: [])
    grader.exercise = replace(grader.exercise, images=("busybox",), needs=("memory", "user-ids"))
    grader.factory.docker.routes["/images/busybox/json"] = {"Id": "sha256:1"}
    progress = []
    findings = check(grader, progress.append)
    assert (findings.problems, findings.images) == ([], {"busybox": "sha256:1"})
    sandbox, *lines, estimate = findings.lines
    assert sandbox.endswith("subordinate ids; limits: memory, pids")
    assert lines == ["images: busybox", "reference solution: 5 of 5", "untouched exercise: 0 of 5"]
    assert "30 submissions, 2 at a time" in estimate
    assert progress == ["running the reference solution", "running the untouched exercise"]


@pytest.mark.parametrize(
    ("need", "advice"),
    [
        ("cpu", "cannot enforce cpu"),
        ("user-ids", "labkit setup"),
        ("upstream-kubernetes", "labkit tools install kubernetes"),
    ],
)
def test_an_unmet_need_is_explained_and_nothing_runs(grader, monkeypatch, need, advice):
    monkeypatch.setattr("labkit.grading.needs.installed_programs", dict)
    grader.exercise, grader.factory.has_user_ids = replace(grader.exercise, needs=(need,)), False
    findings = check(grader)
    assert (findings.unmet, grader.factory.opened) == ((need,), [])
    assert advice in findings.problems[0]


def test_a_failing_solution_is_shown_with_its_failed_cells_and_lost_verdicts(grader):
    solution = tiny.notebook(tiny.SUM, "record('words', ['cat']); outcome.exit_code = 1")
    grader.exercise.solution_path.write_text(json.dumps(solution))
    summary, cell, verdict = check(grader).problems
    assert "reaches only 4 of 5" in summary
    assert cell.strip() == "cell 5: a command failed with exit code 1"
    assert verdict.strip().startswith("both words are there: expected dog, found")


def test_an_exercise_needs_a_solution_and_must_give_no_points_untouched(grader):
    grader.exercise.solution_path.unlink()
    grader.exercise.notebook_path.write_text(json.dumps(tiny.notebook("", tiny.WORDS)))
    no_solution, free_points = check(grader).problems
    assert "has no solution.ipynb" in no_solution
    assert free_points.endswith("already gets 2 of 5: both words are there")


@pytest.mark.parametrize("working_labs", [0, 1])
def test_a_lab_that_cannot_be_created_stops_the_run(grader, working_labs):
    labs, create = grader.factory, grader.factory.open

    def fail_once(*args, **options):
        lab = create(*args, **options)
        if len(labs.opened) == working_labs + 1:
            raise OSError("No space left on device")
        return lab

    labs.open = fail_once
    with pytest.raises(SystemFailure, match="No space left"):
        check(grader)


@pytest.mark.parametrize(("seconds", "text"), [(40, "40 s"), (720, "12 min"), (5400, "1.5 h")])
def test_the_estimate_is_rounded(seconds, text):
    assert format_duration(seconds) == text
