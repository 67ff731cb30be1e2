"""`labkit grade --scheduler` on real Dask processes, of which one is killed during the run."""

from __future__ import annotations

import importlib.util
import json
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.lab.grading.test_grade_command import exercise, hand_in, run, table

from . import tiny

__all__ = ["exercise"]

pytestmark = [
    pytest.mark.slow,
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.skipif(not importlib.util.find_spec("distributed"), reason="Dask is not installed"),
    pytest.mark.skipif(not shutil.which("nsenter"), reason="nsenter is not installed"),
]

Start = Callable[..., "subprocess.Popen[str]"]
LOOPBACK = ["--host", "127.0.0.1", "--dashboard-address", "127.0.0.1:0", "--no-dashboard"]
HOLD_NAMESPACE = """
import pyroute2, sys
with pyroute2.IPRoute() as netlink:
    netlink.link("set", index=1, state="up")
print(flush=True)
sys.stdin.read()
"""


@pytest.fixture
def start(exercise: Path) -> Iterator[Start]:
    """Start Python modules in an empty network namespace: Dask probes a public address."""
    with ExitStack() as stack:

        def popen(*command: object, **options: Any) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(map(str, command), text=True, **options))
            stack.callback(process.kill)
            return process

        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        holder = popen("unshare", "--net", sys.executable, "-c", HOLD_NAMESPACE, **pipes)
        assert holder.stdout.readline()
        enter = ("nsenter", f"--net=/proc/{holder.pid}/ns/net", sys.executable, "-m")
        yield lambda *args, **options: popen(*enter, *args, **options)


def wait_for_line(process: subprocess.Popen[str], text: str) -> None:
    assert any(text in line for line in process.stderr), f"the output ended before {text!r}"


def test_marks_equal_a_local_runs_although_a_worker_dies(
    exercise: Path, tmp_path: Path, start: Start
) -> None:
    for number in range(16):
        source = f"import time; time.sleep(1); record('words', {['cat', 'dog'][: number % 3]})"
        hand_in(tmp_path / "in", f"s{number}", json.dumps(tiny.notebook(tiny.SUM, source)).encode())
    hand_in(tmp_path / "in", "spy", tiny.as_bytes(tiny.RIGHT, "open('/etc/shadow')"))
    info = tmp_path / "scheduler.json"
    arguments = [*LOOPBACK, "--scheduler-file", info]
    scheduler = start("dask", "scheduler", "--port", 0, *arguments, stderr=subprocess.PIPE)
    arguments += ["--no-nanny", "--nthreads", 1, "--local-directory", tmp_path]
    workers = [start("dask", "worker", *arguments) for _ in range(3)]
    for _ in workers:
        wait_for_line(scheduler, "Starting worker compute stream")
    options = ["--submissions", tmp_path / "in", "--out", tmp_path / "remote"]
    options += ["--scheduler", json.loads(info.read_text())["address"]]
    grade = start("labkit.cli", "grade", exercise, *options, stderr=subprocess.PIPE)
    wait_for_line(grade, "5 of 17 graded")
    time.sleep(0.3)  # into the next notebook; any moment must work
    workers[0].kill()
    errors = grade.communicate()[1]
    assert grade.returncode == 0, errors
    assert run(exercise, tmp_path / "in", tmp_path / "local", "--jobs", "4") == 0
    remote, local = (
        {name: (row["status"], row["score"]) for name, row in table(out / "grades.csv").items()}
        for out in (tmp_path / "remote", tmp_path / "local")
    )
    assert remote == local
    assert (remote["spy"][0], remote["s2"]) == ("forbidden", ("ok", "5"))
    assert len(list((tmp_path / "remote" / "notebooks").glob("*.ipynb"))) == 17


def test_the_grader_says_that_the_last_worker_is_gone(
    exercise: Path, tmp_path: Path, start: Start
) -> None:
    for number in range(8):
        hand_in(
            tmp_path / "in", f"s{number}", tiny.as_bytes(tiny.RIGHT, "import time; time.sleep(2)")
        )
    info = tmp_path / "scheduler.json"
    arguments = [*LOOPBACK, "--scheduler-file", info]
    scheduler = start("dask", "scheduler", "--port", 0, *arguments, stderr=subprocess.PIPE)
    arguments += ["--no-nanny", "--nthreads", 1, "--local-directory", tmp_path]
    worker = start("dask", "worker", *arguments)
    wait_for_line(scheduler, "Starting worker compute stream")
    options = ["--submissions", tmp_path / "in", "--out", tmp_path / "out"]
    options += ["--scheduler", json.loads(info.read_text())["address"]]
    grade = start("labkit.cli", "grade", exercise, *options, stderr=subprocess.PIPE)
    wait_for_line(grade, "1 of 8 graded")
    worker.kill()
    assert "the last worker of the Dask scheduler" in grade.communicate()[1]
    assert grade.returncode == 2
