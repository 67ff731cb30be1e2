"""A node's reports count only for its own pods, as with the NodeRestriction admission plugin."""

import random

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.daemon.http.routing import build_app
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.controlplane.kubelet_endpoints import KubeletEndpoints
from tests.support.memory_store import MemoryStore

KEY = "pods/default/web"
CONTAINERS = [{"name": "web", "image": "busybox"}]


@pytest.mark.parametrize(("node", "phase"), [("kube-1", "Failed"), ("kube-2", "Pending")])
async def test_only_a_pods_own_node_can_report_its_status(node, phase):
    cluster = await Cluster.open(MemoryStore(), random.Random(1))
    pod = {"metadata": {"name": "web"}, "spec": {"nodeName": "kube-1", "containers": CONTAINERS}}
    await cluster.create("pods", pod)
    uid = cluster.registry.get_latest(KEY)["metadata"]["uid"]
    endpoints = KubeletEndpoints(cluster, lambda: 0.0, None, lambda _: None)
    async with TestClient(TestServer(build_app(None, endpoints.routes()))) as client:
        report = {"statuses": [[KEY, uid, {"phase": "Failed"}]]}
        assert (await client.post(f"/nodes/{node}/reports", json=report)).status == 200
    assert cluster.registry.get_latest(KEY)["status"]["phase"] == phase
