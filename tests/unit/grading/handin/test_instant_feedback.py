"""What `%check` and `%hint` compute (docs/writing-exercises.md and docs/other-engines.md)."""

import os
import sys
from types import SimpleNamespace

import pytest

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client import kustomize
from labkit.client.selection import Selection
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.handin import instant
from labkit.grading.handin.last_check import remember_check
from labkit.lessons.checks.state.errors import Missing, NotGradableHere
from labkit.records.course.answers import record
from tests.lab.grading import tiny
from tests.support.fake_lab import FakeLab


@pytest.fixture
def shell(monkeypatch):
    kernel = SimpleNamespace(user_ns={"seed": 3})
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: kernel))
    return kernel


@pytest.fixture(autouse=True)
def folder(tmp_path, lab_paths, monkeypatch, shell):
    """Return the working directory, which is the tiny exercise's."""
    for name in [name for name in os.environ if name.startswith(("LABKIT_", "DOCKER_", "KUBE"))]:
        monkeypatch.delenv(name)
    for name in ("HOME", "LABKIT_HOME"):
        monkeypatch.setenv(name, str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.docker_socket.parent))
    directory = tiny.write_exercise(tmp_path / "exercises")
    monkeypatch.chdir(directory)
    return directory


def test_visible_checks_run_with_the_notebooks_seed_and_hidden_ones_are_counted():
    record("sum", 8)
    report = instant.check(selection=Selection.from_environment())
    assert (report.score, report.max_score, report.hidden_points) == (2, 4, 1)
    assert instant.check(seed=4, selection=Selection.from_environment()).score == 0


def test_what_is_unmet_is_not_judged_after_a_command_has_lacked_kustomize(monkeypatch):
    monkeypatch.setattr(kustomize, "find_kubectl", lambda: None)
    record("sum", 8)
    assert {
        result.outcome for result in instant.check(selection=Selection.from_environment()).results
    } == {"met", "unmet"}
    with pytest.raises(Unavailable):
        kustomize.require_kubectl(LabPaths.from_environment())
    report = instant.check(selection=Selection.from_environment())
    assert {result.outcome for result in report.results} == {"met", "not judged"}
    assert "labkit tools install kubectl" in repr(report)


SLOW_LEVELS = """
from pathlib import Path
from labkit.checks import check, expect

def passes_at_second_attempt(name):
    is_second = Path(name).exists()
    Path(name).unlink() if is_second else Path(name).touch()
    return expect(is_second, expected="a second attempt", found="the first")

@check(title="Level 1: one", wait_s=30)
def one(world):
    return passes_at_second_attempt("one")

@check(title="Level 2: two", wait_s=30)
def two(world):
    return passes_at_second_attempt("two")
"""


def test_check_waits_only_for_the_level_that_was_asked_and_says_so(folder):
    (folder / "checks.py").write_text(SLOW_LEVELS)
    report = instant.check(level=1, selection=Selection.from_environment())
    assert [result.state for result in report.results] == ["passed", "failed"]
    assert "did not wait for level 2" in repr(report)


def test_another_level_that_has_passed_keeps_its_time(folder):
    (folder / "checks.py").write_text(SLOW_LEVELS)
    remember_check(
        instant.check(level=2, selection=Selection.from_environment()), LabPaths.from_environment()
    )
    (folder / "one").unlink()
    assert instant.check(level=1, selection=Selection.from_environment()).passed


def test_the_ids_of_the_exercises_images_are_recorded(folder, lab_paths):
    (folder / "exercise.toml").write_text('images = ["busybox"]')
    engine = FakeLab()
    engine.on("GET", "/images/busybox/json", {"Id": "sha256:1"})
    with engine.serving(lab_paths.docker_socket):
        assert instant.check(selection=Selection.from_environment()).images == {
            "busybox": "sha256:1"
        }


def test_in_the_grader_a_check_asks_to_be_judged_and_shows_nothing(shell, monkeypatch):
    monkeypatch.setenv("LABKIT_GRADING", "1")
    monkeypatch.setenv("LABKIT_EXERCISE", "21-ticket")
    requests = []
    shell.request_check = lambda: requests.append("check")
    instant.check(stage=1, selection=Selection.from_environment())
    report = instant.check(selection=Selection.from_environment())
    assert (report.exercise, report.results, requests) == ("21-ticket", (), ["check"])
    assert instant.next_hint(selection=Selection.from_environment()) is None


