"""The PersistentVolume controller, which binds claims to existing or newly provisioned volumes.

A provisioned volume is a directory that every node sees, so it is not tied to a node. The process
that runs this controller must remove the directory of a deleted volume (`provisioned_path`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.pods import node_of
from labkit.base.kubeapi.quantity import amount
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.unenforceable import field_refusal
from labkit.cluster.kube.controllers.owners import delete_gracefully, namespace_of
from labkit.cluster.kube.selectors import matches_node_terms
from labkit.cluster.kube.volumes import (
    CLAIMS,
    CLASSES,
    NO_PROVISIONER,
    PROVISIONER,
    PV_PROTECTION,
    PVC_PROTECTION,
    VOLUMES,
    claim_names_of,
    class_of,
    default_class,
    is_candidate,
    is_reserved_for,
    mismatch,
    node_terms,
    provisioned_directory,
    storage_class,
    waits_for_first_consumer,
)

_PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
_STORAGE_PROVISIONER = "volume.kubernetes.io/storage-provisioner"


def provisioned_path(volume: Json) -> str:
    """Return the directory of a volume that the lab provisioned, or "" for any other volume."""
    return str(volume["spec"]["hostPath"]["path"]) if provisioned_directory(volume) else ""


class PersistentVolumeController:
    """The controller that reconciles PersistentVolumeClaims and PersistentVolumes."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, folder: str) -> None:
        """Set `folder`, the directory in which nodes see the provisioned volumes."""
        self._volume_root = folder

    def keys(self, view: View, update: Update) -> Iterable[str]:
        kind = update.key.partition("/")[0]
        if kind in (VOLUMES, CLASSES):
            return [update.key, *(claim.key for claim in view.every(CLAIMS))]
        if kind == CLAIMS:
            return [update.key, *(volume.key for volume in view.every(VOLUMES))]
        if kind == "pods":
            pod = update.now or update.before
            if pod is not None and node_of(pod.value):
                namespace = namespace_of(update.key)
                return [f"{CLAIMS}/{namespace}/{name}" for name in claim_names_of(pod.value)]
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        obj = view.get(key)
        if obj is None:
            return Outcome()
        if key.startswith(f"{CLAIMS}/"):
            if obj.value["metadata"].get("deletionTimestamp"):
                is_in_use = bool(_consumers(view, obj))
                return Outcome() if is_in_use else Outcome(_remove_finalizer(obj, PVC_PROTECTION))
            return self._sync_claim(view, obj)
        if key.startswith(f"{VOLUMES}/"):
            return _sync_volume(view, obj, now)
        return Outcome()

    def _sync_claim(self, view: View, claim: Object) -> Outcome:
        volume_name = claim.value["spec"].get("volumeName")
        if volume_name:
            return _sync_claim_with_volume_name(view, claim, str(volume_name))
        if class_of(claim.value) is None and (
            name := default_class(obj.value for obj in view.every(CLASSES))
        ):
            value = merged(claim.value, {"spec": {"storageClassName": name}})
            return Outcome([Write(claim.key, value, claim.revision)])
        reserved = [
            volume for volume in view.every(VOLUMES) if is_reserved_for(volume.value, claim.value)
        ]
        if reserved:
            return _bind_reserved(claim, reserved[0])
        claim_class = storage_class(view, claim.value)
        node: Json | None = None
        if waits_for_first_consumer(claim_class):
            users = _consumers(view, claim)
            if not users:
                message = "waiting for first consumer to be created before binding"
                return Outcome((), None, [Event(claim.key, "WaitForFirstConsumer", message)])
            node = view.value(f"nodes/{node_of(users[0])}")
        free = [
            volume
            for volume in view.every(VOLUMES)
            if _is_free(volume.value) and is_candidate(volume.value, claim.value)
            if node is None or _is_mountable_on(volume.value, node)
        ]
        return (
            _bind(claim, min(free, key=_size))
            if free
            else self._provision(view, claim, claim_class)
        )

    def _provision(self, view: View, claim: Object, claim_class: Json | None) -> Outcome:
        """Provision a volume for a claim, or record an event that explains why it cannot
        be done.
        """
        name = class_of(claim.value)
        provisioner = "" if claim_class is None else str(claim_class.get("provisioner"))
        if not name:
            message = "no persistent volumes available for this claim and no storage class is set"
            return Outcome((), None, [Event(claim.key, "FailedBinding", message)])
        if claim_class is None:
            return _provisioning_failed(claim, f'storageclass.storage.k8s.io "{name}" not found')
        if provisioner == NO_PROVISIONER:
            return _provisioning_failed(claim, f"no volume plugin matched name: {NO_PROVISIONER}")
        if provisioner != PROVISIONER:
            message = (
                "Waiting for a volume to be created either by the external provisioner "
                f"'{provisioner}' or manually by the system administrator. If volume creation is "
                "delayed, please verify that the provisioner is running and correctly registered."
            )
            return Outcome((), None, [Event(claim.key, "ExternalProvisioning", message)])
        if why := _unsupported(claim.value["spec"], claim_class):
            return _provisioning_failed(
                claim, f'failed to provision volume with StorageClass "{name}": {why}'
            )
        volume = self._new_volume(claim, claim_class, name)
        volume_name = volume["metadata"]["name"]
        if view.get(f"{VOLUMES}/{volume_name}") is not None:
            return Outcome()
        message = f"Successfully provisioned volume {volume_name}"
        events = [Event(claim.key, "ProvisioningSucceeded", message)]
        return Outcome([Write(f"{VOLUMES}/{volume_name}", volume, NEW)], None, events)

    def _new_volume(self, claim: Object, claim_class: Json, name: str) -> dict[str, Any]:
        metadata, spec = claim.value["metadata"], claim.value["spec"]
        volume_name = f"pvc-{metadata['uid']}"
        return {
            "metadata": {"name": volume_name, "annotations": {_PROVISIONED_BY: PROVISIONER}},
            "spec": {
                "accessModes": spec.get("accessModes") or ["ReadWriteOnce"],
                "capacity": {"storage": spec["resources"]["requests"]["storage"]},
                "claimRef": _reference(claim),
                "hostPath": {
                    "path": f"{self._volume_root}/{volume_name}",
                    "type": "DirectoryOrCreate",
                },
                "persistentVolumeReclaimPolicy": claim_class.get("reclaimPolicy") or "Delete",
                "storageClassName": name,
                "volumeMode": "Filesystem",
            },
            "status": {"phase": "Available"},
        }


