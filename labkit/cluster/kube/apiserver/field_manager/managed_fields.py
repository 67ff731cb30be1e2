"""`metadata.managedFields`, which records the manager that last set each field."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple, TypeAlias

import orjson

from labkit.base.kubeapi.schema_types import SchemaType
from labkit.cluster.kube.apiserver.field_manager.field_sets import (
    FieldSet,
    changed_fields,
    fields_of,
    union,
    without,
)

Entry: TypeAlias = Mapping[str, Any]


class FieldManager(NamedTuple):
    """A field manager: a client's name, with the operation and subresource that it used."""

    name: str
    operation: str = "Update"
    subresource: str = ""

    @classmethod
    def of(cls, entry: Entry) -> FieldManager:
        """Return the manager of a managedFields entry."""
        return cls(entry["manager"], entry["operation"], entry.get("subresource", ""))


def entries_of(value: Mapping[str, Any]) -> dict[FieldManager, Entry]:
    """Return an object's managedFields entries by manager."""
    entries = value["metadata"].get("managedFields") or ()
    return {FieldManager.of(entry): entry for entry in entries if "manager" in entry}


def entry_for(
    manager: FieldManager, api_version: str, fields: FieldSet, now: str
) -> dict[str, Any]:
    """Build a managedFields entry."""
    entry = {
        "manager": manager.name,
        "operation": manager.operation,
        "apiVersion": api_version,
        "time": now,
        "fieldsType": "FieldsV1",
        # Go's clients hold this as raw bytes, and compare them.
        "fieldsV1": orjson.loads(orjson.dumps(fields, option=orjson.OPT_SORT_KEYS)),
    }
    return entry | ({"subresource": manager.subresource} if manager.subresource else {})


def with_entries(value: Mapping[str, Any], entries: Mapping[FieldManager, Entry]) -> dict[str, Any]:
    """Return the object with these managedFields entries, omitting empty ones."""
    metadata = {
        name: field_value
        for name, field_value in value["metadata"].items()
        if name != "managedFields"
    }
    non_empty = [entry for entry in entries.values() if entry["fieldsV1"]]
    if non_empty:
        metadata["managedFields"] = non_empty
    return {**value, "metadata": metadata}


def track_update(
    before: Mapping[str, Any],
    after: Mapping[str, Any],
    type_: SchemaType,
    manager: FieldManager,
    now: str,
) -> dict[str, Any]:
    """Update managedFields after an ordinary write: the writer now owns the fields it changed."""
    if "managedFields" in after["metadata"] and not after["metadata"]["managedFields"]:
        return with_entries(after, {})  # an empty list resets all managers
    # A client may rewrite the managers, as kubectl does when it moves to server-side apply.
    is_rewritten = not manager.subresource and _has_valid_entries(after)
    entries = entries_of(after if is_rewritten else before)
    modified = changed_fields(before, after, type_)
    if not modified and not changed_fields(after, before, type_):
        return with_entries(after, entries)
    present = fields_of(after, type_) if entries else {}
    new_entries: dict[FieldManager, Entry] = {}
    for owner, entry in entries.items():
        remaining = _present(entry["fieldsV1"], present)
        if owner != manager:
            remaining = without(remaining, modified)
        new_entries[owner] = (
            entry if remaining == entry["fieldsV1"] else {**entry, "fieldsV1": remaining}
        )
    if modified:
        old = new_entries[manager]["fieldsV1"] if manager in new_entries else {}
        new_entries[manager] = entry_for(manager, after["apiVersion"], union(old, modified), now)
    return with_entries(after, new_entries)


def _has_valid_entries(value: Mapping[str, Any]) -> bool:
    entries = value["metadata"].get("managedFields") or ()
    return bool(entries) and all(
        isinstance(entry, dict)
        and entry.get("manager")
        and entry.get("operation") in ("Apply", "Update")
        and _is_field_set(entry.get("fieldsV1"))
        for entry in entries
    )


def _is_field_set(value: object) -> bool:
    return isinstance(value, dict) and all(map(_is_field_set, value.values()))


def _present(fields: FieldSet, present: FieldSet) -> FieldSet:
    """Remove from a field set the fields that the object no longer has."""
    result: FieldSet = {}
    for name, inside in fields.items():
        if name == ".":
            result[name] = inside
        elif name in present:
            rest = _present(inside, present[name]) if inside else inside
            if rest or not inside:
                result[name] = rest
    return result
