"""%host: which command reaches the lab host."""

from __future__ import annotations

import json
from typing import Any

import pytest
from IPython.utils.capture import capture_output

from labkit.jupyter.magics.session import KernelSession
from tests.support.fake_lab import FakeLab, Response, frame


def exits_with(code: int) -> Response:
    outcome = json.dumps({"exit_code": code}).encode()
    output = frame(1, b"out\n") + frame(2, b"err\n") + frame(3, outcome)
    return Response(hijack=lambda connection: connection.sendall(output))


@pytest.fixture
def lab(shell: Any, monkeypatch: pytest.MonkeyPatch) -> FakeLab:
    lab = FakeLab({"POST /v1/host/exec": exits_with(0)})
    monkeypatch.setattr(KernelSession, "lab", lambda self, _: lab.lab_client())
    return lab


def commands(lab: FakeLab) -> list[list[str]]:
    return [request.json["argv"] for request in lab.requests]


def run(shell: Any, cell: str) -> Any:
    with capture_output() as captured:
        shell.run_cell(cell).raise_error()
    return captured


def test_a_line_runs_as_a_command_with_separate_streams(shell: Any, lab: FakeLab) -> None:
    captured = run(shell, "pid = 7\n%host grep Uid /proc/{pid}/status # of the box")
    assert commands(lab) == [["grep", "Uid", "/proc/7/status"]]
    assert (captured.stdout, captured.stderr) == ("out\n", "err\n")


def test_a_pipe_runs_in_sh_on_the_host(shell: Any, lab: FakeLab) -> None:
    run(shell, "name = 'a b'\n%host ps -ef | grep \"{name}\" && hostname")
    assert commands(lab) == [["sh", "-c", 'ps -ef | grep "a b" && hostname']]


def test_a_cell_is_a_script_with_arguments(shell: Any, lab: FakeLab) -> None:
    lab.on("POST", "/v1/host/exec", exits_with(4))
    run(shell, "%%host one 'two three'\necho $1\nexit 4\n")
    assert commands(lab) == [["sh", "-c", "echo $1\nexit 4\n", "sh", "one", "two three"]]
    assert shell.user_ns["_exit_code"] == 4


def test_an_assigned_line_gives_its_output(shell: Any, lab: FakeLab) -> None:
    captured = run(shell, "name = %host hostname")
    assert shell.user_ns["name"] == ["out"]
    assert captured.stdout == ""


def test_invalid_usage_is_reported(shell: Any, lab: FakeLab) -> None:
    assert "needs a command" in run(shell, "%host").stderr
    assert "background" in run(shell, "%host sleep 9 &").stderr
    assert commands(lab) == []
