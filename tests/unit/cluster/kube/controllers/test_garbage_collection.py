"""The collection of dependents, pods and events.

It follows kubernetes.io/docs/concepts/architecture/garbage-collection, "Garbage collection of Pods"
in the pod lifecycle, and kube-apiserver's --event-ttl.
"""

import pytest

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import View
from labkit.cluster.kube.controllers.event_ttl import EventTtlController
from labkit.cluster.kube.controllers.garbage_collector import GarbageCollector
from labkit.cluster.kube.controllers.pod_gc import PodGcController
from tests.unit.cluster.kube.controllers.kit import CATALOG, START, Store, name_of, pod_spec

OWNER, OTHER, CHILD, GRANDCHILD = (
    f"configmaps/default/{name}" for name in ("owner", "other", "child", "grandchild")
)
HELD = "finalizers: [a.test/b]"


@pytest.fixture
def store():
    store = Store(GarbageCollector(CATALOG))
    store.create(OWNER)
    store.create(OTHER)
    return store


def create(store, key, *owners, metadata="", blocks=True):
    references = [store.reference(owner, blockOwnerDeletion=blocks) for owner in owners]
    store.create(key, f"metadata: {{ownerReferences: {references}, {metadata}}}")


def remaining(store):
    return [name_of(key) for key in store.list("configmaps")]


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_deletion_cascades_through_the_dependents(store, propagation):
    create(store, CHILD, OWNER)
    create(store, GRANDCHILD, CHILD)
    store.delete(OWNER, propagation)
    store.advance(1)
    assert remaining(store) == ["other"]


@pytest.mark.parametrize("propagation", ["Background", "Foreground", "Orphan"])
def test_a_dependent_with_another_owner_only_loses_the_reference(store, propagation):
    create(store, CHILD, OWNER, OTHER)
    store.delete(OWNER, propagation)
    assert remaining(store) == ["other", "child"]
    assert [ref["name"] for ref in store[CHILD]["metadata"]["ownerReferences"]] == ["other"]


def test_orphaning_keeps_the_dependents_and_the_owners_other_finalizers(store):
    create(store, CHILD, OWNER)
    store.patch(OWNER, f"metadata: {{{HELD}}}")
    store.delete(OWNER, "Orphan")
    assert "ownerReferences" not in store[CHILD]["metadata"]
    assert store[OWNER]["metadata"]["finalizers"] == ["a.test/b"]


@pytest.mark.parametrize("blocks", [True, False])
def test_foreground_deletion_waits_only_for_dependents_that_block_it(store, blocks):
    create(store, CHILD, OWNER, blocks=blocks)
    create(store, GRANDCHILD, CHILD, metadata=HELD)
    store.delete(OWNER, "Foreground")
    store.advance(1)
    assert (OWNER in store, CHILD in store) == (blocks, True)
    store.patch(GRANDCHILD, "metadata: {finalizers: null}")
    store.advance(1)
    assert remaining(store) == ["other"]


def test_foreground_deletion_keeps_the_finalizers_of_a_dependent(store):
    create(store, CHILD, OWNER, metadata=HELD)
    create(store, GRANDCHILD, CHILD)
    store.delete(OWNER, "Foreground")
    store.advance(1)
    assert store[CHILD]["metadata"]["finalizers"] == ["a.test/b"]


def test_objects_that_own_each_other_are_deleted_in_the_foreground(store):
    create(store, CHILD, OWNER)
    reference = store.reference(CHILD, blockOwnerDeletion=True)
    store.patch(OWNER, f"metadata: {{ownerReferences: [{reference}]}}")
    store.delete(OWNER, "Foreground")
    store.advance(1)
    assert remaining(store) == ["other"]


@pytest.mark.parametrize(
    ("change", "stays"),
    [
        ({}, True),
        ({"uid": "earlier"}, False),
        ({"name": "gone"}, False),
        ({"kind": "Widget"}, True),
    ],
)
def test_an_object_is_deleted_if_its_owner_is_known_not_to_exist(store, change, stays):
    store.create(CHILD)
    store.patch(CHILD, f"metadata: {{ownerReferences: [{store.reference(OWNER, **change)}]}}")
    assert (CHILD in store) is stays


def test_the_pods_of_a_deleted_node_are_removed():
    store = Store(PodGcController())
    for node in "ab":
        store.create(f"nodes/{node}")
        store.create(f"pods/default/{node}", pod_spec(f"nodeName: {node}"))
    store.delete("nodes/a")
    assert store.list("pods") == ["pods/default/b"]


def test_the_oldest_finished_pod_goes_when_there_are_more_than_12500():
    view = View()
    old, new = (
        {"metadata": {"creationTimestamp": stamp(at)}, "status": {"phase": "Succeeded"}}
        for at in (START - 1, START)
    )
    for number in range(12_501):
        view.put(f"pods/default/{number:05}", old if number == 7 else new, number + 1)
    [write] = PodGcController().reconcile(view, "", START).writes
    assert (write.key, write.value) == ("pods/default/00007", None)


def test_an_event_expires_an_hour_after_it_last_occurred():
    store = Store(EventTtlController())
    store.create("events/default/once")
    store.create("events/default/repeated", f"lastTimestamp: '{stamp(START + 600)}'")
    for seconds, left in ((3599, ["once", "repeated"]), (61, ["repeated"]), (600, [])):
        store.advance(seconds)
        assert [name_of(key) for key in store.list("events")] == left
