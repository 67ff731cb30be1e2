"""A lab under an ordinary container's seccomp filter gives one cause and one next step."""

import errno
import platform
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from labkit.base import syscalls

from .conftest import Lab

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the filter is for x86_64")

LOAD, IF_EQUAL, IF_ANY_BIT, RETURN = 0x20, 0x15, 0x45, 0x06
FAIL, ALLOW = 0x50000, 0x7FFF0000
CLONE, UNSHARE, CLONE3 = 56, 272, 435
NO_USER_NAMESPACES = (
    (LOAD, 0, 0, 0),
    (IF_EQUAL, 6, 0, CLONE3),
    (IF_EQUAL, 4, 0, UNSHARE),
    (IF_EQUAL, 0, 2, CLONE),
    (LOAD, 0, 0, 16),
    (IF_ANY_BIT, 1, 0, syscalls.CLONE_NEWUSER),
    (RETURN, 0, 0, ALLOW),
    (RETURN, 0, 0, FAIL | errno.EPERM),
    (RETURN, 0, 0, FAIL | errno.ENOSYS),
)


def confine():
    syscalls.set_no_new_privs()
    syscalls.drop_all_capabilities()
    syscalls.install_seccomp_filter(NO_USER_NAMESPACES)


@pytest.fixture
def labkit():
    """Run commands in a confined lab that has no kernel to start, and return their output."""
    with tempfile.TemporaryDirectory(prefix="lkw", dir="/tmp") as folder:
        env = {**Lab(Path(folder)).env, "LABKIT_LINUX": f"{folder}/linux"}

        def run(*args):
            argv = [sys.executable, "-m", "labkit.cli", *args]
            process = subprocess.run(
                argv, env=env, preexec_fn=confine, capture_output=True, text=True, check=False
            )
            return process.stdout + process.stderr

        yield run
        run("down")


def test_every_command_names_the_same_cause_and_step(labkit):
    for command in ("up", "doctor", "docker run --rm busybox true"):
        output = labkit(*command.split())
        assert output.count("forbidden by a seccomp filter") == 1, output
        assert output.count("unset LABKIT_LINUX") == 1, output
        for useless in ("as root", "labkit setup", "--kernel own"):
            assert useless not in output
