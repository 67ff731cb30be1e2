"""A lab that an earlier release has filled, and still runs, after an update."""

import json
import os
import signal
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest

from tests.support.releases import LAST_RELEASE, RELEASES

pytestmark = [pytest.mark.release, pytest.mark.namespaces]

ROOT = Path(__file__).parents[2]
FIRST = "21134b6"  # it has no services and no Kubernetes


def install(commit, folder):
    """Return a Python that has a release, and this environment's dependencies."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("needs the repository's history")
    (source := folder / "source").mkdir()
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    venv.create(folder / "venv", symlinks=True)
    python = folder / "venv/bin/python"
    pip = [sys.executable, "-m", "pip", "--python", python]
    subprocess.run([*pip, "install", "--quiet", "--no-deps", source], check=True)
    [packages] = folder.glob("venv/lib/*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    return python


@pytest.mark.timeout(600)
@pytest.mark.parametrize("commit", [FIRST, RELEASES["0.1.0"], LAST_RELEASE])
def test_an_old_lab_is_refused_until_it_stops_and_then_opens_whole(commit, lab_paths, tmp_path):
    variables = {"LABKIT_HOME": str(lab_paths.home), "LABKIT_RUN": str(lab_paths.run)}
    variables |= {"LABKIT_OFFLINE": "1", "DOCKER_CONFIG": str(tmp_path / "docker")}

    def labkit(line, python=sys.executable, *, fails=False):
        result = subprocess.run(
            [python, "-P", "-m", "labkit.cli", *line.split()],
            env=os.environ | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert bool(result.returncode) == fails, result.stdout + result.stderr
        return result.stderr if fails else result.stdout

    def control_pids():
        locks = lab_paths.home.glob("*/control.lock")
        return {json.loads(lock.read_text())[0] for lock in locks if lock.stat().st_size}

    old = install(commit, tmp_path)
    (context := tmp_path / "context").mkdir()
    (context / "Dockerfile").write_text("FROM busybox\nRUN echo built > /built\n")
    manager = f"docker -H unix://{lab_paths.run}/nodes/manager-1/docker.sock"
    try:
        labkit(f"docker build -t mine {context}", old)
        labkit("docker run --name kept -v data:/data mine cp /built /data/copy", old)
        labkit("swarm up", old)
        if commit != FIRST:
            labkit(f"{manager} service create -d --name Web busybox sleep 1d", old)
            labkit("kube start", old)
            labkit("kubectl create configmap mine --from-literal key=value", old)

        for line in ("docker ps", "swarm status", "up"):
            assert "labkit down" in labkit(line, fails=True)
        assert "labkit down" in labkit("status")
        old_pids = control_pids()
        if commit == LAST_RELEASE:  # its control processes outlive it
            os.kill(json.loads(lab_paths.pid_file.read_text())["pid"], signal.SIGKILL)
        else:
            assert labkit("down") == "labkit is down.\n"

        assert labkit("docker ps -a --format {{.Names}}") == "kept\n"
        assert labkit("docker run --rm -v data:/data mine cat /built /data/copy") == "built\n" * 2
        labkit("docker start -a kept")
        assert "Leader" in labkit("swarm status")
        assert control_pids()
        assert control_pids().isdisjoint(old_pids)
        if commit != FIRST:
            assert labkit(f"{manager} service ls --format {{{{.Name}}}}") == "Web\n"
            again = f"{manager} service create -d --name Web busybox true"
            assert "already exists" in labkit(again, fails=True)
            assert labkit("kubectl get configmap mine -o jsonpath={.data.key}").strip() == "value"
    finally:
        labkit("reset --force")
