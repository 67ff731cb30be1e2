"""A cluster's API server outlives a killed daemon, which the next kubectl must start again."""

import subprocess
import sys

import pytest

from labkit.client.shutdown import take_down
from tests.lab.conftest import private_lab

pytestmark = [pytest.mark.namespaces, pytest.mark.release]


def test_a_pod_runs_after_the_daemon_was_killed():
    with private_lab(LABKIT_OFFLINE="images") as lab:

        def labkit(line):
            command = [sys.executable, "-m", "labkit.cli", *line.split()]
            subprocess.run(
                command, env=lab.env | {"KUBECONFIG": str(lab.paths.kubeconfig)}, check=True
            )

        labkit("kube start")
        lab.kill()
        try:
            labkit("kubectl run later --image busybox -- sleep 1d")
            labkit("kubectl wait --for=condition=Ready pod/later --timeout 90s")
        finally:
            take_down(lab.paths)
