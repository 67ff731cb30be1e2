"""The ReplicaSet controller, as in kubernetes.io/docs/concepts/workloads/controllers/replicaset."""

import pytest

from labkit.cluster.kube.controllers.replicaset import ReplicaSetController, creation_failed
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, name_of, pod_spec, template

SET, STRAY = "replicasets.apps/shop/web", "pods/shop/stray"
COUNTS = "replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"
LABELLED = f"metadata: {{labels: {{app: a}}}}, {pod_spec()}"


@pytest.fixture
def store():
    return Store(ReplicaSetController())


def create(store, replicas, fields=""):
    store.create(SET, f"spec: {{replicas: {replicas}, {SELECTOR}, {template()}, {fields}}}")


def test_a_pod_gets_the_metadata_of_the_template_and_its_owner(store):
    metadata = "labels: {app: a}, annotations: {note: b}, finalizers: [a.test/c]"
    store.create(SET, f"spec: {{{SELECTOR}, template: {{metadata: {{{metadata}}}, {pod_spec()}}}}}")
    [pod] = store.pods()
    expected = {
        "generateName": "web-",
        "namespace": "shop",
        "labels": {"app": "a"},
        "annotations": {"note": "b"},
        "finalizers": ["a.test/c"],
        "ownerReferences": [store.reference(SET, controller=True, blockOwnerDeletion=True)],
    }
    assert store[pod]["metadata"].items() >= expected.items()
    assert store.messages("SuccessfulCreate") == [f"Created pod: {name_of(pod)}"]


def test_a_ready_pod_becomes_available_after_min_ready_seconds(store):
    create(store, 2, "minReadySeconds: 10")
    store.run(store.pods()[0])
    store.advance(9)
    assert store.status(SET, *COUNTS, "observedGeneration") == (2, 2, 1, 0, 1)
    store.advance(1)
    assert store.status(SET, *COUNTS) == (2, 2, 1, 1)


def test_an_adopted_pod_without_all_template_labels_is_not_fully_labeled(store):
    store.create(STRAY, LABELLED)
    pod = f"metadata: {{labels: {{app: a, tier: front}}}}, {pod_spec()}"
    store.create(SET, f"spec: {{replicas: 2, {SELECTOR}, template: {{{pod}}}}}")
    assert store.status(SET, "replicas", "fullyLabeledReplicas") == (2, 1)


def test_a_bare_pod_that_matches_a_full_set_is_adopted_and_deleted(store):
    create(store, 1)
    store.create(STRAY, LABELLED)
    assert STRAY not in store
    assert store.messages("SuccessfulDelete") == ["Deleted pod: stray"]


def test_adoption_and_release_keep_the_other_owners(store):
    store.create("configmaps/shop/other")
    other = store.reference("configmaps/shop/other")
    metadata = f"labels: {{app: a}}, ownerReferences: [{other}]"
    store.create(STRAY, f"metadata: {{{metadata}}}, {pod_spec()}")
    create(store, 1)
    assert [ref["name"] for ref in store[STRAY]["metadata"]["ownerReferences"]] == ["other", "web"]
    store.patch(STRAY, "metadata: {labels: {app: debug}}")
    assert store[STRAY]["metadata"]["ownerReferences"] == [other]
    assert len(store.pods()) == 2


def test_a_finished_pod_is_not_adopted(store):
    store.create(STRAY, LABELLED)
    store.finish(STRAY)
    create(store, 1)
    assert "ownerReferences" not in store[STRAY]["metadata"]


def test_a_terminating_pod_is_not_adopted(store):
    store.create(STRAY, LABELLED)
    store.run(STRAY)
    store.delete(STRAY)
    create(store, 1)
    assert "ownerReferences" not in store[STRAY]["metadata"]


def test_a_set_that_is_being_deleted_neither_creates_nor_adopts(store):
    create(store, 1)
    store.delete(SET, "Foreground")
    store.delete(*store.pods())
    store.create(STRAY, LABELLED)
    assert store.pods() == [STRAY]
    assert "ownerReferences" not in store[STRAY]["metadata"]


@pytest.mark.parametrize(
    "change",
    [
        "spec: {nodeName: null}",
        "status: {phase: Pending}",
        "status: {conditions: null}",
        "metadata: {annotations: {controller.kubernetes.io/pod-deletion-cost: '-1'}}",
        "status: {containerStatuses: [{name: c, restartCount: 1}]}",
    ],
)
def test_scaling_down_prefers_a_less_useful_pod_to_a_newer_one(store, change):
    create(store, 2)
    store.run_pending()
    older, newer = store.pods()
    store.patch(older, change)
    store.patch(SET, "spec: {replicas: 1}")
    assert store.pods() == [newer]


def test_a_deleted_pod_has_its_grace_period(store):
    create(store, 1)
    store.run_pending()
    [pod] = store.pods()
    store.patch(SET, "spec: {replicas: 0}")
    store.advance(5)
    store.patch(SET, "spec: {minReadySeconds: 1}")
    metadata = store[pod]["metadata"]
    assert metadata["deletionGracePeriodSeconds"] == 30
    assert metadata["deletionTimestamp"] == "2023-11-14T23:00:30Z"


def test_the_first_creation_failure_is_reported_until_all_pods_exist(store):
    first = creation_failed({}, "exceeded quota", store.now)
    assert [(item["type"], item["reason"], item["message"]) for item in first] == [
        ("ReplicaFailure", "FailedCreate", "exceeded quota")
    ]
    assert creation_failed({"status": {"conditions": first}}, "forbidden", store.now) == first
    create(store, 1)
    store.patch(SET, f"status: {{conditions: {[*first, {'type': 'Other', 'status': 'True'}]}}}")
    assert [item["type"] for item in store[SET]["status"]["conditions"]] == ["Other"]


@pytest.mark.parametrize("cost", ["--5", "²"])
def test_a_deletion_cost_that_is_no_number_counts_as_zero(store, cost):
    create(store, 2)
    older, _ = store.pods()
    annotations = {"controller.kubernetes.io/pod-deletion-cost": cost}
    store.patch(older, f"metadata: {{annotations: {annotations}}}")
    store.patch(SET, "spec: {replicas: 1}")
    assert store.pods() == [older]
