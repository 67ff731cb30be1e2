"""The OpenAPI 2 document for older clients, as JSON and as protobuf.

The protobuf field numbers are those of OpenAPIv2.proto in github.com/google/gnostic.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import orjson

from labkit.base.kubeapi.schema_types import definition_name
from labkit.base.kubeapi.version import VERSION
from labkit.base.types import Json, JsonDict
from labkit.cluster.kube.apiserver.openapi_v3 import standard_fields
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource

_REF = "#/definitions/"
_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
_QUERY = ("dryRun", "fieldManager", "fieldValidation")
_STRING_OR_NUMBER_TYPES = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": {"type": "string"},
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": {
        "type": "string",
        "format": "int-or-string",
    },
}
"""Types that are a string or a number, which OpenAPI 2 cannot express."""


def document(resources: Iterable[Resource], definitions: Mapping[str, Any]) -> JsonDict:
    """Return the OpenAPI 2 document: all types, and which resources support `fieldValidation`."""
    names = {definition_name(name): name for name in definitions}
    types = {
        name: _STRING_OR_NUMBER_TYPES.get(name) or _to_openapi_v2(definition)
        for name, definition in sorted(definitions.items())
    }
    paths: JsonDict = {}
    for resource in resources:
        for version in (resource.version, *resource.served):
            kind = {"group": resource.group, "version": version, "kind": resource.kind}
            if resource.custom is not None:
                title = ".".join([*reversed(resource.group.split(".")), version, resource.kind])
                schema = resource.custom.schemas.get(version) or {}
                types[title] = _custom_schema(schema, kind, definitions)
            else:
                title = names[type_of_resource(resource, version).name]
            root = f"/apis/{resource.group}/{version}" if resource.group else f"/api/{version}"
            scope = "/namespaces/{namespace}" if resource.namespaced else ""
            paths[f"{root}{scope}/{resource.plural}/{{name}}"] = _operations(resource, kind, title)
    info = {"title": "Kubernetes", "version": VERSION}
    return {"swagger": "2.0", "info": info, "paths": paths, "definitions": types}


def _operations(resource: Resource, kind: JsonDict, title: str) -> JsonDict:
    responses = {"200": {"description": "OK", "schema": {"$ref": _REF + title}}}
    operations: JsonDict = {}
    for method in ("get", "patch"):
        if method in resource.verbs:
            query = _QUERY if method == "patch" else ()
            operations[method] = {
                "parameters": [{"name": name, "in": "query", "type": "string"} for name in query],
                "responses": responses,
                "x-kubernetes-action": method,
                "x-kubernetes-group-version-kind": kind,
            }
    return operations


def _custom_schema(schema: Json, kind: JsonDict, definitions: Json) -> JsonDict:
    converted: JsonDict = {}
    if not schema.get("x-kubernetes-preserve-unknown-fields"):
        converted = _structural_to_v2(schema)
        standard = standard_fields(definitions, {"$ref": _REF + _META})
        converted["properties"] = {**converted.get("properties", {}), **standard}
    return {**converted, "type": "object", "x-kubernetes-group-version-kind": [kind]}


def _structural_to_v2(schema: Json) -> JsonDict:
    """Convert a CRD's schema. Clients validate with it, so it must not be stricter."""
    dropped = ["allOf", "anyOf", "default", "not", "nullable", "oneOf"]
    if schema.get("nullable") or schema.get("x-kubernetes-preserve-unknown-fields"):
        dropped += ["items", "properties", "type"]
    converted = {name: value for name, value in schema.items() if name not in dropped}
    for name in ("additionalProperties", "items"):
        if isinstance(converted.get(name), Mapping):
            converted[name] = _structural_to_v2(converted[name])
    if fields := converted.get("properties"):
        converted["properties"] = {name: _structural_to_v2(child) for name, child in fields.items()}
        if required := converted.get("required"):
            converted["required"] = [
                name for name in required if not fields.get(name, {}).get("nullable")
            ]
    return converted


