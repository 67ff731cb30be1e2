"""`kubectl drain` evicts a node's pods together. No kubelet runs, so no evicted pod goes away."""

import pytest

from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server


@pytest.fixture
def sandbox(tmp_path):
    with api_server(tmp_path) as kubeconfig, Sandbox(kubeconfig, tmp_path, "drain") as sandbox:
        spec = {"containers": [{"name": "web", "image": "busybox"}], "nodeName": "drain"}
        sandbox.create(
            "/api/v1/namespaces/drain/pods", "guarded", {"labels": {"a": "b"}}, spec=spec
        )
        yield sandbox


def terminating_pods(sandbox):
    pods = sandbox.client.get("/api/v1/namespaces/drain/pods")["items"]
    return {pod["metadata"]["name"] for pod in pods if "deletionTimestamp" in pod["metadata"]}


def test_an_eviction_does_not_wait_for_the_previous_pod_to_end(sandbox):
    status, _ = sandbox.run("drain NAME --force --timeout 1ms")
    assert status == 1
    assert terminating_pods(sandbox) == {"guarded", "web"}


def test_a_budget_delays_only_the_pods_that_it_selects(sandbox):
    running = "status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}"
    assert not sandbox.run(f'patch pod guarded --subresource status --type merge -p "{running}"')[0]
    assert not sandbox.run("create poddisruptionbudget one --selector a=b --min-available 1")[0]
    status, _ = sandbox.run("drain NAME --force --timeout 1ms")
    assert status == 1
    assert terminating_pods(sandbox) == {"web"}


def test_a_drain_ends_when_all_pods_are_gone(sandbox):
    status, _ = sandbox.run("drain NAME --force --grace-period 0")
    assert status == 0
    assert sandbox.client.get("/api/v1/namespaces/drain/pods")["items"] == []
