"""Lookup of field schemas in the cluster's OpenAPI v3 documents."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from labkit.base.errors import CommandError
from labkit.base.types import Json
from labkit.client.kube import KubeClient
from labkit.commands.kubectl.discovery import Kind, RestMapper


def resolve_refs(schemas: Json, schema: Json) -> Json:
    """Follow a schema's `$ref` chain, keeping the description next to the reference."""
    resolved: Json = schema
    while True:
        reference = resolved.get("$ref")
        if reference is None and len(resolved.get("allOf") or ()) == 1:
            reference = resolved["allOf"][0].get("$ref")
        if reference is None:
            return resolved
        target = schemas[reference.rpartition("/")[2]]
        description = (
            {"description": resolved["description"]} if resolved.get("description") else {}
        )
        resolved = {**target, **description, "x-name": reference.rpartition(".")[2]}


def element_schema(schemas: Json, schema: Json) -> Json:
    """Return the element schema of a list or map, or else the schema itself."""
    resolved = resolve_refs(schemas, schema)
    while resolved.get("type") == "array" or isinstance(
        resolved.get("additionalProperties"), Mapping
    ):
        element = (
            resolved["items"]
            if resolved.get("type") == "array"
            else resolved["additionalProperties"]
        )
        resolved = {
            **resolve_refs(schemas, element),
            "description": resolved.get("description", ""),
        }
    return resolved


def fetch_schemas(client: KubeClient, kind: Kind) -> Json:
    """Fetch the OpenAPI v3 schemas of a kind's group and version."""
    group_path = f"apis/{kind.api_version}" if kind.group else f"api/{kind.version}"
    entry = client.get("/openapi/v3")["paths"].get(group_path)
    if entry is None:
        raise CommandError(f"error: couldn't find resource for {kind.full}")
    path, _, query = entry["serverRelativeURL"].partition("?")
    document = client.get(path, hash=query.removeprefix("hash="))
    schemas: Json = document["components"]["schemas"]
    return schemas


def fields_at(client: KubeClient, kinds: RestMapper, path: str) -> Iterator[tuple[str, str]]:
    """Yield the name and description of each field under a path such as `pod.spec`."""
    resource, *names = path.split(".")
    kind = kinds.find(resource)
    schemas = fetch_schemas(client, kind)
    schema = schema_of(schemas, kind)
    for name in names:
        schema = (element_schema(schemas, schema).get("properties") or {}).get(name) or {}
    for name, field_schema in (element_schema(schemas, schema).get("properties") or {}).items():
        yield name, str(resolve_refs(schemas, field_schema).get("description", ""))


def schema_of(schemas: Json, kind: Kind) -> Json:
    for name, schema in schemas.items():
        for gvk in schema.get("x-kubernetes-group-version-kind") or ():
            if (gvk["group"], gvk["version"], gvk["kind"]) == (kind.group, kind.version, kind.kind):
                return {**schema, "x-name": name.rpartition(".")[2]}
    raise CommandError(f"error: couldn't find resource for {kind.full}")
