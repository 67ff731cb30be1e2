"""Strategic merge patch: a merge patch that merges lists by the strategy in their schema.

Directives within a patch: `$patch: replace|delete`, `$retainKeys`, `$deleteFromPrimitiveList/…` and
`$setElementOrder/…`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from labkit.base.kubeapi.errors import bad_request
from labkit.base.kubeapi.schema_types import ANY, SchemaField, SchemaType
from labkit.base.types import JsonDict

_ORDER = "$setElementOrder/"
_REMOVE = "$deleteFromPrimitiveList/"
_RETAIN = "$retainKeys"
_PATCH = "$patch"
_UNTYPED = SchemaField(ANY)


def patched(value: Mapping[str, Any], patch: Any, type_: SchemaType) -> JsonDict:
    """Return the object with the patch applied. Raises BadRequest."""
    if not isinstance(patch, Mapping):
        raise bad_request("error decoding patch: a strategic merge patch is a mapping")
    return _merge_mapping(dict(value), patch, type_)


def _merge_mapping(value: JsonDict, patch: Mapping[str, Any], type_: SchemaType) -> JsonDict:
    match patch.get(_PATCH):
        case None | "merge":
            pass
        case "replace":
            return {
                name: _strip_directives(child) for name, child in patch.items() if name != _PATCH
            }
        case "delete":
            return {}
        case other:
            raise bad_request(f"unknown patch type found: {other}")
    result = dict(value)
    if _RETAIN in patch:
        retained = set(patch[_RETAIN] or ())
        result = {name: child for name, child in result.items() if name in retained}
    for name, patch_value in patch.items():
        if name.startswith("$"):
            continue
        if patch_value is None:
            result.pop(name, None)
        else:
            order = patch.get(_ORDER + name)
            result[name] = _merge_field(result.get(name), patch_value, _field(type_, name), order)
    _apply_list_directives(result, patch, type_)
    return result


def _merge_field(current: Any, patch: Any, field: SchemaField, order: Any) -> Any:
    if isinstance(patch, list):
        return _merge_list(current if isinstance(current, list) else [], patch, field, order)
    if not isinstance(patch, Mapping):
        return patch
    if not isinstance(current, Mapping):
        return _merge_mapping({}, patch, field.type)
    if "replace" in field.strategies:
        return _strip_directives(patch)
    return _merge_mapping(dict(current), patch, field.type)


def _apply_list_directives(result: JsonDict, patch: Mapping[str, Any], type_: SchemaType) -> None:
    """Delete items from lists of scalars, and reorder the lists that the patch does not change."""
    for name, removed in patch.items():
        field_name = name.removeprefix(_REMOVE)
        if field_name != name and isinstance(result.get(field_name), list):
            result[field_name] = [child for child in result[field_name] if child not in removed]
    for name, order in patch.items():
        field_name = name.removeprefix(_ORDER)
        if field_name != name and field_name not in patch and field_name in result:
            field = _field(type_, field_name)
            result[field_name] = _order_items(result[field_name], order, result[field_name], field)


def _field(type_: SchemaType, name: str) -> SchemaField:
    if type_.kind == "map" and type_.of is not None:
        return SchemaField(type_.of)
    return type_.fields.get(name, _UNTYPED)


def _strip_directives(value: Any) -> Any:
    """Return a patch value without directives and nulls, for a field that did not exist."""
    if isinstance(value, Mapping):
        return {
            name: _strip_directives(child)
            for name, child in value.items()
            if child is not None and not name.startswith("$")
        }
    if isinstance(value, list):
        return [_strip_directives(child) for child in value]
    return value


def _merge_list(current: list[Any], patch: list[Any], field: SchemaField, order: Any) -> list[Any]:
    if "merge" not in field.strategies:
        return [_strip_directives(item) for item in patch]
    key = field.merge_key
    if not key:
        result = [*current, *(item for item in patch if item not in current)]
        return _order_items(result, order or patch, current, field)
    item_type = field.type.of or ANY
    patch_items = [
        item for item in patch if isinstance(item, Mapping) and item.get(_PATCH) != "replace"
    ]
    if len(patch_items) < len(patch):
        return [_strip_directives(item) for item in patch_items]
    result = list(current)
    for item in patch_items:
        if key not in item:
            raise bad_request(
                f"map: {_format_go_map(item)} does not contain declared merge key: {key}",
            )
        index = next((index for index, old in enumerate(result) if old.get(key) == item[key]), None)
        if item.get(_PATCH) == "delete":
            result = [old for old in result if old.get(key) != item[key]]
        elif index is None:
            result.append(_merge_mapping({}, item, item_type))
        else:
            result[index] = _merge_mapping(dict(result[index]), item, item_type)
    upserted = [item for item in patch_items if item.get(_PATCH) != "delete"]
    return _order_items(result, order or upserted, current, field)


def _format_go_map(value: Mapping[str, Any]) -> str:
    return "map[" + " ".join(f"{name}:{value[name]}" for name in sorted(value)) + "]"


def _order_items(
    items: list[Any], order: Sequence[Any], before: Sequence[Any], field: SchemaField
) -> list[Any]:
    """Order the items that the patch names as it does, and keep the others in their positions."""
    key = field.merge_key
    identity: Callable[[Any], Any] = (
        (lambda item: item.get(key) if isinstance(item, Mapping) else item)
        if key
        else lambda item: item
    )
    patch_order = [identity(item) for item in order]
    old_order = [identity(item) for item in before]
    named = sorted(
        (item for item in items if identity(item) in patch_order),
        key=lambda item: patch_order.index(identity(item)),
    )
    others = [item for item in items if identity(item) not in patch_order]
    result: list[Any] = []
    while named and others:
        left, right = identity(others[0]), identity(named[0])
        stays = (
            left in old_order
            and right in old_order
            and old_order.index(left) < old_order.index(right)
        )
        result.append((others if stays else named).pop(0))
    return result + named + others
