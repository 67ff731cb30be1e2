"""Binding, provisioning and reclaiming.

It follows persistent-volumes and ephemeral-volumes in kubernetes.io/docs/concepts/storage. Events
are those of pkg/controller/volume.
"""

import pytest

from labkit.cluster.kube.controllers.ephemeral_volume import EphemeralVolumeController
from labkit.cluster.kube.controllers.persistent_volume import (
    ExternalProvisioner,
    PersistentVolumeController,
)
from labkit.cluster.kube.volumes import CLAIMS, CLASSES, PROVISIONER, VOLUMES
from tests.unit.cluster.kube.controllers.kit import Store, pod_spec

CLAIM, DISK, POD = f"{CLAIMS}/default/data", f"{VOLUMES}/disk", "pods/default/p"
REQUEST = "accessModes: [ReadWriteMany], resources: {requests: {storage: 2Gi}}"
FOLDERS = "storageClassName: folders"


@pytest.fixture
def store():
    store = Store(PersistentVolumeController("/volumes"), EphemeralVolumeController())
    store.create(f"{CLASSES}/folders", f"provisioner: {PROVISIONER}")
    return store


def claim(store, fields="", metadata="", key=CLAIM):
    store.create(key, f"metadata: {{{metadata}}}, spec: {{{REQUEST}, {fields}}}")


def volume(store, fields="", metadata="", key=DISK, size="3Gi"):
    spec = f"accessModes: [ReadWriteMany], capacity: {{storage: {size}}}, hostPath: {{path: /a}}"
    store.create(key, f"metadata: {{{metadata}}}, spec: {{{spec}, {fields}}}")


def phases(store, *keys):
    return [store[key]["status"]["phase"] for key in keys]


def test_a_claim_gets_the_smallest_volume_that_is_large_enough(store):
    for name, size in (("big", "9Gi"), ("disk", "3Gi"), ("small", "1Gi")):
        volume(store, key=f"{VOLUMES}/{name}", size=size)
    claim(store)
    assert phases(store, *store.list(VOLUMES)) == ["Available", "Bound", "Available"]
    assert store[DISK]["spec"]["claimRef"] == store.reference(CLAIM, namespace="default")
    assert store[CLAIM]["status"] == {
        "phase": "Bound",
        "accessModes": ["ReadWriteMany"],
        "capacity": {"storage": "3Gi"},
    }


def test_a_volume_that_is_being_deleted_is_not_bound(store):
    volume(store, metadata="finalizers: [a.test/b]")
    store.delete(DISK)
    claim(store)
    assert phases(store, CLAIM) == ["Pending"]


def test_a_bound_volume_is_refused_to_a_second_claim_that_names_it(store):
    volume(store)
    claim(store, "volumeName: disk")
    claim(store, "volumeName: disk", key=f"{CLAIM}2")
    assert phases(store, CLAIM, f"{CLAIM}2") == ["Bound", "Pending"]
    assert 'volume "disk" already bound to a different claim.' in store.messages("FailedBinding")


@pytest.mark.parametrize(("mode", "phase"), [("Filesystem", "Bound"), ("Block", "Pending")])
def test_a_reserved_volume_waits_for_its_claim(store, mode, phase):
    volume(store, f"claimRef: {{namespace: default, name: data}}, volumeMode: {mode}")
    claim(store, key=f"{CLAIM}2")
    assert phases(store, DISK, f"{CLAIM}2") == ["Available", "Pending"]
    claim(store)
    assert phases(store, CLAIM) == [phase]


def test_a_released_volume_is_bound_again_only_without_its_claim_ref(store):
    volume(store)
    claim(store)
    store.delete(CLAIM)
    claim(store)
    assert phases(store, DISK, CLAIM) == ["Released", "Pending"]
    store.patch(DISK, "spec: {claimRef: null}")
    assert phases(store, DISK, CLAIM) == ["Bound", "Bound"]


def test_a_static_volume_fails_to_be_reclaimed_by_deletion(store):
    volume(store, "persistentVolumeReclaimPolicy: Delete")
    claim(store)
    store.delete(CLAIM)
    assert phases(store, DISK) == ["Failed"]
    assert len(store.messages("VolumeFailedDelete")) == 1


def test_a_provisioned_volume_matches_its_claim_and_is_deleted_with_it(store):
    claim(store, FOLDERS)
    key = f"{VOLUMES}/pvc-{store[CLAIM]['metadata']['uid']}"
    spec = store[key]["spec"]
    assert (spec["accessModes"], spec["capacity"]) == (["ReadWriteMany"], {"storage": "2Gi"})
    store.delete(CLAIM)
    assert store.list(VOLUMES) == []


