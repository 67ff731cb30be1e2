"""The DaemonSet controller, as in kubernetes.io/docs/concepts/workloads/controllers/daemonset.

The rules for taints are those of NodeShouldRunDaemonPod in pkg/controller/daemon.
"""

import pytest

from labkit.cluster.kube.controllers.daemonset import DaemonSetController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, name_of, pod_spec, template

AGENT, REVISIONS = "daemonsets.apps/default/agent", "controllerrevisions.apps"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
ON_SSD = "nodeSelectorTerms: [matchExpressions: [{key: disk, operator: In, values: [ssd]}]]"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def deploy(pod="", fields="", nodes="ab"):
    store = Store(DaemonSetController())
    for node in nodes:
        store.create(f"nodes/{node}", "metadata: {labels: {disk: ssd}}" if node == "a" else "")
    store.create(AGENT, f"spec: {{{SELECTOR}, {template(pod)}, {fields}}}")
    return store


def target(store, pod):
    [term] = store[pod]["spec"]["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"]
    [field] = term["matchFields"]
    assert (field["key"], field["operator"]) == ("metadata.name", "In")
    return field["values"][0]


def nodes(store):
    return sorted(target(store, pod) for pod in store.pods())


def run_all(store):
    for pod in store.pods():
        store.run(pod, target(store, pod))


def images(store):
    return sorted(store[pod]["spec"]["containers"][0]["image"] for pod in store.pods())


def set_image(store, image):
    store.patch(AGENT, f"spec: {{{template(image=image)}}}")


def taint(store, node, effect):
    store.patch(f"nodes/{node}", f"spec: {{taints: [{{key: gpu, effect: {effect}}}]}}")


def revisions(store):
    """Return the revision number of each image in the history."""
    values = [store[key] for key in store.list(REVISIONS)]
    return {
        value["data"]["spec"]["template"]["spec"]["containers"][0]["image"]: value["revision"]
        for value in values
    }


def test_pods_follow_the_nodes_as_they_come_and_go():
    store = deploy()
    _, on_b = store.pods()
    store.create("nodes/c")
    store.delete("nodes/b")
    assert nodes(store) == ["a", "c"]
    assert store.messages("SuccessfulDelete") == [f"Deleted pod: {name_of(on_b)}"]


@pytest.mark.parametrize(
    "placement",
    ["nodeSelector: {disk: ssd}", f"affinity: {{nodeAffinity: {{{REQUIRED}: {{{ON_SSD}}}}}}}"],
)
def test_pods_follow_the_labels_of_the_nodes(placement):
    store = deploy(placement)
    assert nodes(store) == ["a"]
    store.patch("nodes/b", "metadata: {labels: {disk: ssd}}")
    store.patch("nodes/a", "metadata: {labels: {disk: hdd}}")
    assert nodes(store) == ["b"]


def test_a_node_name_in_the_template_means_one_pod():
    assert nodes(deploy("nodeName: b")) == ["b"]


def test_a_pod_keeps_the_preferred_affinity_of_its_template():
    store = deploy(f"affinity: {{nodeAffinity: {{{PREFERRED}: [weight: 1]}}}}", nodes="a")
    assert PREFERRED in store[store.pods()[0]]["spec"]["affinity"]["nodeAffinity"]


@pytest.mark.parametrize(
    ("effect", "tolerations", "stays", "returns"),
    [
        ("PreferNoSchedule", "", True, True),
        ("NoSchedule", "", True, False),
        ("NoExecute", "", False, False),
        ("NoExecute", "tolerations: [{key: gpu, operator: Exists}]", True, True),
    ],
)
def test_only_no_execute_evicts_but_no_schedule_blocks_a_new_pod(
    effect, tolerations, stays, returns
):
    store = deploy(tolerations, nodes="a")
    taint(store, "a", effect)
    assert bool(store.pods()) is stays
    for pod in store.pods():
        store.delete(pod)
    assert bool(store.pods()) is returns


