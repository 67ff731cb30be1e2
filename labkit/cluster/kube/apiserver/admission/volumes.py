"""The admission plugins for storage: the default class, in-use protection and resizing."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from labkit.base.kubeapi import errors
from labkit.base.kubeapi.quantity import amount
from labkit.base.types import Json
from labkit.cluster.kube.volumes import (
    CLAIMS,
    CLASSES,
    PV_PROTECTION,
    PVC_PROTECTION,
    VOLUMES,
    class_of,
    default_class,
)

_PROTECTION_FINALIZERS = {CLAIMS: PVC_PROTECTION, VOLUMES: PV_PROTECTION}


def add_protection_finalizer(resource: str, value: dict[str, Any]) -> dict[str, Any]:
    """Add the protection finalizer to a new claim or volume. Other objects are returned
    unchanged.
    """
    finalizer = _PROTECTION_FINALIZERS.get(resource)
    metadata = value["metadata"]
    finalizers = metadata.get("finalizers") or ()
    if finalizer is None or finalizer in finalizers:
        return value
    return {**value, "metadata": {**metadata, "finalizers": [*finalizers, finalizer]}}


def set_default_storage_class(
    every: Callable[[str], Iterable[Json]], claim: dict[str, Any]
) -> dict[str, Any]:
    """Give a new claim without a class the default StorageClass."""
    if class_of(claim) is None and (name := default_class(every(CLASSES))):
        return {**claim, "spec": {**claim["spec"], "storageClassName": name}}
    return claim


def check_claim_resize(newest: Callable[[str], Json | None], before: Json, claim: Json) -> None:
    """Raise Forbidden if a claim grows while it is unbound or its class does not allow
    expansion.
    """
    if _size(claim) <= _size(before):
        return
    if (before.get("status") or {}).get("phase") != "Bound":
        why = "Only bound persistent volume claims can be expanded"
    elif (newest(f"{CLASSES}/{class_of(before)}") or {}).get("allowVolumeExpansion"):
        return
    else:
        why = (
            "only dynamically provisioned pvc can be resized and the storageclass that provisions "
            "the pvc must support resize"
        )
    raise errors.forbidden(CLAIMS, claim["metadata"]["name"], why)


def _size(claim: Json) -> int:
    return amount(str(claim["spec"]["resources"]["requests"]["storage"]))
