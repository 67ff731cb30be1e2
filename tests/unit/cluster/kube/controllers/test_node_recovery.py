"""A node that counted as lost comes back: nobody calls it lost again because of old news."""

import random

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.cluster.kube.controllers.node_lifecycle import GRACE_S, NodeLifecycleController
from labkit.daemon.http.routing import build_app
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.controlplane.kubelet_endpoints import KubeletEndpoints
from tests.support.memory_store import MemoryStore


@pytest.mark.parametrize("asked_another_server", [False, True])
async def test_a_node_that_returns_is_ready_and_stays_so(asked_another_server):
    store = MemoryStore()
    servers = [await Cluster.open(store, random.Random(seed), shared=True) for seed in (1, 2)]
    decider = servers[0]
    endpoints = [KubeletEndpoints(server, lambda: 0.0, None, lambda _: None) for server in servers]
    app = build_app(None, endpoints[asked_another_server].routes())
    body = {"status": {"capacity": {"cpu": "2"}}, "labels": {}}
    try:
        async with TestClient(TestServer(app)) as client:
            assert (await client.post("/nodes/kube-1", json=body)).status == 200
            await decider.read_barrier()
            decider.view.silence = {"kube-1": GRACE_S + 1}
            lost = NodeLifecycleController().reconcile(decider.view, "nodes/kube-1", decider.now())
            await decider.commit(lost.writes)
            assert not is_condition_true(decider.view.value("nodes/kube-1")["status"], "Ready")

            outcomes = []
            decider.subscribe(lambda update: outcomes.append(decide(update)))

            def decide(update):
                if not update.key.startswith("nodes/"):
                    return []
                return (
                    NodeLifecycleController()
                    .reconcile(decider.view, update.key, decider.now())
                    .events
                )

            assert (await client.post("/nodes/kube-1", json=body)).status == 200
            await decider.read_barrier()
        assert is_condition_true(decider.view.value("nodes/kube-1")["status"], "Ready")
        assert [] in outcomes
        assert not any(outcomes)
    finally:
        for server in servers:
            await server.close()
