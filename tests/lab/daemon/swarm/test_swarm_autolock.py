"""A locked swarm: whoever starts its managers again must bring the key."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess

import pytest

from tests.lab.conftest import Lab, private_lab

from .test_docker_services import until

pytestmark = pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here")


def docker(lab: Lab, *args: str, typed: str = "") -> tuple[int, str]:
    result = subprocess.run(
        ["docker", "-H", f"unix://{lab.paths.docker_socket}", *args],
        input=typed, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60,
    )  # fmt: skip
    return result.returncode, result.stdout


def kill_managers(lab: Lab) -> None:
    """kill -9 the swarm's control process; labkitd starts it again."""
    lock = lab.paths.home / "swarm" / "control.lock"
    pid = json.loads(lock.read_text())[0]
    os.kill(pid, signal.SIGKILL)
    until(lambda: lock.read_text() and json.loads(lock.read_text())[0] != pid)


def state(lab: Lab) -> str:
    return docker(lab, "info", "-f", "{{.Swarm.LocalNodeState}}")[1].strip()


def test_a_locked_swarm_waits_for_its_key() -> None:
    with private_lab() as lab:
        code, output = docker(lab, "swarm", "init", "--autolock")
        assert code == 0, output
        key = docker(lab, "swarm", "unlock-key", "-q")[1].strip()
        assert key.startswith("SWMKEY-1-")
        assert key in output
        docker(lab, "secret", "create", "s", "-", typed="kept")
        code, output = docker(lab, "swarm", "unlock", typed=f"{key}\n")
        assert (code, "swarm is not locked" in output) == (1, True)
        file = lab.paths.home / "swarm" / "store" / "key"
        until(lambda: file.stat().st_size > 32)  # sealed itself

        kill_managers(lab)
        until(lambda: state(lab) == "locked")
        code, output = docker(lab, "node", "ls")
        assert code == 1
        assert "Swarm is encrypted and needs to be unlocked before it can be used" in output
        code, output = docker(lab, "swarm", "unlock", typed="SWMKEY-1-" + "A" * 43 + "\n")
        assert (code, "invalid key provided" in output) == (1, True)
        assert docker(lab, "swarm", "unlock", typed=f"{key}\n")[0] == 0
        until(lambda: state(lab) == "active")
        until(lambda: "Leader" in docker(lab, "node", "ls")[1])
        assert docker(lab, "secret", "ls", "--format", "{{.Name}}")[1] == "s\n"

        # Another key, then none: the next start needs what was said last.
        code, output = docker(lab, "swarm", "unlock-key", "--rotate", "-q")
        assert code == 0
        assert output.strip() != key
        assert docker(lab, "swarm", "update", "--autolock=false")[0] == 0
        until(lambda: file.stat().st_size == 32)
        kill_managers(lab)
        until(lambda: "Leader" in docker(lab, "node", "ls")[1])
        docker(lab, "swarm", "leave", "--force")