def test_a_waiting_claim_gets_a_default_class_that_appears_later(store):
    claim(store)
    default = "storageclass.kubernetes.io/is-default-class: 'true'"
    store.patch(f"{CLASSES}/folders", f"metadata: {{annotations: {{{default}}}}}")
    assert (store[CLAIM]["spec"]["storageClassName"], *phases(store, CLAIM)) == ("folders", "Bound")


@pytest.mark.parametrize(
    ("fields", "reason", "words"),
    [
        ("", "FailedBinding", "no persistent volumes available"),
        ("storageClassName: ssd", "ProvisioningFailed", '"ssd" not found'),
        ("storageClassName: cloud", "ExternalProvisioning", "'a.test/csi'"),
        (f"{FOLDERS}, volumeMode: Block", "ProvisioningFailed", "block"),
        (f"{FOLDERS}, selector: {{matchLabels: {{a: b}}}}", "ProvisioningFailed", "Selector"),
    ],
)
def test_a_pending_claim_says_why(store, fields, reason, words):
    store.create(f"{CLASSES}/cloud", "provisioner: a.test/csi")
    claim(store, fields)
    assert phases(store, CLAIM) == ["Pending"]
    assert words in store.messages(reason)[0]


def test_protection_ends_with_the_last_pod_and_other_finalizers_stay(store):
    claim(store, FOLDERS, "finalizers: [kubernetes.io/pvc-protection, a.test/b]")
    store.create(POD, pod_spec("volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]"))
    store.run(POD)
    store.delete(CLAIM)
    store.delete(POD)
    assert len(store[CLAIM]["metadata"]["finalizers"]) == 2
    store.stop_terminating()
    assert store[CLAIM]["metadata"]["finalizers"] == ["a.test/b"]


def test_the_external_provisioner_creates_expands_and_deletes_a_volume_that_another_binds():
    store = Store(ExternalProvisioner("/volumes"))
    store.create(f"{CLASSES}/folders", f"provisioner: {PROVISIONER}")
    claim(
        store, FOLDERS, f"annotations: {{volume.kubernetes.io/storage-provisioner: {PROVISIONER}}}"
    )
    [key] = store.list(VOLUMES)
    store.patch(CLAIM, f"spec: {{volumeName: {key.partition('/')[2]}}}, status: {{phase: Bound}}")
    store.patch(CLAIM, "spec: {resources: {requests: {storage: 5Gi}}}")
    assert (
        store[key]["spec"]["capacity"] == store[CLAIM]["status"]["capacity"] == {"storage": "5Gi"}
    )
    store.delete(CLAIM)
    store.patch(key, "status: {phase: Released}")
    assert key not in store


def ephemeral_pod(store):
    template = f"metadata: {{labels: {{a: b}}}}, spec: {{{REQUEST}}}"
    volumes = f"volumes: [{{name: scratch, ephemeral: {{volumeClaimTemplate: {{{template}}}}}}}]"
    store.create(POD, pod_spec(volumes))


def test_an_ephemeral_volume_has_a_claim_that_its_pod_owns(store):
    key = f"{CLAIMS}/default/p-scratch"
    ephemeral_pod(store)
    store.delete(key)
    metadata = store[key]["metadata"]
    assert metadata["labels"] == {"a": "b"}
    assert metadata["ownerReferences"] == [
        store.reference(POD, controller=True, blockOwnerDeletion=True)
    ]


def test_an_ephemeral_volume_does_not_take_over_a_claim_of_the_same_name(store):
    claim(store, FOLDERS, key=f"{CLAIMS}/default/p-scratch")
    ephemeral_pod(store)
    assert store.messages("FailedBinding") == [
        "PVC default/p-scratch was not created for pod default/p (pod is not owner)"
    ]


@pytest.mark.parametrize(
    ("claim_fields", "class_fields", "refused"),
    [
        ("dataSource: {kind: PersistentVolumeClaim, name: first}", "", "dataSource"),
        ("", "mountOptions: [ro]", "mountOptions"),
    ],
)
def test_no_volume_is_provisioned_that_would_ignore_a_rule(claim_fields, class_fields, refused):
    store = Store(ExternalProvisioner("/volumes"))
    store.create(f"{CLASSES}/folders", f"provisioner: {PROVISIONER}, {class_fields}")
    annotation = f"annotations: {{volume.kubernetes.io/storage-provisioner: {PROVISIONER}}}"
    claim(store, f"{FOLDERS}, {claim_fields}", annotation)
    assert not store.list(VOLUMES)
    assert f"does not implement {refused}" in "".join(store.messages("ProvisioningFailed"))
