"""The metadata that the API server owns: UID, timestamps, generation and graceful deletion."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.kubeapi.errors import forbidden
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.cluster.kube.apiserver.bootstrap import NAMESPACES, PRIORITY_CLASSES
from labkit.cluster.kube.apiserver.crd import with_cleanup_finalizer
from labkit.cluster.kube.apiserver.name_generator import new_uid
from labkit.cluster.kube.apiserver.resources import Resource

_GRACE_S = 30


timestamp = stamp
"""Format a time as objects store it, in whole seconds."""


def prepare_for_create(
    resource: Resource, value: Mapping[str, Any], now: float, rng: Rng
) -> dict[str, Any]:
    """Return a new object with its uid, creationTimestamp and first generation."""
    metadata = dict(value.get("metadata") or {})
    for field in ("resourceVersion", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds"):
        metadata.pop(field, None)
    metadata["uid"] = new_uid(rng)
    metadata["creationTimestamp"] = timestamp(now)
    if resource.counted:
        metadata["generation"] = 1
    else:
        metadata.pop("generation", None)
    return {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        **{
            name: field_value
            for name, field_value in value.items()
            if name not in ("apiVersion", "kind")
        },
        "metadata": metadata,
    }


_NOT_COUNTED = frozenset({"apiVersion", "kind", "metadata", "status"})


def prepare_for_update(
    resource: Resource, before: Mapping[str, Any], after: Mapping[str, Any]
) -> dict[str, Any]:
    """Return an updated object with the server's fields kept, and its generation raised if
    needed.
    """
    old = before["metadata"]
    metadata = dict(after.get("metadata") or {})
    for field in ("uid", "creationTimestamp", "name", "namespace", "resourceVersion", "generation"):
        if field in old:
            metadata[field] = old[field]
        else:
            metadata.pop(field, None)
    if resource.counted:
        starts_deletion = "deletionTimestamp" in metadata and "deletionTimestamp" not in old
        has_spec_changed = any(
            before.get(section) != after.get(section)
            for section in (before.keys() | after.keys()) - _NOT_COUNTED
        )
        if has_spec_changed and resource.name == "pods":  # a binding is not counted
            unbound = ({**pod.get("spec", {}), "nodeName": ""} for pod in (before, after))
            has_spec_changed = next(unbound) != next(unbound)
        if starts_deletion or has_spec_changed:
            metadata["generation"] = old.get("generation", 0) + 1
    result = {**after, "metadata": metadata}
    result["apiVersion"], result["kind"] = before["apiVersion"], before["kind"]
    return result


def is_ready_for_removal(resource: Resource, value: Mapping[str, Any]) -> bool:
    """Return whether a terminating object has no finalizers and no grace period left."""
    metadata = value["metadata"]
    if "deletionTimestamp" not in metadata or metadata.get("finalizers"):
        return False
    if resource.name == "namespaces" and (value.get("spec") or {}).get("finalizers"):
        return False
    return not metadata.get("deletionGracePeriodSeconds")


def check_deletable(resource: Resource, value: Mapping[str, Any]) -> None:
    """Raise Forbidden for a system namespace or a system PriorityClass."""
    name = value["metadata"].get("name")
    if resource.name == "namespaces" and name in NAMESPACES:
        raise forbidden(resource.name, name, "this namespace may not be deleted")
    if resource.name == "priorityclasses.scheduling.k8s.io" and name in PRIORITY_CLASSES:
        reason = "this is a system priority class and cannot be deleted"
        raise forbidden(resource.name, name, reason)


def prepare_for_delete(
    resource: Resource,
    value: Mapping[str, Any],
    now: float,
    grace_s: int | None = None,
    propagation: str = "",
) -> dict[str, Any] | None:
    """Return the object with its deletionTimestamp after a DELETE, or None if it goes at once.

    A running pod gets a grace period and is removed by its kubelet. Finalizers delay the removal of
    any object. Raises Forbidden.
    """
    check_deletable(resource, value)
    if resource.kind == "CustomResourceDefinition":
        value = with_cleanup_finalizer(value)
    metadata = dict(value["metadata"])
    grace = _grace(resource, value, grace_s)
    finalizers = [
        name
        for name in metadata.get("finalizers", ())
        if not propagation or name not in ("orphan", "foregroundDeletion")
    ]
    if propagation == "Orphan":
        finalizers.append("orphan")
    elif propagation == "Foreground":
        finalizers.append("foregroundDeletion")
    metadata["finalizers"] = finalizers
    if not finalizers:
        del metadata["finalizers"]
    if "deletionTimestamp" in metadata:
        # A second DELETE may shorten the grace period, but never lengthen it.
        before = metadata.get("deletionGracePeriodSeconds", 0)
        grace = min(grace, before)
        if grace == before and grace:
            return {**value, "metadata": metadata}
        now = seconds_of(metadata["deletionTimestamp"]) - before
    metadata["deletionTimestamp"] = timestamp(now + grace)
    metadata["deletionGracePeriodSeconds"] = grace
    result = {**value, "metadata": metadata}
    if resource.name == "namespaces":
        result["status"] = {**(value.get("status") or {}), "phase": "Terminating"}
    return None if is_ready_for_removal(resource, result) else result


def _grace(resource: Resource, value: Mapping[str, Any], requested: int | None) -> int:
    if resource.name != "pods":
        return 0
    spec, phase = value.get("spec") or {}, (value.get("status") or {}).get("phase")
    if not spec.get("nodeName") or phase in ("Succeeded", "Failed"):
        return 0
    grace = spec.get("terminationGracePeriodSeconds", _GRACE_S) if requested is None else requested
    return max(0, int(grace))
