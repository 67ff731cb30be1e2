"""Conversion between an object's storage version and the other versions that are served."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.events import EVENTS_API, from_core_event

_PERCENT = "targetCPUUtilizationPercentage"


def as_stored(resource: Resource, value: Json) -> Json:
    """Convert an object from any served version to the storage version."""
    version = str(value.get("apiVersion", "")).rpartition("/")[2]
    if version in ("", resource.version) or version not in resource.served:
        return value
    if resource.plural == "horizontalpodautoscalers":
        spec = {
            name: field_value
            for name, field_value in (value.get("spec") or {}).items()
            if name != _PERCENT
        }
        percent = (value.get("spec") or {}).get(_PERCENT)
        if percent is not None:
            target = {"type": "Utilization", "averageUtilization": percent}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]
        value = {**value, "spec": spec, "status": {}}
    return {**value, "apiVersion": resource.api_version}


def as_served(resource: Resource, version: str, value: Json) -> Json:
    """Convert a stored object to the version of a request."""
    if resource.custom is not None and resource.custom.schemas:
        # The CRD's schema or storage version may have changed since the object was stored.
        return resource.custom.convert(version, value)
    if version == resource.version:
        return value
    if version == EVENTS_API:
        return from_core_event(value)
    if resource.plural == "horizontalpodautoscalers":
        spec = {
            name: field_value for name, field_value in value["spec"].items() if name != "metrics"
        }
        for metric in value["spec"].get("metrics") or ():
            source = metric.get("resource") or {}
            if source.get("name") == "cpu" and "averageUtilization" in source.get("target", {}):
                spec[_PERCENT] = source["target"]["averageUtilization"]
        status = value.get("status") or {}
        status_fields = (
            "currentReplicas",
            "desiredReplicas",
            "lastScaleTime",
            "observedGeneration",
        )
        value = {
            **value,
            "spec": spec,
            "status": {k: status[k] for k in status_fields if k in status},
        }
        for name in ("currentReplicas", "desiredReplicas"):
            value["status"].setdefault(name, 0)
    return {**value, "apiVersion": f"{resource.group}/{version}"}
