"""Custom resources: the schemas, defaults and validation that a CustomResourceDefinition
declares.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import orjson

from labkit.base.kubeapi.errors import Cause
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.custom_schema import SchemaValidator

CRD_CLEANUP_FINALIZER = "customresourcecleanup.apiextensions.k8s.io"
"""The finalizer that keeps a CRD until its custom resources are deleted."""
_STANDARD_FIELDS = frozenset({"apiVersion", "kind", "metadata"})


class CustomResourceInfo:
    """The schemas and printer columns of a custom resource, by version."""

    def __init__(self, definition: Json) -> None:
        spec = definition["spec"]
        self.name: str = definition["metadata"]["name"]
        self.singular: str = spec["names"].get("singular") or spec["names"]["kind"].lower()
        self.schemas: dict[str, Json] = {}
        self.columns: dict[str, Sequence[Json]] = {}
        self.deprecations: dict[str, str] = {}
        self.versions_with_cel: set[str] = set()
        self.storage_version = ""
        self.scale_paths: Json = {}
        """The paths of the scale subresource in the storage version, such as specReplicasPath."""
        self._validators: dict[str, SchemaValidator] = {}
        for version in spec.get("versions") or ():
            if version.get("storage"):
                self.storage_version = version["name"]
                self.scale_paths = (version.get("subresources") or {}).get("scale") or {}
            if version.get("deprecated"):
                self.deprecations[version["name"]] = _deprecation_warning(spec, version)
            schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
            self.schemas[version["name"]] = schema
            if b'"x-kubernetes-validations":[{' in orjson.dumps(schema):
                self.versions_with_cel.add(version["name"])
            self.columns[version["name"]] = version.get("additionalPrinterColumns") or ()

    def prune_and_default(self, version: str, value: Json) -> tuple[dict[str, Any], list[str]]:
        """Return the object with defaults applied and unknown fields pruned, and those fields'
        paths.
        """
        unknown: list[str] = []
        schema = self.schemas.get(version) or {}
        custom_fields = {
            name: field_value for name, field_value in value.items() if name not in _STANDARD_FIELDS
        }
        root_schema = {**schema, "properties": {**(schema.get("properties") or {})}}
        pruned = _prune_and_default(root_schema, custom_fields, "", unknown)
        return {
            **{
                name: field_value for name, field_value in value.items() if name in _STANDARD_FIELDS
            },
            **pruned,
        }, unknown

    def schema_errors(self, version: str, value: Json) -> list[Cause]:
        """Return an error for each violation of the version's schema."""
        if version not in self._validators:
            self._validators[version] = SchemaValidator(self.schemas.get(version) or {})
        return self._validators[version].errors(value)

    def convert(self, version: str, value: Json) -> dict[str, Any]:
        """Return an object in another version, like the conversion strategy None."""
        group = value["apiVersion"].rpartition("/")[0]
        return {**self.prune_and_default(version, value)[0], "apiVersion": f"{group}/{version}"}


def with_cleanup_finalizer(definition: Json) -> Json:
    """Return a CRD with the finalizer that it gets when its deletion starts."""
    metadata = definition["metadata"]
    finalizers = metadata.get("finalizers") or ()
    if "deletionTimestamp" in metadata or CRD_CLEANUP_FINALIZER in finalizers:
        return definition
    metadata = {**metadata, "finalizers": [*finalizers, CRD_CLEANUP_FINALIZER]}
    return {**definition, "metadata": metadata}


def _deprecation_warning(spec: Json, version: Json) -> str:
    if version.get("deprecationWarning"):
        return str(version["deprecationWarning"])
    group, kind = spec["group"], spec["names"]["kind"]
    current = [
        other["name"]
        for other in spec["versions"]
        if other.get("served") and not other.get("deprecated")
    ]
    newest = max(current, key=lambda name: (name[1:].isdecimal(), name), default="")
    advice = f"; use {group}/{newest} {kind}" if newest else ""
    return f"{group}/{version['name']} {kind} is deprecated{advice}"


def resource_fields_of_crd(definition: Json) -> dict[str, Any] | None:
    """Return the fields of the Resource that a CRD defines, or None if it serves nothing.

    An invalid definition stays stored until it is repaired or deleted, so any field may be missing.
    """
    spec = definition.get("spec") or {}
    names, declared = spec.get("names") or {}, spec.get("versions") or ()
    versions = [entry for entry in declared if entry.get("served")]
    stored = next((entry for entry in declared if entry.get("storage")), None)
    version_names = [version.get("name") for version in declared]
    is_complete = all((spec.get("group"), names.get("plural"), names.get("kind"), *version_names))
    if stored is None or not versions or not is_complete or len(set(version_names)) < len(declared):
        return None
    subresources = stored.get("subresources") or {}
    return {
        "plural": names["plural"],
        "kind": names["kind"],
        "group": spec["group"],
        "version": stored["name"],
        "namespaced": spec.get("scope") == "Namespaced",
        "short": tuple(names.get("shortNames") or ()),
        "categories": tuple(names.get("categories") or ()),
        "status": "status" in subresources,
        "scale": "scale" in subresources,
        "counted": True,
        "served": tuple(entry["name"] for entry in versions if entry is not stored),
        "custom": CustomResourceInfo(definition),
    }


def _prune_and_default(schema: Json, value: Any, path: str, unknown: list[str]) -> Any:
    if isinstance(value, list):
        items = schema.get("items") or {}
        return [
            _prune_and_default(items, child, f"{path}[{index}]", unknown)
            for index, child in enumerate(value)
        ]
    if not isinstance(value, dict):
        return value
    properties = schema.get("properties") or {}
    additional, preserves_unknown = (
        schema.get("additionalProperties"),
        schema.get("x-kubernetes-preserve-unknown-fields"),
    )
    result = {}
    for name, child in value.items():
        child_path = f"{path}.{name}" if path else name
        if name in _STANDARD_FIELDS and schema.get("x-kubernetes-embedded-resource"):
            result[name] = child
        elif name in properties:
            if child is None and not properties[name].get("nullable"):
                continue
            result[name] = _prune_and_default(properties[name], child, child_path, unknown)
        elif isinstance(additional, Mapping):
            result[name] = _prune_and_default(additional, child, child_path, unknown)
        elif preserves_unknown or additional is True or not schema.get("type"):
            result[name] = child
        else:
            unknown.append(child_path)
    for name, child_schema in properties.items():
        if "default" in child_schema and name not in result:
            result[name] = _prune_and_default(child_schema, child_schema["default"], path, [])
    return result
