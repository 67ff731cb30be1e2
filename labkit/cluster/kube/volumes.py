"""PersistentVolume and PersistentVolumeClaim helpers for the controllers and the scheduler."""

from __future__ import annotations

import re
from collections.abc import Iterable

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import annotations_of, is_owned_by
from labkit.base.kubeapi.quantity import amount
from labkit.base.types import Json
from labkit.cluster.control import View

CLAIMS, VOLUMES = "persistentvolumeclaims", "persistentvolumes"
CLASSES = "storageclasses.storage.k8s.io"
PROVISIONER = "labkit.io/folder"
NO_PROVISIONER = "kubernetes.io/no-provisioner"
PVC_PROTECTION = "kubernetes.io/pvc-protection"
PV_PROTECTION = "kubernetes.io/pv-protection"
"""The finalizers that keep a claim while a pod uses it, and a volume while it is bound."""
VOLUME_ROOT = "/var/lib/docker/kubelet/volumes"
"""The path at which every node sees the provisioned volumes, independent of the lab's home."""
UNSUPPORTED_SOURCES = (
    "awsElasticBlockStore", "azureDisk", "azureFile", "cephfs", "cinder", "csi", "fc",
    "flexVolume", "flocker", "gcePersistentDisk", "glusterfs", "iscsi", "nfs",
    "photonPersistentDisk", "portworxVolume", "quobyte", "rbd", "scaleIO", "storageos",
    "vsphereVolume",
)  # fmt: skip
"""The kinds of volume that the kubelet cannot mount."""
_DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
_OLD_CLASS = "volume.beta.kubernetes.io/storage-class"
_PROVISIONED_PATH = re.compile(r".*/volumes/(pvc-[\w-]+)")


def provisioned_directory(volume: Json) -> str:
    """Return the directory name of a volume that the lab provisioned, or "" for any other volume.

    The name is the same below VOLUME_ROOT on a node and in the lab's home.
    """
    annotations = annotations_of(volume)
    if annotations.get("pv.kubernetes.io/provisioned-by") != PROVISIONER:
        return ""
    match = _PROVISIONED_PATH.fullmatch((volume["spec"].get("hostPath") or {}).get("path") or "")
    return match[1] if match else ""


def claim_name_of(pod: Json, volume: Json) -> str:
    """Return the name of the claim behind a pod's volume, or "". A template's ephemeral volume has
    none yet.
    """
    if "ephemeral" in volume and (pod_name := (pod.get("metadata") or {}).get("name")):
        return f"{pod_name}-{volume['name']}"
    return str((volume.get("persistentVolumeClaim") or {}).get("claimName", ""))


def claim_names_of(pod: Json) -> list[str]:
    """Return the names of the PersistentVolumeClaims that a pod uses."""
    names = (claim_name_of(pod, volume) for volume in pod["spec"].get("volumes") or ())
    return [name for name in names if name]


def foreign_claim_error(pod: Json, claim: Json) -> str:
    """Return the error if the claim of a pod's ephemeral volume has another owner, or ""."""
    metadata, name = pod["metadata"], claim["metadata"]["name"]
    is_ephemeral = any(
        "ephemeral" in volume and claim_name_of(pod, volume) == name
        for volume in pod["spec"].get("volumes") or ()
    )
    if not is_ephemeral or is_owned_by(claim, pod):
        return ""
    namespace = metadata["namespace"]
    return (
        f"PVC {namespace}/{name} was not created for pod {namespace}/{metadata['name']} "
        "(pod is not owner)"
    )


def class_of(value: Json) -> str | None:
    """Return the storage class name of a claim or volume, or None if the default may apply."""
    old = annotations_of(value).get(_OLD_CLASS)
    name = value["spec"].get("storageClassName") if old is None else old
    return None if name is None else str(name)


def default_class(classes: Iterable[Json], annotation: str = _DEFAULT_CLASS) -> str:
    """Return the name of the class marked as default, the newest if there are several, or ""."""
    defaults = [
        metadata
        for metadata in (class_object["metadata"] for class_object in classes)
        if (metadata.get("annotations") or {}).get(annotation) == "true"
    ]
    defaults.sort(key=lambda metadata: metadata["name"])
    newest: Json = max(
        defaults, key=lambda metadata: metadata.get("creationTimestamp", ""), default={}
    )
    return str(newest.get("name", ""))


def storage_class(view: View, claim: Json) -> Json | None:
    """Return the StorageClass that a claim names, or None."""
    name = class_of(claim)
    class_object: Json | None = view.value(f"{CLASSES}/{name}") if name else None
    return class_object


def waits_for_first_consumer(kind: Json | None) -> bool:
    """Return whether a StorageClass delays binding until a pod that uses the claim is scheduled."""
    return kind is not None and kind.get("volumeBindingMode") == "WaitForFirstConsumer"


def node_terms(volume: Json) -> list[Json] | None:
    """Return the node selector terms of a volume, or None if every node can mount it."""
    required = (volume["spec"].get("nodeAffinity") or {}).get("required")
    return None if required is None else list(required.get("nodeSelectorTerms") or ())


def is_reserved_for(volume: Json, claim: Json) -> bool:
    """Return whether a volume's claimRef refers to this claim."""
    claim_ref, metadata = volume["spec"].get("claimRef") or {}, claim["metadata"]
    is_same_name = (claim_ref.get("namespace"), claim_ref.get("name")) == (
        metadata["namespace"],
        metadata["name"],
    )
    return is_same_name and claim_ref.get("uid") in (None, "", metadata["uid"])


def is_candidate(volume: Json, claim: Json) -> bool:
    """Return whether a claim that names no volume may get this one, by its spec and selector."""
    selector = claim["spec"].get("selector") or {}
    return not mismatch(volume, claim) and matches(selector, volume["metadata"].get("labels"))


def mismatch(volume: Json, claim: Json) -> str:
    """Return the PV controller's reason why a volume does not satisfy a claim, or "" if it does."""
    spec, claim_spec = volume["spec"], claim["spec"]
    if amount(str(spec["capacity"]["storage"])) < amount(
        str(claim_spec["resources"]["requests"]["storage"])
    ):
        return "requested PV is too small"
    if (class_of(volume) or "") != (class_of(claim) or ""):
        return "storageClassName does not match"
    if (spec.get("volumeMode") or "Filesystem") != (claim_spec.get("volumeMode") or "Filesystem"):
        return "incompatible volumeMode"
    if not set(claim_spec.get("accessModes") or ()) <= set(spec.get("accessModes") or ()):
        return "incompatible accessMode"
    return ""