def test_a_controller_is_a_function_of_the_notebook(shell):
    shell.user_ns["reconcile"] = print
    assert (
        instant.local_world(tiny.NAME, selection=Selection.from_environment()).controller(
            "reconcile"
        )
        is print
    )
    with pytest.raises(Missing):
        instant.local_world(tiny.NAME, selection=Selection.from_environment()).controller("seed")


@pytest.mark.parametrize("name", [None, "7", "07", tiny.NAME, f"../{tiny.NAME}"])
def test_an_exercise_is_found_by_directory_number_name_or_path(folder, name):
    assert find_exercise(name) == folder


def test_the_courses_exercises_are_found_from_a_learners_copy(tmp_path, monkeypatch):
    copy = tmp_path / "copy/07-volumes"
    assert (find_exercise(None, copy) / "checks.py").is_file()
    monkeypatch.setenv("LABKIT_EXERCISE", "07-volumes")
    assert find_exercise().name == "07-volumes"


def test_an_unknown_exercise_is_refused_with_the_known_ones(tmp_path):
    with pytest.raises(InvalidParameter) as raised:
        find_exercise("99")
    assert tiny.NAME in raised.value.hint
    with pytest.raises(InvalidParameter, match="not in an exercise directory"):
        find_exercise(None, tmp_path)


def test_hints_come_one_at_a_time_for_the_first_failing_check():
    texts = [instant.next_hint(selection=Selection.from_environment()).text for _ in range(3)]
    assert texts == ["add", "2 + 3 + seed", "2 + 3 + seed"]
    record("sum", 8)
    assert instant.next_hint(selection=Selection.from_environment()) is None
    assert (
        instant.next_hint(check="SUM", selection=Selection.from_environment()).check
        == "the sum is right"
    )
    assert instant.next_hint(check="secret", selection=Selection.from_environment()) is None


def test_another_cluster_is_named_and_a_check_of_the_labs_nodes_is_not_gradable(
    tmp_path, monkeypatch
):
    pod = {"metadata": {"name": "web", "namespace": "default"}}
    cluster = SimpleNamespace(
        is_lab=False,
        description="the cluster at school",
        refusal=lambda *_: InvalidParameter("another cluster is selected"),
        client=FakeLab({"/api/v1/pods": {"items": [pod]}}).kube_client(),
    )
    monkeypatch.setattr("labkit.lessons.checks.state.selected_api.other_cluster", lambda _: cluster)
    world = instant.local_world(tiny.NAME, selection=Selection.from_environment())
    with pytest.raises(NotGradableHere, match="another cluster"):
        world.pod_exec("web", ["id"])
    with pytest.raises(NotGradableHere, match="another cluster"):
        world.loads("deployment/web")
    assert world.target == "the cluster at school"


STAGES = """
from labkit.checks import check

@check(title="first", cell="stage-1", points=1, hint="one")
def first(world):
    return world.answer("first", False)

@check(title="tenth", cell="stage-10-code", points=2, hint="ten")
def tenth(world):
    return world.answer("tenth", False)
"""


def test_a_stage_is_checked_alone_and_is_no_mark(folder):
    (folder / "checks.py").write_text(STAGES)
    assert instant.next_hint(stage=10, selection=Selection.from_environment()).text == "ten"
    record("first", True)
    report = instant.check(stage=1, selection=Selection.from_environment())
    assert repr(report) == "Stage 1: 1 of 1\n  ✓ first (1 of 1)"
    assert set(report._repr_mimebundle_()) == {"text/html", "text/plain"}
    with pytest.raises(InvalidParameter, match="no stage 2") as raised:
        instant.check(stage=2, selection=Selection.from_environment())
    assert raised.value.hint == "its stages: 1, 10"


LEVELS = STAGES.replace('"first", cell="stage-1"', '"Level 1: first"').replace(
    '"tenth", cell="stage-10-code"', '"Level 10 (optional): tenth"'
)


def test_a_levels_hint_is_not_that_of_an_earlier_unsolved_level(folder):
    (folder / "checks.py").write_text(LEVELS)
    assert instant.levels_of() == [1, 10]
    assert instant.next_hint(level=10, selection=Selection.from_environment()).text == "ten"
    record("tenth", True)
    assert instant.next_hint(level=10, selection=Selection.from_environment()) is None
    report = instant.check(level=10, selection=Selection.from_environment())
    assert repr(report).startswith("Level 10: 2 of 2")
    assert report.to_json()["max"] == 3
