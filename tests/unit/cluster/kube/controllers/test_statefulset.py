"""The StatefulSet controller.

It follows kubernetes.io/docs/concepts/workloads/controllers/statefulset.
"""

import pytest

from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, name_of, template

DB, POD, CLAIM = (
    "statefulsets.apps/default/db",
    "pods/default/db-",
    "persistentvolumeclaims/default/",
)
PARALLEL = "podManagementPolicy: Parallel"
CLAIMS = """volumeClaimTemplates: [{
    metadata: {name: data, labels: {backup: daily}, annotations: {note: b}},
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]"""
COUNTS = "replicas", "readyReplicas", "availableReplicas", "currentReplicas", "updatedReplicas"


def deploy(replicas, fields="", pod=""):
    store = Store(StatefulSetController())
    spec = f"serviceName: dns, replicas: {replicas}, {SELECTOR}, {template(pod)}, {fields}"
    store.create(DB, f"spec: {{{spec}}}")
    return store


def converge(store):
    for _ in range(4):
        store.stop_terminating()
        store.run_pending()


def names(store):
    return sorted(map(name_of, store.pods()))


def images(store):
    return [store[pod]["spec"]["containers"][0]["image"] for pod in sorted(store.pods())]


def owners(store, claim):
    return [ref["name"] for ref in store[CLAIM + claim]["metadata"].get("ownerReferences", ())]


def test_a_pod_has_a_stable_identity():
    store = deploy(1, "ordinals: {start: 5}")
    pod = store[POD + "5"]
    assert (pod["spec"]["hostname"], pod["spec"]["subdomain"]) == ("db-5", "dns")
    assert pod["metadata"]["labels"] == {
        "app": "a",
        "apps.kubernetes.io/pod-index": "5",
        "statefulset.kubernetes.io/pod-name": "db-5",
        "controller-revision-hash": store[DB]["status"]["updateRevision"],
    }
    assert store.messages("SuccessfulCreate") == ["Create Pod db-5 in StatefulSet db successful"]


def test_a_pod_starts_when_its_predecessor_is_available():
    store = deploy(3, "minReadySeconds: 10")
    store.run_pending()
    store.advance(9)
    assert store.status(DB, *COUNTS, "observedGeneration") == (1, 1, 0, 1, 1, 1)
    store.advance(1)
    assert names(store) == ["db-0", "db-1"]


def test_pods_end_one_at_a_time_from_the_highest():
    store = deploy(3)
    converge(store)
    store.patch(DB, "spec: {replicas: 1}")
    assert names(store) == ["db-0", "db-1"]
    store.stop_terminating()
    assert store.messages("SuccessfulDelete") == [
        f"Delete Pod {name} in StatefulSet db successful" for name in ("db-2", "db-1")
    ]


def test_parallel_pods_start_and_end_together():
    store = deploy(3, PARALLEL)
    assert len(names(store)) == 3
    store.run_pending()
    store.patch(DB, "spec: {replicas: 1}")
    assert names(store) == ["db-0"]


def test_a_failed_pod_is_replaced_under_its_name():
    store = deploy(1)
    store.finish(POD + "0", 1)
    assert store[POD + "0"]["status"]["phase"] == "Pending"


def test_a_rolling_update_goes_down_from_the_highest_and_waits_for_each_pod():
    store = deploy(2, PARALLEL)
    converge(store)
    store.patch(DB, f"spec: {{{template(image='v2')}}}")
    store.stop_terminating()
    assert (images(store), store.status(DB, *COUNTS)) == (["v1", "v2"], (2, 1, 1, 1, 1))
    assert len(set(store.status(DB, "currentRevision", "updateRevision"))) == 2
    converge(store)
    assert (images(store), store.status(DB, *COUNTS)) == (["v2", "v2"], (2, 2, 2, 2, 2))
    assert len(set(store.status(DB, "currentRevision", "updateRevision"))) == 1


@pytest.mark.parametrize(
    ("strategy", "updated", "after_deletion"),
    [
        ("rollingUpdate: {partition: 1}", ["v1", "v2"], ["v1", "v2"]),
        ("type: OnDelete", ["v1", "v1"], ["v2", "v1"]),
    ],
)
def test_a_strategy_holds_back_some_pods(strategy, updated, after_deletion):
    store = deploy(2, f"revisionHistoryLimit: 0, updateStrategy: {{{strategy}}}")
    converge(store)
    store.patch(DB, f"spec: {{{template(image='v2')}}}")
    converge(store)
    assert images(store) == updated
    store.delete(POD + "0")
    converge(store)
    assert images(store) == after_deletion


def test_a_claim_template_gives_each_pod_a_claim_that_replaces_the_volume_of_its_name():
    store = deploy(1, CLAIMS, "volumes: [{name: data, emptyDir: {}}, {name: tmp, emptyDir: {}}]")
    assert sorted(store[POD + "0"]["spec"]["volumes"], key=lambda volume: volume["name"]) == [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}},
        {"name": "tmp", "emptyDir": {}},
    ]
    claim = store[CLAIM + "data-db-0"]
    assert claim["metadata"]["labels"] == {"app": "a", "backup": "daily"}
    assert claim["metadata"]["annotations"] == {"note": "b"}
    assert claim["spec"]["resources"] == {"requests": {"storage": "1Gi"}}
    store.delete(POD + "0")
    assert store[CLAIM + "data-db-0"] == claim


@pytest.mark.parametrize(
    ("policy", "kept", "surplus"),
    [
        ("", [], []),
        ("whenDeleted: Delete", ["db"], ["db"]),
        ("whenScaled: Delete", [], ["db-1"]),
        ("whenDeleted: Delete, whenScaled: Delete", ["db"], ["db-1"]),
    ],
)
def test_the_retention_policy_decides_who_owns_a_claim(policy, kept, surplus):
    store = deploy(2, f"{CLAIMS}, persistentVolumeClaimRetentionPolicy: {{{policy}}}")
    converge(store)
    store.patch(DB, "spec: {replicas: 1}")
    assert (owners(store, "data-db-0"), owners(store, "data-db-1")) == (kept, surplus)


def test_a_change_of_the_retention_policy_keeps_the_other_owners_of_a_claim():
    store = deploy(1, CLAIMS)
    store.create("configmaps/default/other")
    other = store.reference("configmaps/default/other")
    store.patch(CLAIM + "data-db-0", f"metadata: {{ownerReferences: [{other}]}}")
    for policy, expected in (("Delete", ["other", "db"]), ("Retain", ["other"])):
        store.patch(
            DB, f"spec: {{persistentVolumeClaimRetentionPolicy: {{whenDeleted: {policy}}}}}"
        )
        assert owners(store, "data-db-0") == expected


def test_a_set_that_is_being_deleted_replaces_no_pod():
    store = deploy(1)
    store.delete(DB, "Foreground")
    store.delete(POD + "0")
    assert store.pods() == []
