"""The grader's side of the protocol in sandbox/channel.py. The outputs follow nbformat 4."""

import json
import os
import socket

import pytest

from labkit.grading.sandbox.session import ShellSession
from labkit.lessons.checks.state.errors import Missing

DONE = {"t": "done", "n": 1, "ok": True, "count": 4}
OLD = {"t": "stream", "name": "stdout", "text": "old"}
CONTENT = {"data": {"text/plain": "1"}, "metadata": {"isolated": True}}
ERROR = {"ename": "KeyError", "evalue": "'a'", "traceback": ["line 1"]}
OUTPUTS = [
    (
        {"t": "stream", "name": "stderr", "text": "a"},
        {"output_type": "stream", "name": "stderr", "text": "a"},
    ),
    ({"t": "display", **CONTENT}, {"output_type": "display_data", **CONTENT}),
    (
        {"t": "result", "count": 4, **CONTENT},
        {"output_type": "execute_result", "execution_count": 4, **CONTENT},
    ),
    ({"t": "error", **ERROR}, {"output_type": "error", **ERROR}),
]


class ScriptedShell:
    """The shell's ends of a session. Its messages are sent before the request is."""

    def __init__(self):
        ours, self.control = socket.socketpair()
        self.control.setblocking(False)
        (out, self.stdout), (err, self.stderr) = os.pipe(), os.pipe()
        self.session = ShellSession(ours, out, err, output_bytes=200)

    def send(self, *messages):
        self.control.sendall("".join(f"{json.dumps(message)}\n" for message in messages).encode())

    def run(self, *messages, **options):
        self.send(*messages)
        return self.session.run("pass", 60, **options)

    def requests(self):
        return [json.loads(line) for line in self.control.recv(4096).splitlines()]


@pytest.fixture
def shell():
    scripted = ScriptedShell()
    yield scripted
    scripted.session.close()
    scripted.control.close()
    os.close(scripted.stdout)
    os.close(scripted.stderr)


def test_a_cell_is_sent_with_its_limit_and_ends_with_the_response_of_its_number(shell):
    outcome = shell.run({**DONE, "n": 99, "ok": False}, DONE)
    assert shell.requests() == [{"op": "run", "source": "pass", "n": 1, "limit_s": 60}]
    assert (outcome.ok, outcome.count, outcome.ending, outcome.outputs) == (True, 4, "", [])


def test_the_response_tells_how_the_cell_ended(shell):
    outcome = shell.run({**DONE, "leaving": True, "interrupted": True, "exit": 3, "unsent": 9})
    assert outcome.dropped_bytes == 9
    assert (outcome.ending, outcome.is_interrupted, outcome.exit_code) == ("left", True, 3)


@pytest.mark.parametrize(("message", "output"), OUTPUTS)
def test_a_message_becomes_an_output_and_ends_a_pending_clear(shell, message, output):
    assert shell.run(OLD, {"t": "clear", "wait": True}, message, DONE).outputs == [output]


@pytest.mark.parametrize(("wait", "count"), [(True, 1), (False, 0)])
def test_a_clear_that_waits_keeps_the_last_output(shell, wait, count):
    assert len(shell.run(OLD, {"t": "clear", "wait": wait}, DONE).outputs) == count


def test_output_of_child_processes_is_collected_to_the_end_and_limited(shell):
    os.write(shell.stderr, b"\xff" + b"x" * 9)
    assert shell.run(DONE).outputs[0]["text"] == "\ufffd" + "x" * 9
    shell.send({"t": "check"}, {**DONE, "n": 2})
    outcome = shell.run(on_check=lambda: os.write(shell.stdout, b"y" * 250))
    assert (outcome.outputs[0]["text"], outcome.dropped_bytes) == ("y" * 200, 50)


def test_a_check_is_judged_off_the_cells_clock_and_then_the_cell_resumes(shell, monkeypatch):
    clock = [0]
    monkeypatch.setattr("time.monotonic", lambda: clock[-1])
    outcome = shell.run({"t": "check"}, DONE, on_check=lambda: clock.append(1000))
    assert (clock, outcome.seconds) == ([0, 1000], 0)
    assert shell.requests()[-1] == {"op": "resume"}


def test_suspicious_accesses_are_recorded(shell):
    shell.run({"t": "trip", "kind": "path", "detail": "/grades"}, DONE)
    assert shell.session.trips == [("path", "/grades")]


@pytest.mark.parametrize("line", [b"not json\n", b"[]\n", b'{"t": 1}\n'])
def test_a_line_that_is_no_message_ends_the_notebook(shell, line):
    shell.control.sendall(line)
    assert shell.run().ending == "garbage"


def test_a_silent_shell_times_out(shell, monkeypatch):
    monkeypatch.setattr("time.monotonic", iter(range(0, 10_000, 100)).__next__)
    outcome = shell.run()
    assert (outcome.ending, outcome.outputs[0]["ename"]) == ("timeout", "CellTimeoutError")


def test_a_shell_that_ends_is_a_dead_kernel_and_has_no_controller(shell):
    shell.control.shutdown(socket.SHUT_WR)
    outcome = shell.session.run("pass", None)
    assert (outcome.ending, outcome.outputs[0]["ename"]) == ("died", "DeadKernelError")
    with pytest.raises(Missing) as raised:
        shell.session.decide({"name": "reconcile"}, 60)
    assert raised.value.look == "%lab judge reconcile"


def test_an_interrupted_grader_does_not_wait_for_the_cell(shell):
    shell.session.cancelled = lambda: True
    assert shell.run().ending == "cancelled"


def test_closing_the_session_closes_the_socket_and_the_pipes(shell):
    shell.session.close()
    assert shell.control.recv(1) == b""
    with pytest.raises(BrokenPipeError):
        os.write(shell.stdout, b"x")
