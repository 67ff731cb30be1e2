"""`kube status` reports a broken control plane, and `kube start` resumes after an interruption."""

import subprocess
import sys

import pytest

from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, installed_programs
from labkit.base.polling import wait_until
from tests.lab.conftest import private_lab

pytestmark = [pytest.mark.slow, pytest.mark.namespaces]


def command(line):
    return [sys.executable, "-m", "labkit.cli", *line.split()]


def labkit(lab, line, status=0):
    result = subprocess.run(command(line), env=lab.env, capture_output=True, text=True, timeout=230)
    assert status in (None, result.returncode), result.stdout + result.stderr + lab.log()
    return result.stdout + result.stderr


def assert_status(lab, text):
    assert wait_until(lambda: text in labkit(lab, "kube status", None), 90, every_s=1), labkit(
        lab, "kube status", None
    )
    assert "The cluster runs" not in labkit(lab, "kube status", 1)


def test_status_reports_a_lost_quorum_and_a_stopped_control_plane():
    with private_lab() as lab:
        labkit(lab, "kube start --control-planes 3")
        labkit(lab, "nodes stop kube-3")
        assert wait_until(lambda: "cluster runs" in labkit(lab, "kube status", None), 60)
        assert "do not run: kube-3" in labkit(lab, "kube status")
        labkit(lab, "nodes stop kube-2")
        assert_status(lab, "quorum")
        labkit(lab, "nodes stop kube-1")
        assert_status(lab, "no control-plane node runs")
        labkit(lab, "kube start")
        assert wait_until(lambda: "cluster runs" in labkit(lab, "kube status", None), 60)
        labkit(lab, "kube delete")


@pytest.mark.skipif(
    not installed_programs(),
    reason=f"needs etcd and kube-apiserver, on PATH or in {DIRECTORY_VARIABLE}",
)
def test_an_interrupted_first_upstream_start_resumes(tmp_path):
    for name, path in installed_programs().items():
        (tmp_path / name).symlink_to(path)
    with private_lab(patience_s=120) as lab:
        manifests = lab.paths.host_data("kube-1") / "kubernetes/manifests"
        start = command(f"kube start --upstream --binaries {tmp_path}")
        with subprocess.Popen(start, env=lab.env, stderr=subprocess.DEVNULL):
            assert wait_until((lab.paths.home / "kube/nodes.json").exists, 120, every_s=0.01)
            lab.process.kill()
            lab.process.wait()
        assert not (manifests / "kube-scheduler.yaml").exists()
        lab.start()
        assert "1 of 1 nodes ready" in labkit(lab, "kube start")
        assert wait_until(lambda: "cluster runs" in labkit(lab, "kube status", None), 60)

        (manifests / "kube-scheduler.yaml").unlink()
        assert_status(lab, "kube-scheduler does not run")
        (manifests / "kube-apiserver.yaml").unlink()
        assert_status(lab, "kube-apiserver is not ready")
        assert "no valid manifest of kube-apiserver" in labkit(lab, "kube start", 1)
        labkit(lab, "kube delete")