def test_a_pod_tolerates_an_unhealthy_or_cordoned_node():
    store = deploy(nodes="a")
    tolerations = store[store.pods()[0]]["spec"]["tolerations"]
    assert {item["key"].removeprefix("node.kubernetes.io/") for item in tolerations} == {
        "not-ready", "unreachable", "disk-pressure", "memory-pressure", "pid-pressure",
        "unschedulable",
    }  # fmt: skip


def test_the_newer_of_two_pods_on_a_node_is_deleted():
    store = deploy(nodes="a")
    before = store.pods()
    store.create(
        "pods/default/extra", f"metadata: {{labels: {{app: a}}}}, {pod_spec('nodeName: a')}"
    )
    assert store.pods() == before


def test_the_status_counts_nodes():
    store = deploy(fields="minReadySeconds: 10", nodes="abc")
    store.run(store.pods()[0], "a")
    taint(store, "c", "NoSchedule")
    assert store[AGENT]["status"] == {
        "desiredNumberScheduled": 2,
        "currentNumberScheduled": 2,
        "updatedNumberScheduled": 2,
        "numberMisscheduled": 1,
        "numberReady": 1,
        "numberUnavailable": 2,
        "observedGeneration": 1,
    }
    store.advance(10)
    assert store.status(AGENT, "numberAvailable", "numberUnavailable") == (1, 1)


@pytest.mark.parametrize(
    ("strategy", "updated"),
    [
        ("", 1),
        ("rollingUpdate: {maxUnavailable: 2}", 2),
        ("rollingUpdate: {maxUnavailable: 50%}", 2),
        ("type: OnDelete", 0),
    ],
)
def test_an_update_replaces_as_many_pods_at_once_as_its_strategy_allows(strategy, updated):
    store = deploy(fields=f"updateStrategy: {{{strategy}}}", nodes="abc")
    run_all(store)
    set_image(store, "v2")
    store.stop_terminating()
    assert images(store) == ["v1"] * (3 - updated) + ["v2"] * updated
    assert store.status(AGENT, "updatedNumberScheduled") == (updated,)


def test_an_update_goes_on_when_the_new_pod_has_been_ready_for_min_ready_seconds():
    store = deploy(fields="minReadySeconds: 10")
    run_all(store)
    store.advance(10)
    set_image(store, "v2")
    store.stop_terminating()
    store.run(store.pods()[-1], "a")
    store.advance(9)
    assert images(store) == ["v1", "v2"]
    store.advance(1)
    assert images(store) == ["v2"]


def test_unavailable_pods_are_all_updated_at_once():
    store = deploy()
    set_image(store, "v2")
    assert images(store) == ["v2", "v2"]


def test_a_set_that_is_being_deleted_creates_no_pods():
    store = deploy(nodes="")
    store.delete(AGENT, "Foreground")
    store.create("nodes/a")
    assert store.pods() == []


def test_a_rollback_renumbers_its_revision_and_the_limit_drops_the_lowest():
    store = deploy(fields="revisionHistoryLimit: 1")
    set_image(store, "v2")
    set_image(store, "v1")
    assert revisions(store) == {"v1": 3, "v2": 2}
    set_image(store, "v3")
    assert revisions(store) == {"v1": 3, "v3": 4}


def test_a_revision_has_the_change_cause_of_its_set():
    store = deploy()
    cause = {"kubernetes.io/change-cause": "upgrade"}
    store.patch(AGENT, f"metadata: {{annotations: {cause}}}, spec: {{{template(image='v2')}}}")
    assert store[store.list(REVISIONS)[-1]]["metadata"]["annotations"] == cause


def test_a_rollback_can_use_an_adopted_revision_of_any_name():
    store = deploy()
    [first] = store.list(REVISIONS)
    data, imported = store[first]["data"], f"{REVISIONS}/default/imported"
    set_image(store, "v2")
    store.delete(first)
    store.create(imported, f"metadata: {{labels: {{app: a}}}}, revision: 1, data: {data}")
    set_image(store, "v1")
    assert (store[imported]["revision"], len(store.list(REVISIONS))) == (3, 2)
