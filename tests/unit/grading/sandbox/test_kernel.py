"""The grader's kernel runs cells as JupyterLab's does. The outputs follow nbformat 4."""

import sys

import pytest

from labkit.base.errors import SystemFailure
from labkit.grading.sandbox.launcher import Zygote

from .kernels import running_kernel

pytestmark = pytest.mark.long

LIMIT = 20_000


@pytest.fixture(scope="module")
def shell(tmp_path_factory):
    with running_kernel(tmp_path_factory.mktemp("notebook"), LIMIT) as session:
        yield session


@pytest.fixture
def new_shell(tmp_path):
    with running_kernel(tmp_path, LIMIT) as session:
        yield session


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
        ("import asyncio; asyncio.get_running_loop().is_running()", ["True"]),
        ("import asyncio; await asyncio.create_task(asyncio.sleep(0, 'a'))", ["'a'"]),
        ("type(get_ipython().kernel.shell).__name__", ["'ZMQInteractiveShell'"]),
        ("import subprocess, sys; subprocess.run(['echo', 'a'], stdout=sys.stdout);", ["a\n"]),
        ("def echo(word):\n    !printf {word}\necho('local')", ["local"]),
        ("import threading; (t := threading.Thread(target=print)).start(); t.join()", ["\n"]),
        ("h = display(1, display_id=True); h.update(2)", ["2"]),
        ("%%capture kept\nprint('hidden')", []),
        ("import signal; signal.raise_signal(signal.SIGINT)", ["KeyboardInterrupt"]),
        ("input()", ["StdinNotImplementedError"]),
        ("import getpass; getpass.getpass()", ["StdinNotImplementedError"]),
        ("get_ipython().run_cell('6 * 7').result + 1", ["42", "43"]),
    ],
)
def test_a_cell_has_the_outputs_that_it_has_in_a_kernel(shell, source, expected):
    assert shown(shell.run(source, 60)) == expected


def test_results_are_numbered_and_remembered(new_shell):
    shell = new_shell
    outcomes = [shell.run(source, 60) for source in ("6 * 7", "_ + Out[1]", "_ = 'mine'; 1", "_")]
    assert [outcome.count for outcome in outcomes] == [1, 2, 3, 4]
    assert [shown(outcome) for outcome in outcomes] == [["42"], ["84"], ["1"], ["'mine'"]]


def test_binary_data_is_base64(shell):
    (output,) = shell.run("display({'image/png': b'PNG'}, raw=True)", 60).outputs
    assert output["data"] == {"image/png": "UE5H"}


def test_figures_are_drawn_inline(shell):
    source = "%matplotlib inline\nimport matplotlib.pyplot as plt\nplt.figure(dpi=20).gca();"
    outputs = shell.run(source, 120).outputs
    assert any("image/png" in output.get("data", ()) for output in outputs), outputs


def test_modules_beside_the_notebook_can_be_imported(shell):
    shell.run("%%writefile helper.py\nPORT = 80", 60)
    assert shown(shell.run("import helper; helper.PORT", 60)) == ["80"]


def test_a_task_goes_on_between_cells(shell):
    shell.run("import asyncio; job = asyncio.create_task(asyncio.sleep(0, 'done'))", 60)
    assert shown(shell.run("job.result()", 60)) == ["'done'"]


def test_a_failed_command_gives_its_cell_an_exit_code_and_exit_ends_the_notebook(shell):
    assert [shell.run(source, 60).exit_code for source in ("!exit 3", "pass")] == [3, 0]
    assert shell.run("exit", 60).ending == "left"


@pytest.mark.parametrize(("out", "err", "dropped"), [(LIMIT + 5, 0, 5), (LIMIT - 1, 6, 5)])
def test_output_beyond_the_limit_is_counted(shell, out, err, dropped):
    source = f"import sys; sys.stdout.write('a' * {out}); sys.stderr.write('b' * {err});"
    assert shell.run(source, 60).dropped_bytes == dropped


def test_flushed_output_survives_the_death_of_the_kernel(new_shell):
    outcome = new_shell.run("import os; print('a', flush=True); os._exit(1)", 60)
    assert shown(outcome) == ["a\n", "DeadKernelError"]


def test_a_child_that_a_cell_forks_prints_but_does_not_respond_for_the_kernel(shell):
    source = "import os\nif pid := os.fork():\n    os.waitpid(pid, 0)\nprint(bool(pid), flush=True)"
    assert sorted("".join(shown(shell.run(source, 60))).split()) == ["False", "True"]
    assert shown(shell.run("1", 60)) == ["1"]


@pytest.mark.parametrize(
    "source",
    [
        "import signal; signal.pause()",
        "import asyncio; await asyncio.Event().wait()",
        "import asyncio; await asyncio.sleep(0)\nwhile True: pass",
        "import asyncio\nasync def f():\n    while True: pass\nawait asyncio.create_task(f())",
    ],
)
def test_a_cell_is_interrupted_at_its_limit_and_the_kernel_goes_on(shell, source):
    outcome = shell.run(source, 0.5)
    assert (outcome.is_interrupted, outcome.ok, outcome.ending) == (True, False, "")
    assert "ran longer than 0.5 s" in outcome.outputs[-1]["evalue"]
    assert shown(shell.run("import asyncio; await asyncio.sleep(0.01, 1)", 60)) == ["1"]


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


def test_a_zygote_that_cannot_start_is_reported(monkeypatch):
    monkeypatch.setattr(sys, "executable", "/bin/false")
    with pytest.raises(SystemFailure, match="did not start"):
        Zygote()
