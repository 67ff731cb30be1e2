"""Server-side apply: merging one manager's full configuration and detecting conflicts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import orjson

from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.schema_types import ANY, SchemaField, SchemaType
from labkit.cluster.kube.apiserver.field_manager.field_sets import (
    FieldSet,
    changed_fields,
    field_of,
    fields_of,
    intersection,
    item_key,
    paths,
    without,
)
from labkit.cluster.kube.apiserver.field_manager.managed_fields import (
    FieldManager,
    entries_of,
    entry_for,
    with_entries,
)
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError, ObjectDecoder

_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_EMPTY: Mapping[str, Any] = {"metadata": {}}


def server_side_apply(
    live: Mapping[str, Any] | None,
    wanted: Mapping[str, Any],
    type_: SchemaType,
    manager: FieldManager,
    now: str,
    *,
    force: bool = False,
) -> dict[str, Any]:
    """Return the object after an apply. Raises Conflict if it changes fields that others own."""
    current = live if live is not None else _EMPTY
    entries = entries_of(current)
    applied_fields = fields_of(wanted, type_)
    old = entries.pop(manager)["fieldsV1"] if manager in entries else {}
    result = _merge_mapping(current, wanted, type_)
    overwritten = intersection(changed_fields(current, result, type_), applied_fields)
    conflicts = [
        (owner, path)
        for owner, entry in entries.items()
        for path in paths(intersection(entry["fieldsV1"], overwritten))
        if path
    ]
    if conflicts and not force:
        inherited = set(paths(_client_side_fields(current, type_, manager)))
        if remaining := [(owner, path) for owner, path in conflicts if path not in inherited]:
            raise _conflict(remaining, entries)
    released = without(old, applied_fields)
    for entry in entries.values():
        released = without_leaves(released, entry["fieldsV1"])
    if released:
        result = _remove_fields(result, released, type_)
    if conflicts:
        entries = {
            owner: {**entry, "fieldsV1": without(entry["fieldsV1"], overwritten)}
            for owner, entry in entries.items()
        }
    entries[manager] = entry_for(manager, wanted["apiVersion"], applied_fields, now)
    return with_entries(result, entries)


def _client_side_fields(
    live: Mapping[str, Any], type_: SchemaType, manager: FieldManager
) -> FieldSet:
    """Return the fields that kubectl takes over from its client-side apply: those that still have
    the value that it applied last.
    """
    text = annotations_of(live).get(_LAST_APPLIED)
    if manager.name != "kubectl" or not text:
        return {}
    try:
        last_applied = ObjectDecoder().read(type_, orjson.loads(text))
    except (orjson.JSONDecodeError, DecodeError):
        return {}
    if not isinstance(last_applied, dict):
        return {}
    changed = changed_fields(live, _merge_mapping(live, last_applied, type_), type_)
    return without(fields_of(last_applied, type_), changed)


def without_leaves(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the fields of `one` without the leaves of `other` and their ancestors."""
    result: FieldSet = {}
    for name, inside in one.items():
        if name not in other:
            result[name] = inside
        elif inside.keys() - {"."} and other[name].keys() - {"."}:
            rest = without_leaves({k: v for k, v in inside.items() if k != "."}, other[name])
            if rest:
                result[name] = rest
    return result


def _conflict(
    conflicts: list[tuple[FieldManager, str]], entries: Mapping[FieldManager, Any]
) -> StatusError:
    def describe(manager: FieldManager) -> str:
        description = f'"{manager.name}"'
        if manager.subresource:
            description += f' with subresource "{manager.subresource}"'
        if manager.operation == "Update":
            description += f" using {entries[manager]['apiVersion']}"
        return description

    causes = [
        {
            "reason": "FieldManagerConflict",
            "message": f"conflict with {describe(manager)}",
            "field": path,
        }
        for manager, path in conflicts
    ]
    if len(conflicts) == 1:
        text = f"1 conflict: conflict with {describe(conflicts[0][0])}: {conflicts[0][1]}"
    else:
        lines: list[str] = []
        for manager in sorted({manager for manager, _ in conflicts}):
            lines.append(f"conflicts with {describe(manager)}:")
            lines += [f"- {path}" for owner, path in conflicts if owner == manager]
        text = f"{len(conflicts)} conflicts: " + "\n".join(lines)
    return StatusError("Conflict", f"Apply failed with {text}", details={"causes": causes})


def _merge_mapping(live: Mapping[str, Any], config: Mapping[str, Any], type_: SchemaType) -> Any:
    result = dict(live)
    for name, value in config.items():
        if name in result:
            result[name] = _merge(result[name], value, field_of(type_, name))
        else:
            result[name] = value
    return result


def _merge(live: Any, config: Any, field: SchemaField) -> Any:
    if isinstance(live, Mapping) and isinstance(config, Mapping) and not field.atomic:
        return _merge_mapping(live, config, field.type)
    if not (isinstance(live, list) and isinstance(config, list)):
        return config
    if field.list_type not in ("map", "set"):
        return config
    old = {item_key(item, field): item for item in live}
    new = {item_key(item, field): item for item in config}
    item_type = field.type.of or ANY
    merged = {
        key: _merge_mapping(old[key], item, item_type)
        if key in old and isinstance(item, Mapping)
        else item
        for key, item in new.items()
    }
    # Existing items keep their positions, and new ones are appended.
    return [merged.get(key, item) for key, item in old.items()] + [
        item for key, item in merged.items() if key not in old
    ]


def _remove_fields(value: Mapping[str, Any], fields: FieldSet, type_: SchemaType) -> dict[str, Any]:
    """Return the object without the given fields."""
    result = dict(value)
    for element, inside in fields.items():
        name = element.partition(":")[2]
        if not element.startswith("f:") or name not in result:
            continue
        if not inside.keys() - {"."} or "." in inside:
            del result[name]
            continue
        field, child = field_of(type_, name), result[name]
        if isinstance(child, Mapping):
            result[name] = _remove_fields(child, inside, field.type)
        elif isinstance(child, list):
            result[name] = _remove_items(child, inside, field)
        if not result[name] and field.type.kind != "struct":
            del result[name]  # such as `labels` without any label
    return result


def _remove_items(items: list[Any], fields: FieldSet, field: SchemaField) -> list[Any]:
    result = []
    for item in items:
        inside = fields.get(item_key(item, field))
        if inside is None:
            result.append(item)
        elif inside and "." not in inside:
            result.append(_remove_fields(item, inside, field.type.of or ANY))
    return result