class ExternalProvisioner(PersistentVolumeController):
    """The lab's provisioner alone, for a cluster in which kube-controller-manager binds volumes."""

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        del now
        obj = view.get(key)
        if obj is None:
            return Outcome()
        spec, phase = obj.value.get("spec") or {}, (obj.value.get("status") or {}).get("phase")
        metadata = obj.value["metadata"]
        if key.startswith(f"{VOLUMES}/"):
            is_reclaimed = phase == "Released" and spec["persistentVolumeReclaimPolicy"] == "Delete"
            if is_reclaimed and provisioned_path(obj.value):
                return Outcome([Write(key, None, obj.revision)])
            return Outcome()
        # The binder sets this annotation once it wants a volume, after any wait for a consumer.
        is_ours = (metadata.get("annotations") or {}).get(_STORAGE_PROVISIONER) == PROVISIONER
        if not is_ours or metadata.get("deletionTimestamp"):
            return Outcome()
        if not spec.get("volumeName"):
            return self._provision(view, obj, storage_class(view, obj.value))
        volume = view.get(f"{VOLUMES}/{spec['volumeName']}")
        if volume is None or phase != "Bound":
            return Outcome()
        capacity = volume.value["spec"]["capacity"]
        is_current = obj.value["status"].get("capacity") == capacity
        writes = [] if is_current else [Write(key, {"status": {"capacity": capacity}})]
        return _expand(obj, volume) or Outcome(writes)


def _unsupported(claim_spec: Json, claim_class: Json) -> str:
    """Return why the lab cannot provision the volume that a claim and its class ask for, or ""."""
    if claim_spec.get("volumeMode") == "Block":
        return f"{PROVISIONER} provisions directories, not block devices"
    if claim_spec.get("selector"):
        return "claim.Spec.Selector is not supported"
    # The built-in API server refuses these fields, but the upstream one stores them.
    for name, value in (*claim_spec.items(), *claim_class.items()):
        if way_on := field_refusal(name, value):
            return f"{PROVISIONER} does not implement {name}: {way_on}"
    return ""


def _provisioning_failed(claim: Object, message: str) -> Outcome:
    return Outcome((), None, [Event(claim.key, "ProvisioningFailed", message, True)])


def _consumers(view: View, claim: Object) -> list[Json]:
    """Return the scheduled pods that use a claim, including finished ones."""
    namespace, name = claim.key.split("/")[1:]
    pods = view.every("pods", f"pods/{namespace}/")
    return [pod.value for pod in pods if node_of(pod.value) and name in claim_names_of(pod.value)]


def _remove_finalizer(obj: Object, finalizer: str) -> list[Write]:
    finalizers = obj.value["metadata"].get("finalizers") or ()
    if finalizer not in finalizers:
        return []
    fields = {
        "metadata": {"finalizers": [name for name in finalizers if name != finalizer] or None}
    }
    return [Write(obj.key, merged(obj.value, fields), obj.revision)]


def _reference(claim: Object) -> dict[str, Any]:
    metadata = claim.value["metadata"]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        **{name: metadata[name] for name in ("name", "namespace", "uid")},
    }


def _size(volume: Object) -> int:
    return amount(str(volume.value["spec"]["capacity"]["storage"]))


def _is_free(volume: Json) -> bool:
    return not volume["spec"].get("claimRef") and not volume["metadata"].get("deletionTimestamp")


def _is_mountable_on(volume: Json, node: Json) -> bool:
    terms = node_terms(volume)
    return terms is None or matches_node_terms(terms, node)


