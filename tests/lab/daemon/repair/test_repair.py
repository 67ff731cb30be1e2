"""A lab with a damaged file names it, deletes nothing, and can be stopped, repaired and reset."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from labkit.client import is_daemon_running
from tests.lab.conftest import Lab, private_lab

DAMAGE = {
    "truncated": lambda path: os.truncate(path, path.stat().st_size // 2),
    "empty": lambda path: os.truncate(path, 0),
    "missing": os.unlink,
}
STORED_FILES = (
    "hosts/default/engine.sqlite",
    "hosts/default/docker/image.db",
    "hosts/default/docker/overlay2/*/snapshot.json",
    "hosts/default/docker/swarm/membership.json",
    "hosts/default/docker/swarm/certificates/swarm-node.key",
    "hosts/kube-1/engine.sqlite",
    "hosts/kube-1/docker/image.db",
    "hosts/kube-1/mounts.json",
    "nodes.json",
    "kube/nodes.json",
    "kube/control.json",
    "kube/ca.json",
    "kube/store.key",
    "kube/store/sealed.sqlite",
    "swarm/control.json",
    "swarm/store/key",
    "swarm/store/members.json",
    "swarm/store/default/raft.sqlite",
    "swarm/store/default/disk.json",
)
WRITE = "docker run --name writer -v thesis:/d busybox sh -c", "echo draft | tee /d/file /note"


def labkit(lab, words, *more, status=0):
    result = subprocess.run(
        [sys.executable, "-m", "labkit.cli", *words.split(), *more],
        env={name: value for name, value in lab.env.items() if name != "DOCKER_HOST"},
        cwd=lab.folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert result.returncode == status, result.stdout + result.stderr + lab.log()
    return result.stdout + result.stderr


def read(lab, volume, name):
    return labkit(lab, f"docker run -q --rm -v {volume}:/d busybox cat /d/{name}").splitlines()[-1]


@pytest.fixture
def own():
    with private_lab() as lab:
        try:
            yield lab
        finally:
            labkit(lab, "down")


def test_a_lab_that_cannot_start_is_examined_stopped_and_repaired(own):
    labkit(own, *WRITE)
    script = "trap 'echo bye > /d/last; exit' TERM; sleep 1d & wait"
    labkit(own, "docker run -d -v thesis:/d busybox sh -c", script)
    writer = labkit(own, "docker ps -aqf name=writer").strip()
    own.kill()
    database = own.paths.home / "hosts/default/engine.sqlite"
    DAMAGE["empty"](database)

    doctor = labkit(own, "doctor", status=1)
    assert "kernel" in doctor
    assert f"{database} is empty" in doctor
    assert "labkit repair" in doctor
    labkit(own, "down")
    assert not own.leftovers()

    assert f"recovered-{writer}" in labkit(own, "repair")
    assert read(own, "thesis", "last") == "bye"
    assert read(own, f"recovered-{writer}", "note") == "draft"


def test_reset_needs_no_daemon_and_covers_the_separate_lab(own):
    second = own.paths.separate
    settings = {"LABKIT_HOME": str(second.home), "LABKIT_RUN": str(second.run)}
    labkit(Lab(own.folder, settings=settings), "up")
    own.kill()
    DAMAGE["truncated"](own.paths.home / "hosts/default/engine.sqlite-wal")
    assert "engine.sqlite-wal is truncated" in labkit(own, "up", status=1)
    labkit(own, "reset --force")
    assert not is_daemon_running(second)
    assert not own.leftovers()
    assert not own.paths.home.exists()
    assert not second.home.exists()


@pytest.mark.slow
@pytest.mark.parametrize("pattern", STORED_FILES)
def test_volumes_and_clusters_work_after_a_repair(own, pattern):
    labkit(own, *WRITE)
    labkit(own, "docker swarm init")
    labkit(own, "kube start")
    labkit(own, "kubectl run before --image busybox --restart Never --attach -- true")
    own.down()
    (path,) = own.paths.home.glob(pattern)
    DAMAGE["truncated"](path)
    assert str(path) in labkit(own, "repair")
    assert read(own, "thesis", "file") == "draft"
    if "Swarm: inactive" in labkit(own, "docker info"):
        assert "swarm" in pattern
        labkit(own, "docker swarm init")
    labkit(own, "docker service create -q --mode replicated-job busybox true")
    labkit(own, "kube start")
    assert "42" in labkit(own, "kubectl run after --image busybox --restart Never -i -- echo 42")
