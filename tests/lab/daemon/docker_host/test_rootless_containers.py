"""Options that need the machine's namespaces work in an ordinary user's lab."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.course.conftest import temporary_lab

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(os.geteuid() == 0, reason="needs an ordinary user"),
]


@pytest.fixture(scope="module", autouse=True)
def lab():
    with temporary_lab():
        yield


def labkit(*arguments):
    return subprocess.check_output([sys.executable, "-m", "labkit.cli", *arguments], text=True)


def run(*arguments):
    return labkit("docker", "run", "--rm", *arguments)


def test_pid_host_shows_the_machines_processes_behind_the_usual_masks():
    script = f"cat /proc/{os.getpid()}/comm; grep -c ' /proc/sys proc ro' /proc/mounts"
    name = Path("/proc/self/comm").read_text()
    assert run("--pid", "host", "busybox", "sh", "-c", script) == f"{name}1\n"


@pytest.mark.parametrize(
    "options", [("--privileged",), ("--cgroupns=host",), ("--privileged", "--cgroupns=host")]
)
def test_a_container_starts_and_keeps_its_own_processes(options):
    assert run(*options, "busybox", "cat", "/proc/1/comm") == "cat\n"


def test_a_privileged_pod_may_mount():
    if "no nftables" in labkit("status"):
        pytest.skip("pods need nftables, which this kernel lacks")
    labkit("kube", "start")
    options = ("--image=busybox", "--privileged", "--restart=Never", "--attach", "--quiet")
    script = "mount -t tmpfs mine /tmp && grep -c '^mine /tmp ' /proc/mounts"
    assert labkit("kubectl", "run", "probe", *options, "--", "sh", "-c", script) == "1\n"
