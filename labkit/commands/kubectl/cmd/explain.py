"""The `kubectl explain` command, which prints field documentation from the OpenAPI schemas."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import Json
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.openapi import element_schema, fetch_schemas, resolve_refs, schema_of
from labkit.commands.kubectl.options import AT_LEAST_ONE

COMMANDS = (
    Command(
        "explain",
        "TYPE.FIELD [flags]",
        "Show the documentation of a resource type or field",
        "cmd.explain:explain",
        operands=AT_LEAST_ONE,
        flags="""\
    --recursive          | List all nested fields, without descriptions
    --api-version string | The API version to explain, such as apps/v1
""",
    ),
)

_WIDTH = 80
_ENUM_VALUES_MAX = 4


def _type_name(schemas: Json, schema: Json) -> str:
    resolved = resolve_refs(schemas, schema)
    if resolved.get("type") == "array":
        return f"[]{_type_name(schemas, resolved['items'])}"
    if "properties" in resolved:
        return str(resolved.get("x-name", "Object"))
    if resolved.get("type") == "object" and isinstance(
        resolved.get("additionalProperties"), Mapping
    ):
        return f"map[string]{_type_name(schemas, resolved['additionalProperties'])}"
    if "x-name" in resolved and resolved.get("type") in (None, "object"):
        return str(resolved["x-name"])
    return str(resolved.get("type", "Object"))


def explain(call: Call) -> int:
    """Run `kubectl explain`."""
    resource, *fields = call.args[0].split(".")
    kind = call.kinds.find(resource)
    if call.flags["api-version"]:
        kind = next(
            (
                candidate
                for candidate in call.kinds
                if candidate.full == kind.full
                and candidate.api_version == call.flags["api-version"]
            ),
            kind,
        )
    schemas = fetch_schemas(call.client, kind)
    schema = schema_of(schemas, kind)
    resolved: Json = schema
    for depth, name in enumerate(fields):
        properties = element_schema(schemas, schema).get("properties") or {}
        if name not in properties:
            raise CommandError(f'error: field "{name}" does not exist')
        resolved, schema = resolve_refs(schemas, properties[name]), properties[name]
        if depth == len(fields) - 1:
            _print_explanation(call, schemas, kind, name, schema, resolved)
            return 0
    _print_explanation(call, schemas, kind, "", schema, resolved)
    return 0


def _description(schemas: Json, schema: Json, resolved: Json) -> str:
    """Return a field's description followed by the description of its type."""
    element = schema.get("items", schema)
    plain = {name: value for name, value in element.items() if name != "description"}
    type_description = (
        resolve_refs(schemas, plain).get("description", "") if plain is not element else ""
    )
    field_description = resolved.get("description", "")
    return (
        field_description
        if type_description in ("", field_description)
        else f"{field_description}\n{type_description}"
    )


def _wrapped(text: str, indent: str) -> str:
    lines: list[str] = []
    for paragraph in text.split("\n"):
        lines += textwrap.wrap(
            paragraph, _WIDTH - len(indent), break_on_hyphens=False, break_long_words=False
        ) or [""]
    return "".join(f"{indent}{line}\n" for line in lines)


def _enum_value(text: str) -> str:
    return text or '""'


def _print_explanation(
    call: Call, schemas: Json, kind: Kind, name: str, schema: Json, resolved: Json
) -> None:
    text = f"GROUP:      {kind.group}\n" if kind.group else ""
    text += f"KIND:       {kind.kind}\nVERSION:    {kind.version}\n\n"
    if name:
        text += f"FIELD: {name} <{_type_name(schemas, schema)}>\n"
        enum_values = resolve_refs(schemas, schema).get("enum")
        text += (
            "ENUM:\n" + "".join(f"    {_enum_value(value)}\n" for value in enum_values)
            if enum_values
            else "\n"
        )
        text += "\n"
    element = element_schema(schemas, schema)
    properties, required = element.get("properties") or {}, element.get("required") or ()
    text += (
        "DESCRIPTION:\n"
        + _wrapped(_description(schemas, schema, resolved) or "<empty>", "    ")
        + "    \n"
    )
    if properties:
        text += "FIELDS:\n"
        text += _format_fields(schemas, properties, required, "  ", call.flags["recursive"], ())
    call.surface.out(text + "\n")


def _format_fields(
    schemas: Json,
    properties: Json,
    required: Any,
    indent: str,
    recursive: bool,
    ancestors: tuple[str, ...],
) -> str:
    text = ""
    for name in sorted(properties):
        schema = properties[name]
        marker = " -required-" if name in required else ""
        text += f"{indent}{name}\t<{_type_name(schemas, schema)}>{marker}\n"
        if enum_values := resolve_refs(schemas, schema).get("enum"):
            ellipsis = ", ...." if len(enum_values) > _ENUM_VALUES_MAX else ""
            text += (
                f"{indent}enum: "
                f"{', '.join(map(_enum_value, enum_values[:_ENUM_VALUES_MAX]))}{ellipsis}\n"
            )
        if not recursive:
            description = resolve_refs(schemas, schema).get("description") or "<no description>"
            text += _wrapped(description, indent + "  ") + "\n"
            continue
        element = element_schema(schemas, schema)
        type_name = str(element.get("x-name", ""))
        if element.get("properties") and type_name not in ancestors:
            nested_required = element.get("required") or ()
            text += _format_fields(
                schemas,
                element["properties"],
                nested_required,
                indent + "  ",
                recursive,
                (*ancestors, type_name),
            )
    return text
