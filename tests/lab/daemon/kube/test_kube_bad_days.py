"""Pods when the processes behind them are killed: they go on, and none is doubled."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import time
import urllib.request

import pytest

from tests.lab.conftest import private_lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]
NODES = ("kube-1", "kube-2")

DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "replicas": 3,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "busybox", "image": "busybox", "command": ["sleep", "1d"]}],
            },
        },
    },
}


@pytest.fixture(scope="module")
def lab():
    """A cluster of two nodes, on which three pods run."""
    with private_lab() as lab:
        lab.ok("pull", "-q", "busybox")
        status, answer = lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)
        assert status == 200, answer
        manifest = lab.folder / "web.json"
        manifest.write_text(json.dumps(DEPLOYMENT))
        kubectl(lab, "apply", "-f", str(manifest))
        settled(lab, 3)
        yield lab


def kubectl(lab, *args):
    """Asked again while nobody answers, as people do."""
    end = time.monotonic() + 60
    while True:
        result = subprocess.run(
            ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig), *args],
            capture_output=True,
            text=True,
            timeout=60,
            stdin=subprocess.DEVNULL,
        ) if lab.paths.kubeconfig.exists() else None  # fmt: skip
        if result is not None and result.returncode == 0:
            return result.stdout
        assert time.monotonic() < end, result.stderr if result is not None else "no kubeconfig"
        time.sleep(0.2)


def containers(lab):
    """Every container of a pod that runs on any node: {id: (pod, container)}."""
    actual_containers = {}
    for node in NODES:
        result = subprocess.run(
            ["docker", "ps", "--no-trunc", "--format", "{{.ID}} {{.Names}}"],
            env={**lab.env, "DOCKER_HOST": f"unix://{lab.paths.run}/nodes/{node}/docker.sock"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == 0, result.stderr
        for row in result.stdout.splitlines():
            identifier, name = row.split()
            actual_containers[identifier] = tuple(name.split("_")[1:3][::-1])
    return actual_containers


def settled(lab, replicas):
    """The containers, once exactly `replicas` pods run, each with its sandbox and no more."""
    end, reason = time.monotonic() + 90, ""
    while time.monotonic() < end:
        pods = json.loads(kubectl(lab, "get", "pods", "-o", "json"))["items"]
        expected = sorted(
            (pod["metadata"]["name"], name) for pod in pods for name in ("POD", "busybox")
        )
        ready = json.loads(kubectl(lab, "get", "deployment", "web", "-o", "json"))["status"]
        with contextlib.suppress(AssertionError):
            existing = containers(lab)
            reason = f"pods {expected}, containers {sorted(existing.values())}, status {ready}"
            if len(pods) == ready.get("readyReplicas", 0) == replicas and (
                sorted(existing.values()) == expected
            ):
                return existing
        time.sleep(0.2)
    raise AssertionError(reason + lab.log())


def kill_control(lab):
    pid, _ = json.loads((lab.paths.home / "kube/control.lock").read_text())
    os.kill(pid, signal.SIGKILL)


def kill_daemon(lab):
    lab.kill()
    lab.start()


def test_pods_outlive_the_control_process(lab):
    before = settled(lab, 3)
    kill_control(lab)
    assert settled(lab, 3) == before


def test_pods_outlive_the_daemon(lab):
    before = settled(lab, 3)
    kill_daemon(lab)
    assert settled(lab, 3) == before


def test_scaling_converges_while_the_daemon_and_control_process_are_killed(lab):
    for replicas in (8, 2, 7, 3):
        for kill in (kill_control, kill_daemon):
            kubectl(lab, "scale", "deployment", "web", f"--replicas={replicas}")
            kill(lab)
        settled(lab, replicas)


def test_a_node_that_dies_and_comes_back_runs_its_pods_again(lab):
    settled(lab, 3)
    assert (
        lab.request("POST", "/v1/chaos", {"action": "kill", "nodes": ["kube-2"]}, lab=True)[0] < 300
    )
    body = {"action": "restart", "nodes": ["kube-2"]}
    status, answer = lab.request("POST", "/v1/chaos", body, lab=True)
    assert status < 300, answer
    settled(lab, 3)
    assert re.search(r" 1 \(\S+ ago\) ", kubectl(lab, "get", "pods"))


@pytest.mark.slow  # kubelets wait for 20 s before they ask for another way to the API
def test_a_balancer_answers_while_the_node_that_carried_it_is_dead(lab):
    serve = "mkdir /w; hostname > /w/index.html; exec httpd -f -h /w"
    overrides = json.dumps({"spec": {"nodeName": "kube-2"}})  # the first node carries the address
    kubectl(
        lab, "run", "door", "--image=busybox", f"--overrides={overrides}", "--", "sh", "-c", serve
    )
    kubectl(lab, "expose", "pod", "door", "--port=80", "--type=LoadBalancer")

    def answers():
        entrances = lab.request("GET", "/v1/kube", lab=True)[1]["entrances"]
        for item in entrances:
            if item["service"] == "default/door" and item["balancer"]:
                with (
                    contextlib.suppress(OSError),
                    urllib.request.urlopen(
                        f"http://127.0.0.1:{item['local_port']}/", timeout=5
                    ) as response,
                ):
                    return response.read().startswith(b"door")
        return False

    def until_it_answers():
        end = time.monotonic() + 60
        while not answers():
            assert time.monotonic() < end, lab.log()
            time.sleep(0.2)

    until_it_answers()
    chaos = {"action": "kill", "nodes": ["kube-1"]}
    assert lab.request("POST", "/v1/chaos", chaos, lab=True)[0] < 300
    try:
        until_it_answers()
    finally:
        chaos["action"] = "restart"
        assert lab.request("POST", "/v1/chaos", chaos, lab=True)[0] < 300
        kubectl(lab, "delete", "pod,service", "door", "--now")
    settled(lab, 3)


def test_a_stopped_cluster_goes_on_where_it_was(lab):
    uid = kubectl(lab, "get", "deployment", "web", "-o", "jsonpath={.metadata.uid}")
    assert lab.request("POST", "/v1/kube/stop", lab=True)[0] == 200
    assert not lab.paths.kubeconfig.exists()
    assert lab.request("GET", "/v1/kube", lab=True)[1]["state"] == "stopped"
    assert lab.request("POST", "/v1/kube", {}, lab=True)[0] == 200
    settled(lab, 3)
    assert kubectl(lab, "get", "deployment", "web", "-o", "jsonpath={.metadata.uid}") == uid


def test_links_and_addresses_go_with_their_pods(lab):
    kubectl(lab, "scale", "deployment", "web", "--replicas=0")
    settled(lab, 0)
    _, nodes = lab.request("GET", "/v1/nodes", lab=True)
    for node in nodes:
        if node["name"] in NODES:
            command = ["nsenter", "-t", str(node["anchor_pid"]), "-n", "ip", "-o", "link"]
            links = subprocess.run(command, capture_output=True, text=True, check=True).stdout
            assert " pod" not in links
