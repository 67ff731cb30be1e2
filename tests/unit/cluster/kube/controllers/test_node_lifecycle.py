"""The conditions and taints of nodes, and the eviction of their pods.

It follows kubernetes.io/docs/concepts/scheduling-eviction/taint-and-toleration and
kubernetes.io/docs/reference/node/node-status.
"""

import pytest

from labkit.cluster.kube.controllers.node_lifecycle import (
    GRACE_S,
    NodeLifecycleController,
    TaintEvictionController,
)
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL
from tests.unit.cluster.kube.controllers.kit import Store, pod_spec

NODE, POD = "nodes/n", "pods/default/p"
UNREACHABLE = "node.kubernetes.io/unreachable"


@pytest.fixture
def store():
    store = Store(NodeLifecycleController(), TaintEvictionController())
    conditions = "{type: Ready, status: 'True'}, {type: NetworkUnavailable, status: 'False'}"
    store.create(NODE, f"spec: {{podCIDR: 10.244.0.0/24}}, status: {{conditions: [{conditions}]}}")
    return store


def run_pod(store, tolerations=""):
    store.create(POD, pod_spec(f"tolerations: [{tolerations}]"))
    store.run(POD)


def miss_heartbeats(store, seconds=GRACE_S + 1):
    store.view.silence = {"n": seconds}
    store.advance(2)


def taints(store):
    return [(item["key"], item["effect"]) for item in store[NODE]["spec"].get("taints", ())]


def test_a_silent_node_becomes_unknown_and_tainted_until_it_reports_again(store):
    run_pod(store, "{operator: Exists}")
    miss_heartbeats(store, GRACE_S - 1)
    assert (taints(store), store.events) == ([], [])
    miss_heartbeats(store)
    assert store.condition(NODE, "Ready") == ("Unknown", "NodeStatusUnknown")
    assert store.condition(NODE, "NetworkUnavailable", "status") == ("False",)
    assert store.condition(POD, "Ready", "status") == ("False",)
    assert taints(store) == [(UNREACHABLE, "NoSchedule"), (UNREACHABLE, "NoExecute")]
    assert store.messages("NodeNotReady") == ["Node n status is now: NodeNotReady"]
    miss_heartbeats(store, 0)
    assert taints(store) == []


def test_a_hollow_node_needs_no_heartbeats(store):
    store.patch(NODE, f"metadata: {{labels: {{{HOLLOW_LABEL}: 'true'}}}}")
    miss_heartbeats(store)
    assert taints(store) == []


@pytest.mark.parametrize(
    ("change", "undo", "key"),
    [
        ("spec: {unschedulable: true}", "spec: {unschedulable: null}", "unschedulable"),
        (
            "status: {conditions: [{type: DiskPressure, status: 'True'}]}",
            "status: {conditions: null}",
            "disk-pressure",
        ),
    ],
)
def test_a_taint_reflects_the_state_of_a_node_beside_the_users_taints(store, change, undo, key):
    store.patch(NODE, "spec: {taints: [{key: gpu, effect: NoSchedule}]}")
    store.patch(NODE, change)
    assert taints(store) == [("gpu", "NoSchedule"), (f"node.kubernetes.io/{key}", "NoSchedule")]
    store.patch(NODE, undo)
    assert taints(store) == [("gpu", "NoSchedule")]


def test_a_pod_is_evicted_from_an_unreachable_node_after_its_toleration_seconds(store):
    run_pod(store, f"{{key: {UNREACHABLE}, operator: Exists, tolerationSeconds: 20}}")
    miss_heartbeats(store)
    store.advance(19)
    assert store.pods() == [POD]
    store.advance(1)
    assert store.pods() == []
    assert store.condition(POD, "DisruptionTarget") == ("True", "DeletionByTaintManager")
    assert store.messages("TaintManagerEviction") == ["Marking for deletion Pod default/p"]


@pytest.mark.parametrize(
    ("effect", "toleration", "stays"),
    [
        ("NoSchedule", "", True),
        ("NoExecute", "", False),
        ("NoExecute", "{key: gpu, operator: Exists}", True),
        ("NoExecute", "{key: other, operator: Exists}", False),
    ],
)
def test_a_pod_on_a_tainted_node_must_tolerate_no_execute(store, effect, toleration, stays):
    store.patch(NODE, f"spec: {{taints: [{{key: gpu, effect: {effect}}}]}}")
    store.create(POD, pod_spec(f"nodeName: n, tolerations: [{toleration}]"))
    assert bool(store.pods()) is stays
