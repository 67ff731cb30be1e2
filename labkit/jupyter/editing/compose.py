"""Completion and errors in Compose files, from the loader's own schema."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from labkit.base.types import Json, JsonDict
from labkit.commands.compose_file.collection_kinds import ListOf, MapOf, RecordKind
from labkit.commands.compose_file.kinds import (
    Choice,
    Duration,
    FileContext,
    Flag,
    Kind,
    Number,
    Size,
)
from labkit.commands.compose_file.nodes import ComposeFileError, Node
from labkit.commands.compose_file.schema import FILE
from labkit.jupyter.editing import schema_completion
from labkit.jupyter.editing.compose_fields import DESCRIPTIONS, VALUES
from labkit.jupyter.editing.outline import ITEM, Place
from labkit.jupyter.editing.results import Problem, Suggestion

_REFERENCES = {
    "depends_on": "services",
    "networks": "networks",
    "volumes": "volumes",
    "secrets": "secrets",
    "configs": "configs",
}
_FORMS: dict[type[Kind], str] = {
    Duration: "A duration, such as 10s or 1m30s.",
    Size: "A size, such as 64m or 1g.",
    Number: "A number.",
    Flag: "Either true or false.",
    ListOf: "A list.",
}


@cache
def _file_schema() -> Json:
    return _as_openapi(FILE, "", "")


def _as_openapi(kind: Kind, parent: str, name: str) -> Json:
    key = f"{parent}.{name}"
    description = DESCRIPTIONS.get(key) or DESCRIPTIONS.get(name, "")
    schema: JsonDict = {"description": f"{description} {_FORMS.get(type(kind), '')}".strip()}
    if isinstance(kind, RecordKind):
        fields = {field: _as_openapi(child, name, field) for field, child in kind.fields.items()}
        schema.update(type="" if kind.short else "object", properties=fields, required=kind.needs)
    elif isinstance(kind, MapOf):
        schema.update(type="object", additionalProperties=_as_openapi(kind.entry, parent, name))
    elif isinstance(kind, ListOf):
        schema.update(type="array", items=_as_openapi(kind.entry, parent, name))
    elif isinstance(kind, Flag):
        schema["type"] = "boolean"
    else:
        schema["enum"] = kind.words if isinstance(kind, Choice) else VALUES.get(key, "").split()
    return schema


def suggest(place: Place) -> Iterator[Suggestion]:
    """Yield what may stand at a place in a Compose file, including the names that it defines."""
    match place.path:
        case ("services", service, key, *rest) if key in _REFERENCES and rest in ([], [ITEM]):
            section, dash = _REFERENCES[key], "" if rest else "- "
            for name in place.root.child(section).names:
                if not place.is_value and (section, name) != ("services", service):
                    yield Suggestion(dash + name, "value", f"One of this file's {section}.")
    yield from schema_completion.suggest({}, _file_schema(), place)


def problems(documents: list[Node]) -> Iterator[Problem]:
    """Yield each document's first error. Names are not resolved: another file may define them."""
    for document in documents:
        try:
            FILE.read(document, "", FileContext("", Path("/"), raw=True))
        except ComposeFileError as error:
            # A variable's value is known only when Compose runs.
            if error.mark and "$" not in error.mark.source.line(error.mark.line):
                yield Problem(
                    error.mark.line, error.reason.removeprefix("validating : "), error.advice
                )
