"""Drills and exam tasks resume after kill -9, and after their cluster is deleted."""

from __future__ import annotations

import contextlib
import json
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.runner import Runner
from labkit.practice.exam.cli import DOMAINS, choose_tasks
from tests.lab.conftest import Lab

from .test_drills import assert_passes, in_lab, lab, labkit

__all__ = ["in_lab", "lab"]


@contextlib.contextmanager
def killed_afterwards(lab: Lab, cwd: Path, line: str, when: Callable[[], object]) -> Iterator[None]:
    """Run a command until `when` holds, freeze it for the block, and kill it."""
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    with subprocess.Popen(command, env=lab.env, cwd=cwd, stdout=subprocess.DEVNULL) as process:
        try:
            assert wait_until(lambda: bool(when()) or process.poll() is not None, 120, every_s=0.01)
            process.send_signal(signal.SIGSTOP)
            assert process.poll() is None, "it ended before it could be interrupted"
            yield
        finally:
            process.kill()


def stored(lab: Lab, command: str) -> object:
    return json.loads((lab.paths.home / "answers/practice.json").read_text())[command]


def test_a_killed_start_of_a_drill_resumes(lab: Lab, tmp_path: Path) -> None:
    drill = Drill(7, ("localhost-url",))
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        start = "drill --kind localhost-url --seed 7"
        with killed_afterwards(lab, tmp_path, start, lambda: runner.run("docker ps -aq")):
            assert "another command is building" in labkit(lab, tmp_path, "drill show").stderr
        shown = labkit(lab, tmp_path, "drill show")
        assert not shown.returncode, shown.stderr
        assert "did not finish" in shown.stdout
        assert runner.diagnose(drill.faults[0])
        runner.repair()
        assert_passes(runner)
        checked = labkit(lab, tmp_path, "drill check").stdout
        assert "Solved." in checked
        assert "did not finish" not in checked
        assert not labkit(lab, tmp_path, "drill stop").returncode
        assert not runner.run("docker ps -aq")


@pytest.mark.slow
def test_a_drill_that_the_lab_has_lost_is_rebuilt_without_replacing_edits(
    lab: Lab, tmp_path: Path
) -> None:
    assert not labkit(lab, tmp_path, "drill --kind localhost-url --seed 7").returncode
    with contextlib.closing(
        Runner(Drill(7, ("localhost-url",)), tmp_path, Selection.from_environment())
    ) as runner:
        runner.remove()
        files = runner.drill.given_files(broken=True)
        runner.write({**files, "web.env": "mine"})
        assert "would replace your changes" in labkit(lab, tmp_path, "drill check").stderr
        assert (runner.directory / "web.env").read_text() == "mine"
        runner.write(files)
        assert "built again" in labkit(lab, tmp_path, "drill show").stdout
        assert runner.diagnose(runner.drill.faults[0])
    assert not labkit(lab, tmp_path, "drill stop").returncode


@pytest.mark.slow
def test_a_swarm_drill_resumes_when_killed_after_swarm_init(lab: Lab, tmp_path: Path) -> None:
    def is_in_swarm() -> bool:
        return runner.run("docker info -f {{.Swarm.LocalNodeState}}").strip() != "inactive"

    with contextlib.closing(
        Runner(Drill(7, ("localhost-url",)), tmp_path, Selection.from_environment())
    ) as runner:
        with killed_afterwards(lab, tmp_path, "drill swarm --faults 1 --seed 7", is_in_swarm):
            pass
        shown = labkit(lab, tmp_path, "drill show")
        assert "Report:" in shown.stdout, shown.stderr
        assert not labkit(lab, tmp_path, "drill stop").returncode
        assert not is_in_swarm()


@pytest.mark.slow
def test_an_exam_survives_a_kill_and_a_deleted_cluster(lab: Lab, tmp_path: Path) -> None:
    drill = choose_tasks(3)[0]
    assert not labkit(lab, tmp_path, "exam start --seed 3").returncode
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        namespace = "kubectl get namespace <app> --ignore-not-found -o name"
        with killed_afterwards(lab, tmp_path, "exam task 1", lambda: runner.run(namespace)):
            pass
        opened = labkit(lab, tmp_path, "exam task 1")
        assert "Task 1 of 16" in opened.stdout, opened.stderr
        runner.repair()
        assert_passes(runner)
    assert "is recorded" in labkit(lab, tmp_path, "exam submit").stdout

    assert not labkit(lab, tmp_path, "kube delete").returncode
    assert "exam task 1 builds it again" in labkit(lab, tmp_path, "exam submit").stderr
    opened = labkit(lab, tmp_path, "exam task 1")
    assert "built again" in opened.stdout, opened.stderr
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        assert drill.faults[0].is_task or runner.diagnose(drill.faults[0])
        assert runner.run(namespace)
        assert not runner.drill.is_solved(runner.world)
    _, weight, count = DOMAINS[drill.faults[0].domain]
    assert f"Score: {weight / count:.0f}%" in labkit(lab, tmp_path, "exam finish").stdout
    assert not labkit(lab, tmp_path, "exam remove").returncode
    assert stored(lab, "exam") is None
