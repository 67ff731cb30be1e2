"""The fields and values that an OpenAPI schema allows at a place in YAML."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from labkit.base.types import Json
from labkit.commands.kubectl.openapi import resolve_refs
from labkit.jupyter.editing.outline import ITEM, Place
from labkit.jupyter.editing.results import Suggestion


def child_schema(schemas: Json, schema: Json, name: str) -> Json:
    """Return the schema of a field or of a list's items, or an empty one."""
    if name == ITEM:
        child = schema.get("items")
    else:
        child = schema.get("properties", {}).get(name, schema.get("additionalProperties"))
    return resolve_refs(schemas, child) if isinstance(child, Mapping) else {}


def suggest(schemas: Json, schema: Json, place: Place) -> Iterator[Suggestion]:
    """Yield the values, or the fields that are not yet there, with the required ones first."""
    description = ""
    for name in place.path:
        schema = child_schema(schemas, schema, name)
        description = _description(schema) or description
    dash = ""
    if "items" in schema and not place.is_value:
        schema, dash = child_schema(schemas, schema, ITEM), "- "
    values = ("true", "false") if schema.get("type") == "boolean" else schema.get("enum", ())
    for value in filter(None, values):
        yield Suggestion(f"{dash}{value}", "value", description)
    if place.is_value:
        return
    required = schema.get("required", ())
    missing = schema.get("properties", {}).keys() - place.parent.names
    for name in sorted(missing, key=lambda name: (name not in required, name)):
        field = child_schema(schemas, schema, name)
        colon = ":" if field.get("type") in ("object", "array") else ": "
        text = dash + name + ("" if place.has_colon else colon)
        kind = "required" if name in required else "field"
        yield Suggestion(text, kind, _description(field))


def _description(schema: Json) -> str:
    """Return a description without its links, which a list of completions cannot open."""
    return re.sub(r" *More info: http\S+", "", schema.get("description", ""))
