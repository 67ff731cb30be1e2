"""A lab that is used for a long time holds no more descriptors, threads or mounts afterwards."""

import contextlib
import os
import re
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from tests.lab.conftest import private_lab

pytestmark = [pytest.mark.namespaces, pytest.mark.root, pytest.mark.slow]

ALLOWED = Counter(descriptors=3, threads=3, MB=20)
"""The memory is for bounded caches of events and objects, which take longer than this to fill."""
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
SERVER = {
    "name": "web",
    "image": "busybox",
    "command": ["sh", "-c", "trap exit TERM; httpd -f -p 80 -h /etc & wait"],
    "readinessProbe": {"httpGet": {"port": 80, "path": "/hostname"}, "periodSeconds": 1},
}
TEMPLATE = {
    "metadata": {"labels": {"app": "web"}},
    "spec": {"terminationGracePeriodSeconds": 0, "containers": [SERVER]},
}
WEB = {
    "metadata": {"name": "web"},
    "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE},
}


def labkit(lab, line):
    argv = [sys.executable, "-m", "labkit.cli", *line.split()]
    subprocess.run(argv, env=lab.env, check=True, stdout=subprocess.DEVNULL)


def kube_of(lab):
    selection = Selection(lab.paths)
    return contextlib.closing(KubeClient(read_context(selection), selection=selection))


@pytest.fixture
def lab():
    with private_lab(LABKIT_OFFLINE="images") as lab:
        labkit(lab, "kube start")
        with kube_of(lab) as kube:
            kube.request("POST", DEPLOYMENTS, body=WEB)
        labkit(lab, "kubectl expose deployment web --port 80")
        yield lab


def wait_until_rolled_out(kube):
    while True:
        web = kube.get(f"{DEPLOYMENTS}/web")
        counts = [web["status"].get(f"{key}eplicas") for key in ("r", "updatedR", "readyR")]
        if (
            web["status"].get("observedGeneration") == web["metadata"]["generation"]
            and counts == [1] * 3
        ):
            return
        time.sleep(0.05)


def roll_out(lab, times):
    with kube_of(lab) as kube:
        for _ in range(times):
            change = {"spec": {"template": {"metadata": {"annotations": {"at": str(time.time())}}}}}
            kube.request(
                "PATCH", f"{DEPLOYMENTS}/web", body=change, content="application/merge-patch+json"
            )
            wait_until_rolled_out(kube)
            kube.request("DELETE", "/api/v1/namespaces/default/events")  # as after their hour


def restart(lab, times):
    for _ in range(times):
        for action in ("kube stop", "kube start"):
            labkit(lab, action)
        with kube_of(lab) as kube:
            wait_until_rolled_out(kube)


def size(lab):
    """Return what the lab's Python processes hold together, once they are quiet."""
    time.sleep(5)
    totals = Counter()
    for process in (Path(f"/proc/{pid}") for pid in lab.family()):
        with contextlib.suppress(OSError):
            if b"labkit.daemon" in (process / "cmdline").read_bytes():
                memory_kb = re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]
                totals += {
                    "processes": 1,
                    "descriptors": len(os.listdir(process / "fd")),
                    "threads": len(os.listdir(process / "task")),
                    "mounts": (process / "mounts").read_text().count("\n"),
                    "MB": int(memory_kb) / 1000,
                }
    return totals


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("use", "first", "times"), [(roll_out, 150, 200), (restart, 10, 100)])
def test_only_bounded_caches_grow(lab, use, first, times):
    use(lab, first)
    before = size(lab)
    use(lab, times)
    after = size(lab)
    assert before["processes"] >= 2
    assert not after - before - ALLOWED, (before, after)
