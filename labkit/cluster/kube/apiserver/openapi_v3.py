"""OpenAPI 3 documents, from which clients read types, merge keys and descriptions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from labkit.base.kubeapi.schema_types import definition_name
from labkit.base.kubeapi.version import VERSION
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource

_REF = "#/components/schemas/"
_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"


def document(
    version: str, resources: list[Resource], definitions: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the OpenAPI 3 document of these resources in one version, with the types they refer
    to.
    """
    full_names = {definition_name(name): name for name in definitions}
    paths: dict[str, Any] = {}
    pending: list[str] = []
    custom_schemas: dict[str, Any] = {}
    for resource in resources:
        if resource.custom is not None:
            name = _custom_name(resource, version)
            paths |= _paths(resource, version, name)
            custom_schemas[name] = _custom_schema(resource, version, definitions)
            pending.append(_META)
            continue
        name = full_names[type_of_resource(resource, version).name]
        pending.append(name)
        paths |= _paths(resource, version, name)
    schemas: dict[str, Any] = custom_schemas
    while pending:
        name = pending.pop()
        if name not in schemas:
            schemas[name] = _with_enums(name, _to_openapi_v3(definitions[name]))
            pending += _references(definitions[name])
    return {
        "openapi": "3.0.0",
        "info": {"title": "Kubernetes", "version": VERSION},
        "paths": paths,
        "components": {"schemas": schemas},
    }


@cache
def _enums() -> dict[str, list[str]]:
    """Return the allowed values of enum fields, by `Type.field`."""
    text = Path(__file__).with_name("schema").joinpath("enums.txt").read_text()
    lines = (line.partition(": ") for line in text.splitlines() if not line.startswith("#"))
    return {name: values.split(", ") for name, _, values in lines}


def _with_enums(name: str, schema: dict[str, Any]) -> dict[str, Any]:
    for field, field_schema in (schema.get("properties") or {}).items():
        values = _enums().get(f"{definition_name(name)}.{field}")
        if values:
            field_schema.get("items", field_schema)["enum"] = values
    return schema


def _custom_name(resource: Resource, version: str) -> str:
    """Return the schema name of a custom resource, with the group reversed: `test.bar.v1.Book`."""
    return ".".join([*reversed(resource.group.split(".")), version, resource.kind])


def standard_fields(
    definitions: Mapping[str, Any], metadata_schema: dict[str, Any]
) -> dict[str, Any]:
    """Return the schemas of a custom resource's apiVersion, kind and metadata."""
    fields = definitions["io.k8s.api.core.v1.ConfigMap"]["properties"]
    string = {"type": "string"}
    return {
        name: {**schema, "description": fields[name]["description"]}
        for name, schema in (
            ("apiVersion", string),
            ("kind", string),
            ("metadata", metadata_schema),
        )
    }


def _custom_schema(
    resource: Resource, version: str, definitions: Mapping[str, Any]
) -> dict[str, Any]:
    assert resource.custom is not None
    schema = resource.custom.schemas.get(version) or {}
    standard = standard_fields(definitions, {"allOf": [{"$ref": _REF + _META}]})
    kind = {"group": resource.group, "version": version, "kind": resource.kind}
    return {
        **schema,
        "type": "object",
        "properties": {**(schema.get("properties") or {}), **standard},
        "x-kubernetes-group-version-kind": [kind],
    }


def _paths(resource: Resource, version: str, type_name: str) -> dict[str, Any]:
    """Return a resource's paths, in which clients check whether `fieldValidation` is supported."""
    root = f"/apis/{resource.group}/{version}" if resource.group else f"/api/{version}"
    scope = "/namespaces/{namespace}" if resource.namespaced else ""
    kind = {"group": resource.group, "version": version, "kind": resource.kind}
    schema = {"schema": {"$ref": _REF + type_name}}
    responses = {"200": {"description": "OK", "content": {"application/json": schema}}}
    options = [
        {"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": True}}
        for name in ("dryRun", "fieldManager", "fieldValidation")
    ]
    operations: dict[str, Any] = {}
    verbs = (("get", "get", "get"), ("put", "update", "put"), ("patch", "patch", "patch"))
    for method, verb, action in (*verbs, ("delete", "delete", "delete")):
        if verb in resource.verbs:
            operation: dict[str, Any] = {
                "x-kubernetes-action": action,
                "x-kubernetes-group-version-kind": kind,
                "responses": responses,
            }
            if method != "get":
                operation["parameters"] = options
            operations[method] = operation
    paths = {f"{root}{scope}/{resource.plural}/{{name}}": operations} if operations else {}
    if "create" in resource.verbs:
        paths[f"{root}{scope}/{resource.plural}"] = {
            "post": {
                "x-kubernetes-action": "post",
                "x-kubernetes-group-version-kind": kind,
                "parameters": options,
                "requestBody": {"content": {"application/json": schema}},
                "responses": responses,
            }
        }
    return paths


def _references(node: Any) -> Iterator[str]:
    if isinstance(node, dict):
        if "$ref" in node and isinstance(node["$ref"], str):
            yield node["$ref"].rpartition("/")[2]
        for child in node.values():
            yield from _references(child)
    elif isinstance(node, list):
        for child in node:
            yield from _references(child)


def _to_openapi_v3(node: Any) -> Any:
    """Convert a bundled type definition to the form that kube-apiserver serves."""
    if isinstance(node, list):
        return [_to_openapi_v3(child) for child in node]
    if not isinstance(node, dict):
        return node
    if isinstance(node.get("$ref"), str):
        reference = {"$ref": _REF + node["$ref"].rpartition("/")[2]}
        siblings = {name: child for name, child in node.items() if name != "$ref"}
        return {"allOf": [reference], **siblings} if siblings else reference
    schema = {}
    for name, child in node.items():
        if name == "type" and isinstance(child, list):
            schema[name] = child[0]
        elif name == "properties":
            schema[name] = {
                field: _to_openapi_v3(field_schema) for field, field_schema in child.items()
            }
        elif name == "enum" and len(child) == 1:
            continue  # a one-value enum only repeats the kind or the apiVersion
        elif name == "additionalProperties" and child is False:
            continue
        else:
            schema[name] = _to_openapi_v3(child) if isinstance(child, dict | list) else child
    return schema
