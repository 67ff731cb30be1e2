"""The two swarms of three managers and two workers, each with an image called busybox."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from tests.support.differential.engines import Answer, Engine, own_client
from tests.support.differential.real_swarm import RealSwarm

NODES = ("manager-1", "manager-2", "manager-3", "worker-1", "worker-2")


class DockerSwarm(RealSwarm):
    def __init__(self, folder: Path) -> None:
        # No task uses its network, and the rules take most of an engine's start.
        super().__init__(folder, {"iptables": False, "ip6tables": False})

    def start(self) -> None:
        self.up(3, 2)
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
            tar.add(shutil.which("busybox"), "bin/sleep")  # Debian's busybox-static
        for node in NODES:
            result = self.docker(node, "import", "-", "busybox", given=archive.getvalue())
            assert result.code == 0, result.err

    def docker(self, node: str, *args: str, given: bytes = b"") -> Answer:
        return self.engines[node].docker(*args, given=given)


class LabSwarm:
    """A swarm in a lab of its own. `python` selects the installation of labkit."""

    def __init__(self, folder: Path, clock: str = "docker", python: str = sys.executable) -> None:
        self.engines: dict[str, Engine] = {}
        self._folder, self._clock, self._python = folder, clock, python
        self._environment = {
            **{key: value for key, value in os.environ.items() if not key.startswith("DOCKER_")},
            "DOCKER_CONFIG": str(folder / "config"),
            "LABKIT_HOME": str(folder / "home"),
            "LABKIT_RUN": str(folder / "run"),
            "LABKIT_OFFLINE": "images",
        }

    def _run(self, *args: str, given: bytes = b"") -> Answer:
        result = subprocess.run(
            [self._python, "-m", "labkit.cli", *args],
            cwd=self._folder,
            env=self._environment,
            input=given,
            capture_output=True,
            timeout=120,
            check=False,
        )
        return Answer(result.returncode, result.stdout.decode(), result.stderr.decode())

    def labkit(self, *args: str) -> str:
        result = self._run(*args)
        assert result.code == 0, result.err
        return result.out

    def explain(self) -> str:
        result = self._run("explain")
        assert not result.err, result.err
        return result.out

    def start(self) -> None:
        self.labkit("swarm", "up", "--managers", "3", "--workers", "2", "--clock", self._clock)
        for node in NODES:
            socket = self._folder / "run" / "nodes" / node / "docker.sock"
            self.engines[node] = Engine(node, socket, self._folder)

    def docker(self, node: str, *args: str, given: bytes = b"") -> Answer:
        if given.strip():
            return self._run("docker", "--context", node, *args, given=given)
        return own_client(self.engines[node].socket, self._folder, *args)

    def chaos(self, action: str, *targets: str) -> None:
        lab = Engine("lab", self._folder / "run" / "labkit.sock", self._folder)
        status, answer = lab.ask("POST", "/v1/chaos", {"action": action, "nodes": targets})
        assert status == 200, answer

    def close(self) -> None:
        self._run("down")
