"""Field sets in the FieldsV1 format of `managedFields`: `{"f:spec": {"f:replicas": {}}}`.

`f:` names a field, `k:` a list item by its keys, and `v:` an item by its value. `.` means that the
mapping or item itself is in the set. An apply owns only the labels that it names; an update that
writes the first labels also owns the `labels` mapping.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, TypeAlias

import orjson

from labkit.base.kubeapi.schema_types import ANY, SchemaField, SchemaType

FieldSet: TypeAlias = dict[str, Any]
_UNMANAGED = frozenset(
    {
        "apiVersion",
        "kind",
        "metadata.name",
        "metadata.namespace",
        "metadata.uid",
        "metadata.creationTimestamp",
        "metadata.resourceVersion",
        "metadata.generation",
        "metadata.selfLink",
        "metadata.managedFields",
        "metadata.deletionTimestamp",
        "metadata.deletionGracePeriodSeconds",
    }
)
_UNTYPED = SchemaField(ANY)
_SCALARS = (str, int)


def fields_of(value: Mapping[str, Any], type_: SchemaType) -> FieldSet:
    """Return the fields that a manager owns after applying this object."""
    return _of_mapping(value, type_, "", holds=False)


def _of_mapping(value: Mapping[str, Any], type_: SchemaType, path: str, *, holds: bool) -> FieldSet:
    fields: FieldSet = {}
    for name, inner in value.items():
        field_path = f"{path}{name}"
        if field_path in _UNMANAGED:
            continue
        if isinstance(inner, _SCALARS):  # most fields, and they need no schema
            fields[f"f:{name}"] = {}
            continue
        child_fields = _of(inner, field_of(type_, name), f"{field_path}.", holds=holds)
        if (
            child_fields or field_path != "metadata"
        ):  # metadata with only unmanaged fields has no owner
            fields[f"f:{name}"] = child_fields
    return fields


def field_of(type_: SchemaType, name: str) -> SchemaField:
    """Return the field of a struct, or the value field of a map."""
    if type_.kind == "map" and type_.of is not None:
        return SchemaField(type_.of)
    return type_.fields.get(name, _UNTYPED)


def _of(value: Any, field: SchemaField, path: str, *, holds: bool = True) -> FieldSet:
    """Return a value's field set. With `holds`, mappings and lists are members themselves."""
    if isinstance(value, Mapping) and not field.atomic and field.type.kind != "quantity":
        inside = _of_mapping(value, field.type, path, holds=holds)
        if not holds or path == "metadata." or (field.type.kind == "struct" and inside):
            return inside
        return {".": {}, **inside} if inside else {}
    if isinstance(value, list) and field.list_type in ("map", "set"):
        fields: FieldSet = {".": {}} if holds else {}
        item_field = SchemaField(field.type.of or ANY)
        for item in value:
            key, is_map = item_key(item, field), field.list_type == "map"
            fields[key] = {".": {}, **_of(item, item_field, path, holds=holds)} if is_map else {}
        return fields
    return {}


def item_key(item: Any, field: SchemaField) -> str:
    """Return the path element (`k:` or `v:`) that identifies a list item."""
    if field.list_type == "set":
        return "v:" + orjson.dumps(item).decode()
    keys = {name: item[name] for name in sorted(field.keys) if name in item}
    if "protocol" in field.keys and "protocol" not in keys:
        keys["protocol"] = "TCP"
    return "k:" + orjson.dumps(keys).decode()


def paths(fields: FieldSet, before: str = "") -> Iterator[str]:
    """Yield the path of each leaf field: `.spec.containers[name="c"].image`."""
    if not fields or fields.keys() == {"."}:
        yield before
        return
    for name, inside in fields.items():
        if name != ".":
            yield from paths(inside, before + _format_element(name))


def _format_element(name: str) -> str:
    kind, _, text = name.partition(":")
    if kind == "f":
        return f".{text}"
    if kind == "v":
        return f"[={text}]"
    keys = orjson.loads(text)
    return (
        "["
        + ",".join(f"{key}={orjson.dumps(key_value).decode()}" for key, key_value in keys.items())
        + "]"
    )


def union(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the union of two field sets."""
    result = dict(one)
    for name, inside in other.items():
        result[name] = union(result[name], inside) if name in result else inside
    return result


def without(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the fields of `one` that are not in `other`. A leaf of `other` removes a whole
    subtree.
    """
    result: FieldSet = {}
    for name, inside in one.items():
        if name not in other:
            result[name] = inside
        elif other[name] and inside:
            rest = without(inside, other[name])
            if rest:
                result[name] = rest
    return result


def intersection(one: FieldSet, other: FieldSet) -> FieldSet:
    """Return the leaf fields that are in both sets."""
    result: FieldSet = {}
    for name, inside in one.items():
        if name == "." or name not in other:
            continue
        theirs = other[name]
        if not inside.keys() - {"."} or not theirs.keys() - {"."}:
            result[name] = {}
        else:
            rest = intersection(inside, theirs)
            if rest:
                result[name] = rest
    return result


def changed_fields(
    before: Mapping[str, Any], after: Mapping[str, Any], type_: SchemaType
) -> FieldSet:
    """Return the fields that were added or modified between `before` and `after`."""
    return _changed_mapping(before, after, type_, "")


def _changed_mapping(
    before: Mapping[str, Any], after: Mapping[str, Any], type_: SchemaType, path: str
) -> FieldSet:
    fields: FieldSet = {}
    for name, new_value in after.items():
        field_path = f"{path}{name}"
        if field_path in _UNMANAGED or (name in before and before[name] == new_value):
            continue
        field = field_of(type_, name)
        if name not in before:
            fields[f"f:{name}"] = _of(new_value, field, f"{field_path}.")
            continue
        inside = _changed(before[name], new_value, field, f"{field_path}.")
        if inside is not None:
            fields[f"f:{name}"] = inside
    return fields


def _changed(before: Any, after: Any, field: SchemaField, path: str) -> FieldSet | None:
    """Return the changed fields inside a value, or None if no manageable field changed."""
    if isinstance(after, Mapping) and isinstance(before, Mapping) and not field.atomic:
        return _changed_mapping(before, after, field.type, path) or None
    if isinstance(after, list) and isinstance(before, list) and field.list_type in ("map", "set"):
        old = {item_key(item, field): item for item in before}
        item_field = SchemaField(field.type.of or ANY)
        fields: FieldSet = {}
        for item in after:
            key = item_key(item, field)
            if key not in old:
                fields[key] = (
                    {".": {}, **_of(item, item_field, path)} if field.list_type == "map" else {}
                )
            elif old[key] != item:
                inside = _changed(old[key], item, item_field, path)
                if inside:
                    fields[key] = inside
        return fields or None
    return {}
