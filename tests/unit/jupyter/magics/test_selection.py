"""Each line reads the learner's variables, and a switch of labs reaches their own programs."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any
from unittest.mock import patch

import pytest
from IPython.utils.capture import capture_output

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.jupyter.magics.session import KernelSession
from labkit.lessons.cells.kernel_selection import acting_for, return_to, selecting
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of


@pytest.fixture(autouse=True)
def environment(shell: Any) -> Iterator[None]:
    with patch.dict(os.environ):
        yield


def run(shell: Any, cell: str) -> str:
    with capture_output() as captured:
        shell.run_cell(cell).raise_error()
    return str(captured.stdout)


def test_a_line_gets_the_engine_that_an_earlier_line_of_its_cell_has_set(
    shell: Any, docker: Any, folders: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts = []

    def connect(_: KernelSession, selection: Selection) -> Any:
        hosts.append(selection.engine.host)
        return docker.client

    monkeypatch.setattr(KernelSession, "docker", connect)
    first, second = (f"unix://{folders}/{name}.sock" for name in "ab")
    run(shell, f"%env DOCKER_HOST={first}\n%docker ps\n%env DOCKER_HOST={second}\n%docker ps")
    assert hosts == [first, second]


def test_a_separate_lab_leads_every_client_to_itself_until_it_ends(
    shell: Any, folders: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    stopped: list[LabPaths] = []
    monkeypatch.setattr("labkit.client.shutdown.take_down", stopped.append)
    os.environ.update(KUBECONFIG=f"{folders}/mine", DOCKER_TLS_VERIFY="1", HELM_NAMESPACE="mine")
    before = Selection.from_environment()
    second = before.paths.separate

    run(shell, "%lab separate\n%lab separate\nreached = !echo $DOCKER_HOST $KUBECONFIG")
    assert LabPaths.from_environment() == second
    expected = f"unix://{second.docker_socket} {second.kubeconfig}"
    assert shell.user_ns["reached"] == [expected]
    assert "{DOCKER_HOST} {KUBECONFIG}".format(**os.environ) == expected
    assert os.environ.keys().isdisjoint({"DOCKER_TLS_VERIFY", "HELM_NAMESPACE"})

    run(shell, "%lab separate off")
    assert (Selection.from_environment(), stopped) == (before, [second])


def test_the_engine_that_a_step_selects_outlasts_its_owner(folders: Any) -> None:
    before, host = Selection.from_environment(), f"unix://{folders}/other.sock"
    with acting_for(before, "chapter:01", "run-web"):
        assert os.environ["LABKIT_OWNER"] == "chapter:01/run-web"
        os.environ["DOCKER_HOST"] = host
    assert Selection.from_environment() == before.with_variables({"DOCKER_HOST": host})


def test_a_private_docker_configuration_outlasts_a_visit_to_another_lab(folders: Any) -> None:
    before, private = Selection.from_environment(), {"DOCKER_CONFIG": f"{folders}/logins"}
    with selecting(before.in_lab(before.paths.separate)):
        os.environ.update(private)
    assert Selection.from_environment() == before.with_variables(private)
    assert return_to(before, Selection.from_environment()) == before.with_variables(private)


def test_no_stage_sees_the_lab_that_only_a_cells_code_visits(shell: Any) -> None:
    before, seen = Selection.from_environment(), []

    class Visit(Stage):
        slot = Slot.PANEL

        def start_cell(self, cell: CellRun) -> None:
            cell.other_lab = before.paths.separate

    class Watch(Stage):
        slot = Slot.CHAPTER

        def start_cell(self, cell: CellRun) -> None:
            seen.append(cell.selection)

        finish_cell = start_cell

    pipeline = pipeline_of(shell)
    with patch.dict(pipeline._stages, {Slot.PANEL: Visit(), Slot.CHAPTER: Watch()}):
        output = run(shell, "import os; print(os.environ['LABKIT_HOME'])")
    assert (output.strip(), seen) == (str(before.paths.separate.home), [before, before])
