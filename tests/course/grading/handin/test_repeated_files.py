"""A container of a repeated command reads a mounted file as it was for the student."""

import subprocess
import sys
import time
from pathlib import Path

import pytest

from labkit.lessons.recording import repeat

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.clean_home]


def docker(*args):
    return subprocess.check_output([sys.executable, "-m", "labkit.cli", "docker", *args], text=True)


@pytest.fixture(autouse=True)
def edited_file(lab, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LABKIT_GRADING", "1")
    Path("menu").write_text("edited")
    yield
    docker("rm", "-f", "reader")
    assert Path("menu").read_text() == "edited"


def run_reader(script, *options):
    mount = f"{Path.cwd()}:/work"
    docker("run", *options, "--name", "reader", "-v", mount, "busybox", "sh", "-c", script)


@pytest.mark.root  # only a cgroup counts a container's CPU time
def test_a_program_that_is_slow_to_start_gets_the_earlier_file():
    with repeat.as_typed(files={"menu": "earlier"}):
        run_reader("for step in 1 2 3 4 5; do sleep 1; done; cat /work/menu", "-d")
    docker("wait", "reader")
    assert docker("logs", "reader") == "earlier"


def test_a_container_that_has_exited_is_not_waited_for():
    with repeat.as_typed(files={"menu": "earlier"}):
        run_reader("cat /work/menu")
        exited_at = time.monotonic()
    assert time.monotonic() - exited_at < 2.5
    assert docker("logs", "reader") == "earlier"
