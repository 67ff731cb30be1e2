"""Table rows for volumes, claims, storage classes and CSI objects."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers.cells import (
    NONE,
    UNSET,
    age,
    marked_default,
    name_of,
    spec_of,
    status_of,
)

_MODES = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}


def _modes(modes: Iterable[str] | None) -> str:
    present = set(modes or ())
    return ",".join(short for mode, short in _MODES.items() if mode in present)


def _class(obj: Json) -> str:
    annotations = annotations_of(obj)
    old = annotations.get("volume.beta.kubernetes.io/storage-class")
    return str(old if old is not None else spec_of(obj).get("storageClassName") or "")


def _phase(obj: Json) -> str:
    is_deleted = "deletionTimestamp" in obj["metadata"]
    return "Terminating" if is_deleted else str(status_of(obj).get("phase", ""))


def _volume(volume: Json) -> list[Any]:
    spec = spec_of(volume)
    claim = spec.get("claimRef")
    return [
        name_of(volume),
        (spec.get("capacity") or {}).get("storage", "0"),
        _modes(spec.get("accessModes")),
        spec.get("persistentVolumeReclaimPolicy", ""),
        _phase(volume),
        f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else "",
        _class(volume),
        spec.get("volumeAttributesClassName") or UNSET,
        status_of(volume).get("reason", ""),
        age(volume),
        spec.get("volumeMode") or UNSET,
    ]


def _claim(claim: Json) -> list[Any]:
    spec, status = spec_of(claim), status_of(claim)
    bound = bool(spec.get("volumeName"))
    return [
        name_of(claim),
        _phase(claim),
        spec.get("volumeName", ""),
        (status.get("capacity") or {}).get("storage", "0") if bound else "",
        _modes(status.get("accessModes")) if bound else "",
        _class(claim),
        spec.get("volumeAttributesClassName") or UNSET,
        age(claim),
        spec.get("volumeMode") or UNSET,
    ]


def _storage_class(storage_class: Json) -> list[Any]:
    return [
        marked_default(storage_class, "storageclass.kubernetes.io/is-default-class"),
        storage_class.get("provisioner", ""),
        storage_class.get("reclaimPolicy", "Delete"),
        storage_class.get("volumeBindingMode", "Immediate"),
        bool(storage_class.get("allowVolumeExpansion")),
        age(storage_class),
    ]


def _csi_driver(driver: Json) -> list[Any]:
    spec = spec_of(driver)
    tokens = spec.get("tokenRequests")
    return [
        name_of(driver),
        spec.get("attachRequired", True),
        bool(spec.get("podInfoOnMount")),
        bool(spec.get("storageCapacity")),
        UNSET if tokens is None else ",".join(token.get("audience", "") for token in tokens),
        bool(spec.get("requiresRepublish")),
        ",".join(spec.get("volumeLifecycleModes") or ()) or NONE,
        age(driver),
    ]


def _attachment(attachment: Json) -> list[Any]:
    spec = spec_of(attachment)
    volume = (spec.get("source") or {}).get("persistentVolumeName", "")
    attached = bool(status_of(attachment).get("attached"))
    return [
        name_of(attachment),
        spec.get("attacher", ""),
        volume,
        spec.get("nodeName", ""),
        attached,
        age(attachment),
    ]


ROWS = {
    "persistentvolumes": _volume,
    "persistentvolumeclaims": _claim,
    "storageclasses.storage.k8s.io": _storage_class,
    "csidrivers.storage.k8s.io": _csi_driver,
    "csinodes.storage.k8s.io": lambda it: [
        name_of(it),
        len(spec_of(it).get("drivers") or ()),
        age(it),
    ],
    "csistoragecapacities.storage.k8s.io": lambda it: [
        name_of(it),
        it.get("storageClassName", ""),
        it.get("capacity", UNSET),
    ],
    "volumeattachments.storage.k8s.io": _attachment,
}
