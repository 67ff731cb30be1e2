"""Options that need the machine's namespaces work in an ordinary user's lab."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.notebooks.conftest import temporary_lab

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(os.geteuid() == 0, reason="needs an ordinary user: make test-rootless"),
]


@pytest.fixture(scope="module")
def run():
    def run_container(*arguments):
        argv = [sys.executable, "-m", "labkit.cli", "docker", "run", "--rm", *arguments]
        return subprocess.check_output(argv, text=True)

    with temporary_lab():
        yield run_container


def test_pid_host_shows_the_machines_processes_behind_the_usual_masks(run):
    script = f"cat /proc/{os.getpid()}/comm; grep -c ' /proc/sys proc ro' /proc/mounts"
    name = Path("/proc/self/comm").read_text()
    assert run("--pid", "host", "busybox", "sh", "-c", script) == f"{name}1\n"


@pytest.mark.parametrize(
    "options", [("--privileged",), ("--cgroupns=host",), ("--privileged", "--cgroupns=host")]
)
def test_a_container_starts_and_keeps_its_own_processes(run, options):
    assert run(*options, "busybox", "cat", "/proc/1/comm") == "cat\n"
