"""A cluster where there are no namespaces: its nodes are entries, its pods run in thought."""

import json
import shutil
import subprocess
import sys
import time

import pytest

from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.controller import NEW, Running, Write
from tests.lab.conftest import Lab

pytestmark = pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")


def test_a_hollow_lab_has_a_cluster_of_hollow_nodes(short_tmp):
    lab = Lab(short_tmp)
    command = [sys.executable, "-m", "labkit.daemon", "--mode=hollow"]
    quiet = subprocess.DEVNULL
    lab.process = subprocess.Popen(command, env=lab.env, stdin=quiet, stdout=quiet, stderr=quiet)
    try:
        end = time.monotonic() + 60
        while not lab.paths.lab_socket.exists():
            assert time.monotonic() < end, lab.log()
            time.sleep(0.05)
        status, answer = lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)
        assert (status, answer["hollow"]) == (200, 2), answer
        kubectl = ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig)]
        for args in (
            ["create", "deployment", "web", "--image=nginx", "--replicas=5"],
            ["rollout", "status", "deployment/web", "--timeout=20s"],
        ):
            subprocess.run([*kubectl, *args], check=True, capture_output=True)
        result = subprocess.run(
            [*kubectl, "get", "pods", "-o", "json"], check=True, capture_output=True
        )
        nodes = {pod["spec"]["nodeName"] for pod in json.loads(result.stdout)["items"]}
        assert nodes == {"hollow-1", "hollow-2"}
        a_controller_of_ones_own_keeps_pods_there(lab, kubectl)
    finally:
        lab.down()


PODSET = """
apiVersion: labkit.example/v1
kind: PodSet
metadata: {name: own}
spec: {replicas: 2, template: {spec: {containers: [{name: c, image: nginx}]}}}
"""


def a_controller_of_ones_own_keeps_pods_there(lab, kubectl):
    """The function is a learner's; what calls it is what calls labkit's own controllers."""

    def reconcile(view, key, now):
        pod_set = view.value(key)
        existing = {pod.key for pod in view.every("pods", "pods/default/own-")}
        names = [f"own-{number}" for number in range(pod_set["spec"]["replicas"] if pod_set else 0)]
        spec = pod_set["spec"]["template"]["spec"] if pod_set else None
        missing = [name for name in names if f"pods/default/{name}" not in existing]
        ended = sorted(existing - {f"pods/default/{name}" for name in names})
        return [
            Write(f"pods/default/{name}", {"metadata": {"name": name}, "spec": spec}, NEW)
            for name in missing
        ] + [Write(key, None) for key in ended]

    def names():
        args = [*kubectl, "get", "pods", "-o", "name"]
        output = subprocess.run(args, check=True, capture_output=True, text=True).stdout.split()
        return [name for name in output if "/own-" in name]

    def until(expected):
        end = time.monotonic() + 60
        while names() != expected:
            assert time.monotonic() < end, (names(), list(running.told))
            time.sleep(0.1)

    context = read_context(Selection(lab.paths), config=str(lab.paths.kubeconfig))
    running = Running(
        lambda: KubeClient(context, selection=Selection.from_environment()), reconcile
    )
    try:
        subprocess.run([*kubectl, "apply", "-f", "-"], check=True, input=PODSET.encode())
        until(["pod/own-0", "pod/own-1"])
        subprocess.run([*kubectl, "delete", "pod", "own-0", "--wait=false"], check=True)
        until(["pod/own-0", "pod/own-1"])
        subprocess.run([*kubectl, "delete", "podset", "own"], check=True)
        until([])
    finally:
        running.close()
