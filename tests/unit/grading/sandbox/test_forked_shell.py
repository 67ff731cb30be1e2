"""The grader's shell runs cells as an IPython kernel does. The outputs follow nbformat 4."""

import os
import signal
import sys
from contextlib import ExitStack

import pytest

from labkit.base.errors import SystemFailure
from labkit.grading.sandbox.launcher import Zygote

LIMIT = 20_000


@pytest.fixture(scope="module")
def zygote():
    with Zygote() as process:
        yield process


@pytest.fixture
def fork(zygote, tmp_path):
    """Return a function that forks a shell, and gives its process and its session."""
    descriptors = os.listdir("/proc/self/fd")
    with ExitStack() as stack:

        def start():
            environment = {"PATH": os.defpath, "LANG": "C.UTF-8"}
            child, session = zygote.shell(cwd=tmp_path, environment=environment, output_bytes=LIMIT)
            stack.callback(session.close)
            stack.callback(child.kill)
            return child, session

        yield start
    assert set(os.listdir("/proc/self/fd")) <= set(descriptors)


@pytest.fixture
def shell(fork):
    return fork()[1]


def shown(outcome):
    """Return the text of each output: a stream's, a value's, or an exception's name."""
    return [
        output.get("text") or output.get("ename") or output["data"]["text/plain"]
        for output in outcome.outputs
    ]


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("print('a'); 1", ["a\n", "1"]),
        ("1;", []),
        ("print('a'); display(1); print('b')", ["a\n", "1", "b\n"]),
        ("print('a'); 1 / 0", ["a\n", "ZeroDivisionError"]),
        ("print('a'); get_ipython().display_pub.clear_output(); print('b')", ["b\n"]),
        ("import os; _ = os.write(1, b'a')", ["a"]),
        ("import os; _ = os.write(2, b'a')", ["a"]),
        ("import os; os.readlink('/proc/self/fd/0')", ["'/dev/null'"]),
        ("import os; sorted(os.environ)", ["['LANG', 'PATH', 'PWD']"]),
        ("import signal; signal.raise_signal(signal.SIGINT)", ["KeyboardInterrupt"]),
        ("import signal; signal.getsignal(signal.SIGCHLD).name", ["'SIG_DFL'"]),
        ("import signal; signal.set_wakeup_fd(-1)", ["-1"]),
        ("input()", ["StdinNotImplementedError"]),
        ("import getpass; getpass.getpass()", ["StdinNotImplementedError"]),
        ("get_ipython().run_cell('6 * 7').result + 1", ["42", "43"]),
    ],
)
def test_a_cell_has_the_outputs_that_it_has_in_a_kernel(shell, source, expected):
    assert shown(shell.run(source, 60)) == expected


def test_results_are_numbered_and_remembered(shell):
    outcomes = [shell.run(source, 60) for source in ("6 * 7", "_ + Out[1]", "_ = 'mine'; 1", "_")]
    assert [outcome.count for outcome in outcomes] == [1, 2, 3, 4]
    assert [shown(outcome) for outcome in outcomes] == [["42"], ["84"], ["1"], ["'mine'"]]


def test_binary_data_is_base64(shell):
    (output,) = shell.run("display({'image/png': b'PNG'}, raw=True)", 60).outputs
    assert output["data"] == {"image/png": "UE5H"}


def test_modules_beside_the_notebook_can_be_imported(shell, tmp_path):
    (tmp_path / "helper.py").write_text("PORT = 80")
    assert shown(shell.run("import helper; helper.PORT", 60)) == ["80"]


def test_a_shell_has_no_descriptor_of_the_zygote_or_of_another_shell(fork):
    fork()
    child, session = fork()
    session.run("pass", 60)
    assert sorted(os.listdir(f"/proc/{child.pid}/fd")) == ["0", "1", "2", "3"]


def test_a_failed_command_gives_its_cell_an_exit_code_and_exit_ends_the_notebook(shell):
    assert [shell.run(source, 60).exit_code for source in ("!exit 3", "pass")] == [3, 0]
    assert shell.run("exit", 60).ending == "left"


@pytest.mark.parametrize(("out", "err", "dropped"), [(LIMIT + 5, 0, 5), (LIMIT - 1, 6, 5)])
def test_output_beyond_the_limit_is_counted(shell, out, err, dropped):
    source = f"import sys; sys.stdout.write('a' * {out}); sys.stderr.write('b' * {err});"
    assert shell.run(source, 60).dropped_bytes == dropped


def test_long_output_survives_the_death_of_the_shell(shell):
    outcome = shell.run("import os; print('a' * 10_000, end=''); os._exit(1)", 60)
    assert shown(outcome) == ["a" * 10_000, "DeadKernelError"]


def test_a_child_that_a_cell_forks_does_not_respond_for_the_shell(shell):
    source = "import os\nif pid := os.fork():\n    os.waitpid(pid, 0)\nprint(bool(pid))"
    assert shown(shell.run(source, 60)) == ["True\n"]


def test_a_cell_is_interrupted_at_its_limit_and_the_shell_goes_on(shell):
    outcome = shell.run("import signal; signal.pause()", 0.05)
    assert (outcome.is_interrupted, outcome.ok, outcome.ending) == (True, False, "")
    assert shown(shell.run("1", 60)) == ["1"]


def test_a_cell_that_catches_the_interrupt_has_another_one_coming(shell):
    source = """
import signal
try:
    signal.raise_signal(signal.SIGALRM)
except KeyboardInterrupt:
    print(0 < signal.setitimer(signal.ITIMER_REAL, 0)[0] <= 1)
"""
    assert shown(shell.run(source, 60)) == ["True\n"]


def test_during_a_check_controllers_are_called_silently_and_then_the_cell_resumes(shell):
    shell.run("def reconcile(view, key, now):\n    print('noise')\n    return []", 60)
    responses = []

    def judge():
        request = {"name": "reconcile", "objects": [], "key": "a", "now": 0}
        responses.append(shell.decide(request, 60)["writes"])

    source = """
import signal
print('before')
get_ipython().request_check()
print(signal.getitimer(signal.ITIMER_REAL)[0] > 0)
try:
    signal.raise_signal(signal.SIGALRM)
except KeyboardInterrupt:
    signal.alarm(0)
"""
    outcome = shell.run(source, 60, judge)
    assert shown(outcome) == ["before\nTrue\n"]
    assert outcome.is_interrupted
    judge()
    assert responses == [[], []]
    assert shown(shell.run("pass", 60)) == []


def test_the_exit_code_of_a_shell_is_reported(fork):
    (exiting, session), (killed, _), (abandoned, closed) = fork(), fork(), fork()
    assert exiting.wait(0) is None
    session.run("import os; os._exit(3)", 60)
    killed.kill()
    closed.close()
    assert [child.wait(60) for child in (exiting, killed, abandoned)] == [3, -signal.SIGKILL, 0]


def test_a_zygote_that_cannot_start_is_reported(monkeypatch):
    monkeypatch.setattr(sys, "executable", "/bin/false")
    with pytest.raises(SystemFailure, match="did not start"):
        Zygote()
