"""Three control-plane nodes: what holds when one is lost, and what is said when two are."""

import json
import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lab.conftest import private_lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]
NODES = {"kube-1", "kube-2", "kube-3"}


@pytest.fixture(scope="module")
def lab():
    """It begins with one API server, and grows."""
    with private_lab() as lab:
        status, answer = lab.request("POST", "/v1/kube", {}, lab=True)
        assert status == 200, answer
        read(lab, "serviceaccount", "default")
        run = run_kubectl(lab, "run", "early", "--image", "busybox", "--", "sleep", "1d")
        assert run.returncode == 0, run.stderr
        until(lambda: started(lab), lab.log)
        lab.early = started(lab)
        with ThreadPoolExecutor(1) as pool:
            growth = pool.submit(lab.request, "POST", "/v1/kube", {"control_planes": 3}, lab=True)
            lab.statuses_while_growing = set()
            while not growth.done():
                lab.statuses_while_growing.add(lab.request("GET", "/v1/kube", lab=True)[0])
                time.sleep(0.05)
        status, answer = growth.result()
        assert status == 200, answer
        yield lab


def run_kubectl(lab, *args, given=None):
    return subprocess.run(
        ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig), *args],
        capture_output=True,
        text=True,
        timeout=60,
        input=given or "",
        check=False,
    )


def until(condition, reason):
    """Wait for a state itself, for as long as a slow machine may need."""
    end = time.monotonic() + 60
    while not (value := condition()):
        assert time.monotonic() < end, reason()
        time.sleep(0.2)
    return value


def read(lab, *args):
    """What kubectl prints, asked again while nobody answers, as people do."""
    done = until(
        lambda: (result := run_kubectl(lab, "get", *args)).returncode == 0 and result,
        lambda: run_kubectl(lab, "get", *args).stderr + lab.log(),
    )
    return done.stdout


def chaos(lab, action, *nodes):
    body = {"action": action, "nodes": nodes}
    status, answer = lab.request("POST", "/v1/chaos", body, lab=True)
    assert status < 300, answer
    return answer["nodes"][0] if nodes else ""


def servers(lab):
    endpoints = json.loads(read(lab, "endpoints", "kubernetes", "-o", "json"))
    return {address["ip"] for subset in endpoints["subsets"] for address in subset["addresses"]}


def wait_for_all_servers(lab):
    until(lambda: len(servers(lab)) == 3, lambda: f"{servers(lab)}{lab.log()}")


def holder(lab):
    lease = read(lab, "lease", "-n", "kube-system", "kube-controller-manager", "-o", "json")
    return json.loads(lease)["spec"]["holderIdentity"].partition("_")[0]


def started(lab):
    """The container of the pod that was there before, once it runs."""
    status = json.loads(read(lab, "pod", "early", "-o", "json"))["status"]
    return [
        (container_status["containerID"], container_status["restartCount"])
        for container_status in status.get("containerStatuses", ())
        if "running" in container_status["state"]
    ]


def test_pods_keep_running_when_the_control_plane_grows_to_three(lab):
    wait_for_all_servers(lab)
    assert started(lab) == lab.early
    status, answer = lab.request("POST", "/v1/kube", {"control_planes": 5}, lab=True)
    assert (status, "only a single control plane can grow" in str(answer)) == (409, True)


def test_the_status_is_available_while_the_control_process_is_replaced(lab):
    assert lab.statuses_while_growing == {200}


def test_each_node_has_an_api_server_and_one_holds_the_leader_lease(lab):
    wait_for_all_servers(lab)
    assert holder(lab) in NODES
    nodes = json.loads(read(lab, "nodes", "-o", "json"))["items"]
    assert len({node["spec"]["podCIDR"] for node in nodes}) == 3
    assert lab.request("GET", "/v1/raft", lab=True)[0] == 200


def test_nothing_is_lost_when_the_leader_dies_during_an_apply(lab):
    wait_for_all_servers(lab)
    names = [f"piece-{number}" for number in range(100)]
    items = [
        {"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": name}} for name in names
    ]
    text = json.dumps({"kind": "List", "apiVersion": "v1", "items": items})
    command = ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig), "apply", "-f", "-"]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as applying:
        applying.stdin.write(text)
        applying.stdin.close()
        first = applying.stdout.readline()
        lost = chaos(lab, "kill", "leader")
        output = first + applying.stdout.read()
        applying.wait(60)
    acknowledged = {line.split()[0] for line in output.splitlines() if line.endswith("created")}
    existing = set(read(lab, "configmaps", "-o", "name").split())
    assert acknowledged <= existing
    until(lambda: holder(lab) != lost, lab.log)
    done = until(
        lambda: (
            (result := run_kubectl(lab, "apply", "-f", "-", given=text)).returncode == 0 and result
        ),
        lab.log,
    )
    assert len(done.stdout.splitlines()) == 100
    assert {f"configmap/{name}" for name in names} <= set(read(lab, "cm", "-o", "name").split())
    chaos(lab, "restart", lost)
    wait_for_all_servers(lab)


def test_the_first_change_after_a_lost_leader_is_made(lab):
    wait_for_all_servers(lab)
    lost = chaos(lab, "kill", "leader")
    result = run_kubectl(lab, "create", "configmap", "next")
    assert result.returncode == 0, result.stderr
    until(lambda: holder(lab) != lost, lab.log)
    chaos(lab, "restart", lost)
    wait_for_all_servers(lab)


def test_without_a_quorum_requests_fail_with_etcds_timeout_error(lab):
    wait_for_all_servers(lab)
    for node in ("kube-2", "kube-3"):
        chaos(lab, "kill", node)
    alone = "etcdserver: request timed out"
    for args in (("get", "nodes"), ("create", "configmap", "never")):
        until(lambda argv=args: alone in run_kubectl(lab, *argv).stderr, lab.log)
    for node in ("kube-2", "kube-3"):
        chaos(lab, "restart", node)
    wait_for_all_servers(lab)
    assert run_kubectl(lab, "create", "configmap", "after").returncode == 0


def test_no_request_goes_to_a_partitioned_api_server(lab):
    wait_for_all_servers(lab)
    chaos(lab, "partition", "kube-3")
    until(lambda: len(servers(lab)) == 2, lambda: f"{servers(lab)}{lab.log()}")
    chaos(lab, "heal")
    wait_for_all_servers(lab)


def test_all_api_servers_recover_their_state_after_their_process_is_killed(lab):
    wait_for_all_servers(lab)
    assert run_kubectl(lab, "create", "configmap", "kept").returncode == 0
    pid, _ = json.loads((lab.paths.home / "kube/control.lock").read_text())
    os.kill(pid, signal.SIGKILL)
    assert "configmap/kept" in read(lab, "configmaps", "-o", "name")
    wait_for_all_servers(lab)
