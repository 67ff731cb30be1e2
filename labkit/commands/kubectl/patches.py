"""Client-side patching, for client dry runs and `debug --custom`.

The strategic merge finds merge keys by field name. The one in `kubeapi` needs the server's schema,
which takes too long to load for one command and does not cover custom resources.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi import json_patch
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.three_way_merge import merge_key
from labkit.base.types import JsonDict


def strategically_merged(value: JsonDict, changes: JsonDict) -> JsonDict:
    """Return the object with a strategic merge patch applied; lists merge by their merge key."""
    if changes.get("$patch") == "replace":
        return {name: content for name, content in changes.items() if name != "$patch"}
    result = dict(value)
    for name, change in changes.items():
        if name.startswith("$"):
            continue
        current = result.get(name)
        if change is None or (isinstance(change, Mapping) and change.get("$patch") == "delete"):
            result.pop(name, None)
        elif isinstance(change, dict):
            result[name] = strategically_merged(
                current if isinstance(current, dict) else {}, change
            )
        elif isinstance(change, list):
            result[name] = _merge_list(name, current or [], change)
        else:
            result[name] = change
    return result


def _merge_list(name: str, current: list[Any], patch_items: list[Any]) -> list[Any]:
    changes = [item for item in patch_items if item != {"$patch": "replace"}]
    plain = [item for item in changes if not (isinstance(item, Mapping) and "$patch" in item)]
    key = merge_key(name, [*current, *changes]) if changes else ""
    if not key or len(changes) < len(patch_items):
        return plain
    by_key = {item[key]: item for item in current}
    added = []
    for item in changes:
        if item.get("$patch") == "delete":
            by_key.pop(item[key], None)
        elif item[key] in by_key:
            by_key[item[key]] = strategically_merged(by_key[item[key]], item)
        else:
            added.append(strategically_merged({}, item))
    return [*by_key.values(), *added]


def json_patched(value: JsonDict, steps: Sequence[JsonDict]) -> JsonDict:
    """Return the object with a JSON Patch applied. Raises CommandError if an operation fails."""
    for step in steps:
        try:
            patched = json_patch.patched(value, [step])
        except StatusError:
            patched = None
        if not isinstance(patched, dict):
            raise CommandError(
                f"error: {step.get('op')} operation does not apply: "
                f"doc is missing path: {step.get('path', '')}"
            )
        value = patched
    return value