# -- claims that have a volume ---------------------------------------------------------------------


def _sync_claim_with_volume_name(view: View, claim: Object, volume_name: str) -> Outcome:
    """Reconcile a claim that has a volumeName, because it is bound or its author set one."""
    volume = view.get(f"{VOLUMES}/{volume_name}")
    phase = (claim.value.get("status") or {}).get("phase")
    if volume is None:
        if phase != "Bound":
            return Outcome()
        message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!"
        event = Event(claim.key, "ClaimLost", message, True)
        return Outcome([Write(claim.key, {"status": {"phase": "Lost"}})], None, [event])
    if phase == "Bound" and is_reserved_for(volume.value, claim.value):
        return _expand(claim, volume) or _bind(claim, volume)
    if not _is_free(volume.value) and not is_reserved_for(volume.value, claim.value):
        message = f'volume "{volume_name}" already bound to a different claim.'
        return Outcome((), None, [Event(claim.key, "FailedBinding", message, True)])
    if why := mismatch(volume.value, claim.value):
        message = f'Cannot bind to requested volume "{volume_name}": {why}'
        return Outcome((), None, [Event(claim.key, "VolumeMismatch", message, True)])
    return _bind(claim, volume)


def _bind_reserved(claim: Object, volume: Object) -> Outcome:
    """Bind a volume whose claimRef names the claim. Its size and class are not checked."""
    if mismatch(volume.value, claim.value) == "incompatible volumeMode":
        volume_name = volume.key.partition("/")[2]
        message = (
            f'Cannot bind PersistentVolume "{volume_name}" to requested '
            "PersistentVolumeClaim due to "
            "incompatible volumeMode."
        )
        return Outcome((), None, [Event(claim.key, "VolumeMismatch", message, True)])
    return _bind(claim, volume)


def _expand(claim: Object, volume: Object) -> Outcome | None:
    """Expand a provisioned volume to its claim's request. Only the disk limits a
    directory's size.
    """
    requested = claim.value["spec"]["resources"]["requests"]["storage"]
    if not provisioned_path(volume.value) or amount(str(requested)) <= _size(volume):
        return None
    value = merged(volume.value, {"spec": {"capacity": {"storage": requested}}})
    message = f"ExpandVolume succeeded for volume {claim.key.partition('/')[2]}"
    event = Event(claim.key, "VolumeResizeSuccessful", message)
    return Outcome([Write(volume.key, value, volume.revision)], None, [event])


def _bind(claim: Object, volume: Object) -> Outcome:
    """Bind a volume and a claim. The volume is written first, so that only one claim can get it."""
    writes = []
    reference = _reference(claim)
    claim_ref = volume.value["spec"].get("claimRef") or {}
    if claim_ref.get("uid") not in (None, "", reference["uid"]):
        return Outcome()
    fields = {"spec": {"claimRef": reference}, "status": {"phase": "Bound"}}
    value = merged(volume.value, fields)
    if value != volume.value:
        writes.append(Write(volume.key, value, volume.revision))
    spec = volume.value["spec"]
    status = {
        "phase": "Bound",
        "accessModes": spec.get("accessModes"),
        "capacity": spec["capacity"],
    }
    name = volume.key.partition("/")[2]
    value = merged(claim.value, {"spec": {"volumeName": name}, "status": status})
    if value != claim.value:
        writes.append(Write(claim.key, value, claim.revision))
    return Outcome(writes)


# -- volumes ---------------------------------------------------------------------------------------


def _sync_volume(view: View, volume: Object, now: float) -> Outcome:
    """Reconcile a volume, and apply its reclaim policy once its claim is deleted."""
    claim_ref = volume.value["spec"].get("claimRef") or {}
    claim = view.value(f"{CLAIMS}/{claim_ref.get('namespace')}/{claim_ref.get('name')}")
    is_bound = claim is not None and claim["metadata"]["uid"] == claim_ref.get("uid")
    if volume.value["metadata"].get("deletionTimestamp"):
        return Outcome() if is_bound else Outcome(_remove_finalizer(volume, PV_PROTECTION))
    if is_bound:
        return Outcome()
    if not claim_ref.get("uid"):
        return Outcome(_set_phase(volume, "Available"))
    if volume.value["spec"].get("persistentVolumeReclaimPolicy") != "Delete":
        return Outcome(_set_phase(volume, "Released"))
    if provisioned_path(volume.value):
        return Outcome(delete_gracefully(volume, now))
    message = f'error getting deleter volume plugin for volume "{volume.key.partition("/")[2]}": '
    message += "no deletable volume plugin matched"
    writes = _set_phase(volume, "Failed", message=message)
    events = [Event(volume.key, "VolumeFailedDelete", message, True)] if writes else []
    return Outcome(writes, None, events)


def _set_phase(volume: Object, phase: str, **extra: str) -> Sequence[Write]:
    if (volume.value.get("status") or {}).get("phase") == phase:
        return ()
    return [Write(volume.key, {"status": {"phase": phase, **extra}})]