def _to_openapi_v2(node: Any) -> Any:
    """Convert a schema to OpenAPI 2."""
    if isinstance(node, list):
        return [_to_openapi_v2(child) for child in node]
    if not isinstance(node, Mapping):
        return node
    schema: JsonDict = {}
    for name, child in node.items():
        if name == "$ref" and isinstance(child, str):
            schema[name] = _REF + child.rpartition("/")[2]
        elif name == "type" and isinstance(child, list):
            schema[name] = child[0]
        elif name == "properties":
            schema[name] = {
                field: _to_openapi_v2(field_schema) for field, field_schema in child.items()
            }
        elif name in ("enum", "oneOf", "anyOf", "not", "nullable") or child is False:
            continue
        else:
            schema[name] = _to_openapi_v2(child)
    return schema


# -- protobuf --------------------------------------------------------------------------------------


def encode_protobuf(value: JsonDict) -> bytes:
    """Encode the document as the protobuf message `Document`."""
    info = _string_field(1, value["info"]["title"]) + _string_field(2, value["info"]["version"])
    paths = b"".join(_named(2, path, _path(item)) for path, item in value["paths"].items())
    types = b"".join(
        _named(1, name, _schema(schema)) for name, schema in value["definitions"].items()
    )
    return (
        _string_field(1, value["swagger"])
        + _bytes_field(2, info)
        + _bytes_field(8, paths)
        + _bytes_field(9, types)
    )


def _varint(value: int) -> bytes:
    buffer = bytearray()
    while value > 127:
        buffer.append(value & 127 | 128)
        value >>= 7
    buffer.append(value)
    return bytes(buffer)


def _bytes_field(number: int, body: bytes) -> bytes:
    """Encode a length-delimited field, which holds a message or a string."""
    return _varint(number << 3 | 2) + _varint(len(body)) + body


def _string_field(number: int, text: str) -> bytes:
    return _bytes_field(number, text.encode())


def _named(number: int, name: str, body: bytes) -> bytes:
    return _bytes_field(number, _string_field(1, name) + _bytes_field(2, body))


def _extensions(number: int, value: Mapping[str, Any]) -> Iterator[bytes]:
    """Encode the `x-…` extensions. Their values must be YAML, of which JSON is a subset."""
    for name, inner in value.items():
        if name.startswith("x-"):
            yield _named(number, name, _string_field(2, orjson.dumps(inner).decode()))


def _path(item: Mapping[str, Any]) -> bytes:
    numbers = {"get": 2, "patch": 8}
    return b"".join(
        _bytes_field(numbers[method], _operation(operation)) for method, operation in item.items()
    )


def _operation(value: Mapping[str, Any]) -> bytes:
    chunks = []
    for parameter in value["parameters"]:
        query = (
            _string_field(2, parameter["in"])
            + _string_field(4, parameter["name"])
            + _string_field(6, parameter["type"])
        )
        # ParametersItem, Parameter and NonBodyParameter are nested oneofs.
        chunks.append(_bytes_field(8, _bytes_field(1, _bytes_field(2, _bytes_field(3, query)))))
    for code, response in value["responses"].items():
        response_bytes = _string_field(1, response["description"]) + _bytes_field(
            2, _bytes_field(1, _schema(response["schema"]))
        )
        chunks.append(_bytes_field(9, _named(1, code, _bytes_field(1, response_bytes))))
    return b"".join([*chunks, *_extensions(13, value)])


def _schema(value: Mapping[str, Any]) -> bytes:
    chunks = []
    for name, number in (("$ref", 1), ("format", 2), ("description", 4)):
        if value.get(name):
            chunks.append(_string_field(number, value[name]))
    chunks += [_string_field(19, name) for name in value.get("required") or ()]
    additional = value.get("additionalProperties")
    if isinstance(additional, Mapping):
        chunks.append(_bytes_field(21, _bytes_field(1, _schema(additional))))
    if value.get("type"):
        chunks.append(_bytes_field(22, _string_field(1, value["type"])))
    if isinstance(value.get("items"), Mapping):
        chunks.append(_bytes_field(23, _bytes_field(1, _schema(value["items"]))))
    fields = value.get("properties") or {}
    if fields:
        chunks.append(_bytes_field(25, b"".join(_named(1, name, _schema(field_schema))
                                        for name, field_schema in fields.items())))  # fmt: skip
    return b"".join([*chunks, *_extensions(31, value)])
