"""Decoding of whole API objects, with their defaults."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.kubeapi.schema_types import ANY, SchemaType, type_of
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.decoder import ObjectDecoder
from labkit.cluster.kube.apiserver.schema.defaults import DEFAULTS

_PACKAGES = {
    "": "core",
    "admissionregistration.k8s.io": "admissionregistration",
    "apiextensions.k8s.io": "apiextensions",
    "apiregistration.k8s.io": "apiregistration",
    "authentication.k8s.io": "authentication",
    "authorization.k8s.io": "authorization",
    "certificates.k8s.io": "certificates",
    "coordination.k8s.io": "coordination",
    "discovery.k8s.io": "discovery",
    "events.k8s.io": "events",
    "flowcontrol.apiserver.k8s.io": "flowcontrol",
    "networking.k8s.io": "networking",
    "node.k8s.io": "node",
    "rbac.authorization.k8s.io": "rbac",
    "resource.k8s.io": "resource",
    "scheduling.k8s.io": "scheduling",
    "storage.k8s.io": "storage",
}


def type_of_resource(resource: Resource, version: str = "") -> SchemaType:
    """Return the type of a resource's objects, in the storage version or another served one."""
    if resource.custom is not None:
        return ANY
    package = _PACKAGES.get(resource.group, resource.group)
    if package == "flowcontrol":  # v1beta3, which 1.32 removed, has the fields of v1
        version = resource.version
    return type_of(f"{package}.{version or resource.version}.{resource.kind}")


def read(resource: Resource, value: Any) -> tuple[dict[str, Any], list[str]]:
    """Decode an object. Return it with its defaults, and the paths of its unknown fields.

    Raises DecodeError.
    """
    reader = ObjectDecoder(DEFAULTS)
    if resource.custom is not None:
        metadata = reader.read(type_of("meta.v1.ObjectMeta"), value.get("metadata") or {})
        pruned, unknown = resource.custom.prune_and_default(
            resource.version, {**value, "metadata": metadata}
        )
        return pruned, [f"metadata.{name}" for name in reader.unknown] + unknown
    decoded = reader.read(type_of_resource(resource), value)
    return decoded, reader.unknown


def with_defaults(resource: Resource, value: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object that the cluster itself created, with its defaults."""
    return read(resource, value)[0]
