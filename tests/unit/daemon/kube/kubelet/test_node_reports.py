"""What a kubelet reports about its node: registration, heartbeats, usage and pressure.

Follows "Nodes", "Node Status" and "Node-pressure Eviction" at kubernetes.io.
"""

import logging
import random

import pytest

from labkit.base.errors import Unavailable
from labkit.daemon.kube.kubelet.node_status import conditions, node_status, pressures
from labkit.daemon.kube.kubelet.usage import working_set_bytes
from tests.unit.daemon.kube.kubelet.fake_engine import INFO
from tests.unit.daemon.kube.kubelet.fake_node import NODE_ADDRESS, pod

MIB = 1 << 20


def test_a_node_registers_with_its_labels_capacity_and_versions(node):
    [registration] = node.start().api.bodies("")
    labels = {"kubernetes.io/hostname": "n1", "kubernetes.io/os": "linux", "zone": "a"}
    assert registration["labels"].items() >= labels.items()
    status = registration["status"]
    assert status["capacity"].items() >= {"cpu": "2", "memory": "4194304Ki", "pods": "110"}.items()
    assert {"type": "InternalIP", "address": NODE_ADDRESS} in status["addresses"]
    assert status["nodeInfo"]["containerRuntimeVersion"] == "docker://29.0.0"


def test_tagged_images_are_listed_largest_first():
    images = [
        {"RepoTags": ["a:1"], "Size": 1},
        {"RepoTags": ["b:1"], "RepoDigests": ["b@sha256:2"], "Size": 2},
        {"RepoTags": [], "Size": 3},
    ]
    assert node_status("n", "", INFO, images, 0, "")["images"] == [
        {"names": ["b@sha256:2", "b:1"], "sizeBytes": 2},
        {"names": ["a:1"], "sizeBytes": 1},
    ]


def test_only_a_changed_condition_gets_a_new_transition_time():
    healthy = conditions(0)
    later = conditions(60, healthy, ["memory"])
    assert (pressures(healthy), pressures(later)) == (set(), {"MemoryPressure"})
    assert [(item["reason"], item["lastTransitionTime"]) for item in later] == [
        ("KubeletHasInsufficientMemory", "1970-01-01T00:01:00Z"),
        ("KubeletHasNoDiskPressure", "1970-01-01T00:00:00Z"),
        ("KubeletHasSufficientPID", "1970-01-01T00:00:00Z"),
        ("KubeletReady", "1970-01-01T00:00:00Z"),
    ]


def test_a_kubelet_registers_as_soon_as_the_api_server_responds(node):
    node.api.is_down = True
    node.start().run(5)
    node.api.is_down = False
    assert len(node.run(2).api.bodies("")) == 1


def test_a_failed_setup_is_undone_and_tried_again(node):
    node.links.open.side_effect = [Unavailable("no bridge"), None]
    node.start().run()
    assert node.worker.close.call_count == 1
    assert node.apply(pod()).status()["phase"] == "Running"


def test_the_lease_is_renewed_every_ten_seconds(node):
    node.start().run(35)
    assert (len(node.api.bodies("/alive")), len(node.api.bodies(""))) == (3, 1)


def test_a_deleted_node_registers_again(node):
    node.start().api.delete("nodes/n1")
    assert node.run(11).api.view.value("nodes/n1")


def test_an_outage_is_logged_once(node, caplog):
    caplog.set_level(logging.INFO, "labkit.kubelet")
    node.start().api.go_down()
    node.run(15)
    assert caplog.messages == ["n1 cannot reach its API server: connection refused"]


def test_usage_is_reported_from_a_containers_second_reading_on(node):
    container = node.apply(pod()).container()
    container.cores, container.memory_bytes = 0.25, 5 * MIB
    first, second = node.run(12).api.bodies("/usage")
    assert first["pods"] == {}
    usage = [pytest.approx(250_000_000), 5 * MIB]
    assert (second["pods"], second["node"]) == ({"web-uid": {"c": usage}}, usage)


@pytest.mark.parametrize("cache_field", ["inactive_file", "total_inactive_file"])
def test_the_working_set_leaves_out_inactive_page_cache(cache_field):
    assert working_set_bytes({"memory_stats": {"usage": 10, "stats": {cache_field: 3}}}) == 7


def test_memory_pressure_evicts_the_pod_with_the_largest_excess(node):
    for name, size in (("small", MIB), ("large", 9 * MIB)):
        node.apply(pod(name)).container(of=name).memory_bytes = size
    node.api.eviction_rules = "memory.available<2Gi"
    node.run(12)
    assert [body["lacking"] for body in node.api.bodies("/usage")] == [[], ["memory"]]
    assert (node.status("small")["phase"], node.status("large")["reason"]) == ("Running", "Evicted")
    assert "available: 1048576Ki" in node.status("large")["message"]
    assert node.container(of="large").stop_timeouts == [0]


def test_a_pod_is_evicted_when_its_empty_dir_outgrows_the_size_limit(node):
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    node.apply(pod(container=mounts, volumes=[{"name": "v", "emptyDir": {"sizeLimit": "1Ki"}}]))
    assert node.run(10).status()["phase"] == "Running"
    (node.file("/v") / "data").write_bytes(random.Random(0).randbytes(65536))
    assert node.run(10).status()["message"].startswith('Usage of EmptyDir volume "v" exceeds')
    assert not node.mounts.keys() - {"/var/lib/docker/kubelet/memory"}
