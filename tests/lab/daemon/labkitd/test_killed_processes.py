"""Whatever is killed at whatever moment: the lab comes up again, and down leaves nothing.

Victims are the daemon, a shim, a container's first process and the anchor, killed with SIGKILL at
random moments while containers come and go. LABKIT_TEST_SEED repeats a run.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab
from tests.support.seed import SEED

pytestmark = pytest.mark.slow

VICTIMS = ("daemon", "shim", "init", "anchor")


@pytest.fixture
def lab() -> Iterator[Lab]:
    """A lab for one test, with busybox and without the docker client."""
    with private_lab() as lab:
        status, answer = lab.request("POST", "/images/create?fromImage=busybox&tag=latest")
        assert status == 200, answer
        yield lab


def labkit(lab: Lab, *args: str) -> str:
    result = subprocess.run(
        [sys.executable, "-m", "labkit.cli", *args],
        env=lab.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
        check=False,
    )  # fmt: skip
    assert result.returncode == 0, f"labkit {' '.join(args)}: {result.stderr}{lab.log()}"
    return result.stdout


class Traffic(threading.Thread):
    """Containers that come and go until told to stop; errors are what the test provokes."""

    def __init__(self, lab: Lab, seed: int) -> None:
        super().__init__(daemon=True)
        self.lab, self.random, self.over = lab, random.Random(seed), threading.Event()

    def run(self) -> None:
        while not self.over.is_set():
            with contextlib.suppress(OSError, http.client.HTTPException):
                self._one()
            time.sleep(0.01)

    def _one(self) -> None:
        command = self.random.choice((["true"], ["sleep", "60"], ["sh", "-c", "echo x; exit 3"]))
        body = {"Image": "busybox", "Cmd": command, "StopTimeout": 1}
        status, created = self.lab.request("POST", "/containers/create", body)
        if status != 201:
            return
        self.lab.request("POST", f"/containers/{created['Id']}/start")
        if self.random.random() < 0.5:
            self.lab.request("DELETE", f"/containers/{created['Id']}?force=1")


def anchor_pid(lab: Lab) -> int:
    record = lab.paths.host_data().parent / "anchor.json"
    return int(json.loads(record.read_text())["pid"])


def daemon_pid(lab: Lab) -> int:
    return int(json.loads(lab.paths.pid_file.read_text())["pid"])


def pick(lab: Lab, victim: str, rng: random.Random) -> int | None:
    """The pid of a process of that kind, if there is one just now."""
    if victim == "daemon":
        return daemon_pid(lab)
    if victim == "anchor":
        return anchor_pid(lab)
    pids = []
    for folder, _, files in os.walk(lab.paths.host_data() / "containers"):
        if "shim.json" not in files:
            continue
        with contextlib.suppress(OSError, ValueError, KeyError):
            identity = json.loads(Path(folder, "shim.json").read_text())
            pids.append(int(identity["pid" if victim == "shim" else "init_pid"]))
    return rng.choice(pids) if pids else None


def kill(pid: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def processes_in(namespace: int) -> list[str]:
    """Processes in a mount namespace, as far as we may look."""
    processes = []
    for entry in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if entry.name.isdigit() and os.stat(entry / "ns/mnt").st_ino == namespace:
                processes.append(f"{entry.name} {(entry / 'cmdline').read_bytes()!r}")
    return processes


@pytest.mark.parametrize("victim", VICTIMS)
def test_after_a_kill_the_lab_comes_up_and_down_leaves_nothing(lab: Lab, victim: str) -> None:
    seed = SEED
    print(f"LABKIT_TEST_SEED={seed}")
    rng = random.Random(seed)
    for _ in range(3):
        # Held open, because the number of a namespace that has ended is given to another.
        host = os.open(f"/proc/{anchor_pid(lab)}/ns/mnt", os.O_RDONLY)
        traffic = Traffic(lab, rng.randrange(1 << 32))
        traffic.start()
        time.sleep(rng.uniform(0.1, 1.0))
        pid = pick(lab, victim, rng)
        if pid is not None:
            kill(pid)
        time.sleep(rng.uniform(0, 0.3))
        traffic.over.set()
        traffic.join(60)
        if victim == "anchor" and rng.random() < 0.5:
            kill(daemon_pid(lab))  # both: only shims and containers are left of the lab
        if rng.random() < 0.7:
            labkit(lab, "up")
            status, listed = lab.request("GET", "/containers/json?all=1")
            assert status == 200, listed
            assert all(entry["State"] in ("running", "exited", "created") for entry in listed)
        labkit(lab, "down")
        assert lab.process is not None
        lab.process.wait(30)
        assert not lab.leftovers()
        assert not processes_in(os.fstat(host).st_ino)
        os.close(host)
        labkit(lab, "up")
    for container in lab.request("GET", "/containers/json?all=1")[1]:
        assert lab.request("DELETE", f"/containers/{container['Id']}?force=1")[0] == 204
    data = lab.paths.host_data()
    assert not list((data / "containers").iterdir()), "folders of removed containers"
    labkit(lab, "down")
    assert not lab.leftovers()
    labkit(lab, "reset", "-f")
    assert not lab.paths.home.exists()
    assert not lab.paths.run.exists()
    lab.start()  # for the fixture, which takes it down once more


def test_removed_containers_leak_no_daemon_descriptors(lab: Lab) -> None:
    def descriptors() -> int:
        return len(os.listdir(f"/proc/{daemon_pid(lab)}/fd"))

    def one() -> None:
        status, created = lab.request("POST", "/containers/create", {"Image": "busybox", "Cmd": ["true"]})  # fmt: skip  # noqa: E501
        assert status == 201, created
        assert lab.request("POST", f"/containers/{created['Id']}/start")[0] == 204
        assert lab.request("POST", f"/containers/{created['Id']}/wait")[0] == 200
        assert lab.request("DELETE", f"/containers/{created['Id']}")[0] == 204

    one()
    before = descriptors()
    for _ in range(10):
        one()
    deadline = time.monotonic() + 60
    while descriptors() > before and time.monotonic() < deadline:
        time.sleep(0.05)
    assert descriptors() <= before
