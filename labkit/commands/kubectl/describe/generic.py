"""The generic describer, for kinds that have no describer of their own."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import PrefixWriter, describe_metadata

_ACRONYMS = frozenset({"API", "UID", "URL", "OSB", "GUID"})


def describe_any(ask: ApiGetter, value: Json) -> str:
    """Describe an object of any kind by listing its fields alphabetically."""
    text = describe_metadata(value)
    if not value["metadata"].get("namespace"):
        text = _cluster_scoped_header(value)
    metadata = {
        name: content
        for name, content in value["metadata"].items()
        if name not in ("name", "namespace", "labels", "annotations", "managedFields")
    }
    _write_fields(text, {**value, "metadata": metadata}, 0)
    show_events(text, ask, value)
    return str(text)


def _cluster_scoped_header(value: Json) -> PrefixWriter:
    metadata, text = value["metadata"], PrefixWriter()
    text.fields(0, [("Name", metadata["name"]), ("Namespace", "")])
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    return text


def _write_fields(text: PrefixWriter, value: Json, level: int) -> None:
    for name in sorted(value):
        content = value[name]
        if isinstance(content, Mapping):
            text.line(level, f"{_label(name)}:")
            _write_fields(text, content, level + 1)
        elif isinstance(content, list):
            text.line(level, f"{_label(name)}:")
            for item in content:
                if isinstance(item, Mapping):
                    _write_fields(text, item, level + 1)
                else:
                    text.line(level + 1, _format_scalar(item))
        else:
            text.field(level, _label(name), _format_scalar(content))


def _format_scalar(value: Any) -> str:
    return (
        str(value).lower() if isinstance(value, bool) else "<nil>" if value is None else str(value)
    )


def _label(name: str) -> str:
    """Turn a field name into a label, such as `apiVersion` into `API Version`."""
    words = re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[^A-Z]+", name) or [name]
    return " ".join(
        word.upper() if word.upper() in _ACRONYMS else word[:1].upper() + word[1:] for word in words
    )
