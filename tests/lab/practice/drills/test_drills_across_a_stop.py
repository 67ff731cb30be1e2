"""A stop of the lab neither solves a drill nor undoes its repair. Drills share each stop."""

import shutil
from contextlib import ExitStack, closing

import pytest

from labkit.base.kubeapi.programs import find_program
from labkit.base.lab.paths import LabPaths
from labkit.client.kustomize import find_kubectl
from labkit.client.lesson_labs import use
from labkit.client.ownership import record
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.practice.drills.catalog import FAULTS, SHOPS
from labkit.practice.drills.cleanup import owner_of
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.runner import Runner
from labkit.records.labs.drill_records import record_path
from labkit.records.labs.labs import PRACTICE, lab_of
from tests.lab.client.test_lesson_labs import cut_power, own, run

from .test_drills import drill_with, eventually, passes_within

__all__ = ["own"]

pytestmark = [pytest.mark.namespaces, pytest.mark.id_range, pytest.mark.slow]
RELAPSING = [name for name, (_, fault) in FAULTS.items() if getattr(fault, "relapse", None)]


def batches():
    for scene in SHOPS:
        names = [name for name in FAULTS if FAULTS[name][0].name == scene.name]
        # Each Swarm drill creates the swarm, and the others must share Docker's address pools.
        size = 1 if scene.name == "swarm" else 6
        for start in range(0, len(names), size):
            yield pytest.param(names[start : start + size], id=f"{scene.name}-{start:02}")


@pytest.fixture
def practice(own, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_OFFLINE", "images")
    lab = lab_of(PRACTICE, tmp_path, LabPaths.from_environment())
    for name, value in lab.environment().items():
        monkeypatch.setenv(name, value)
    use(lab)
    return lab


def build(stack, names, parent):
    runners = {}
    for name in names:
        runner = stack.enter_context(
            closing(Runner(drill_with(name), parent, Selection.from_environment()))
        )
        _, fault = FAULTS[name]
        lacks_helm = fault.repair.startswith("helm ") and not find_program("helm")
        lacks_kustomize = name == "kube-kustomize" and not find_kubectl()
        if not (lacks_helm or lacks_kustomize or runner.missing_feature(fault.needs)):
            runner.ensure_unused()
            runner.build()
            runners[name] = runner
    return runners


def solved(runners):
    return [name for name, runner in runners.items() if runner.drill.is_solved(runner.world)]


def assert_are_broken(runners):
    assert solved(runners) == []
    assert [
        name for name, runner in runners.items() if not eventually(runner.remaining_faults)
    ] == []


def assert_are_solved(runners):
    for name, runner in runners.items():
        assert passes_within(runner, 90), f"{name}: {runner.check().text}"


@pytest.mark.timeout(900)
@pytest.mark.parametrize("names", list(batches()))
def test_a_fault_and_its_repair_outlast_a_stop(names, practice, tmp_path):
    with ExitStack() as stack:
        runners = build(stack, names, tmp_path)
        take_down(practice.paths)
        use(practice)
        assert_are_broken(runners)
        for runner in runners.values():
            runner.repair()
        assert_are_solved(runners)
        take_down(practice.paths)
        use(practice)
        assert_are_solved(runners)


def test_faults_in_processes_are_put_back_after_each_power_cut(practice, tmp_path, capsys):
    with ExitStack() as stack:
        runners = build(stack, RELAPSING, tmp_path)
        for _ in range(2):
            cut_power(practice.paths)
            use(practice)
            assert "".join(capsys.readouterr()).count("so it was put back") == 3
            assert_are_broken(runners)
        assert not runners["compose-stale-token"].has_edited_files()


@pytest.mark.parametrize("name", RELAPSING)
def test_a_fault_is_put_back_in_the_learners_own_lab(name, own, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_OFFLINE", "images")
    monkeypatch.setenv("LABKIT_ANSWERS", str(tmp_path / "answers.json"))
    monkeypatch.chdir(tmp_path)
    run(own, f"drill --kind {name} --seed 3")
    run(own, "down")
    if name == "compose-paused":  # as if an earlier release had built it
        record_path(own, Drill(3, (name,)).values["app"]).unlink()
    assert "put back" in run(own, "drill check", status=1)
    assert "Hint 1" in run(own, "drill hint")


def test_a_drill_without_a_record_of_its_objects_takes_its_swarm_along(practice, own, tmp_path):
    name = next(name for name, (scene, _) in FAULTS.items() if scene.name == "swarm")
    with ExitStack() as stack:
        [runner] = build(stack, [name], tmp_path).values()
        owner = owner_of(runner.drill)
        record.forget(
            owner, record.entries(owner, LabPaths.from_environment()), LabPaths.from_environment()
        )  # as if an earlier release had built it
        runner.remove()
    assert run(practice.paths, "docker info --format {{.Swarm.LocalNodeState}}") == "inactive\n"
    shutil.rmtree(own.home / "trash")  # without a record, its files count as edited
