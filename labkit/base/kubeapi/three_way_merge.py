"""The last-applied annotation and the three-way merge patch of client-side `kubectl apply`.

A field that is in the last applied manifest but not in the new one is removed; a field that is in
neither is left as it is. An explicit `null` removes a field, whatever has set it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.types import JsonDict

_MERGE_KEYS = {
    "conditions": ("type",),
    "containers": ("name",),
    "env": ("name",),
    "ephemeralContainers": ("name",),
    "hostAliases": ("ip",),
    "imagePullSecrets": ("name",),
    "initContainers": ("name",),
    "ownerReferences": ("uid",),
    "ports": ("containerPort", "port"),
    "resourceClaims": ("name",),
    "schedulingGates": ("name",),
    "secrets": ("name",),
    "topologySpreadConstraints": ("topologyKey",),
    "volumeDevices": ("devicePath",),
    "volumeMounts": ("mountPath",),
    "volumes": ("name",),
}
"""The merge key of each list field; lists that are not named here are replaced whole."""
_RETAIN_KEYS_FIELDS = frozenset({"resourceClaims", "strategy", "volumes"})
"""Fields with mutually exclusive members, whose old defaults `$retainKeys` must clear."""


def three_way_patch(before: Any, wanted: Any, live: Any, *, strategic: bool = True) -> JsonDict:
    """Return the patch that turns `live` into `wanted`, or {} if nothing changes.

    `before` is the last applied manifest.
    """
    before = before or {}
    result: JsonDict = {}
    for name, value in wanted.items():
        if value is not None:
            result |= _field_patch(name, before.get(name), value, live.get(name), strategic)
            continue
        # For a custom resource, kubectl sends a null only when it is new in the manifest.
        reference = live if strategic else before
        if name not in reference or reference[name] is not None:
            result[name] = None
    for name in before.keys() - wanted.keys():
        if name in live:
            result[name] = None
    return result


def _field_patch(name: str, before: Any, desired: Any, live: Any, strategic: bool) -> JsonDict:
    """Return the entries of a patch for one field: none, its value, or a list's directives."""
    if isinstance(desired, Mapping) and isinstance(live, Mapping):
        old = before if isinstance(before, Mapping) else {}
        nested = three_way_patch(old, desired, live, strategic=strategic)
        if not nested:
            return {}
        if strategic and name in _RETAIN_KEYS_FIELDS:
            nested["$retainKeys"] = _keys_with_values(desired)
        return {name: nested}
    if desired == live:
        return {}
    if strategic and isinstance(desired, list) and isinstance(live, list):
        if key := merge_key(name, [*desired, *live]):
            return _list_patch(name, key, before or [], desired, live)
        if name == "finalizers":
            return _set_patch(name, before or [], desired, live)
    return {name: desired}


def _keys_with_values(mapping: Mapping[str, Any]) -> list[str]:
    return sorted(name for name, value in mapping.items() if value is not None)


def _set_patch(
    name: str, before: Sequence[str], desired: Sequence[str], live: Sequence[str]
) -> JsonDict:
    """Return the patch of a list of strings to which the server adds, instead of replacing it."""
    patch: JsonDict = {f"$setElementOrder/{name}": list(desired)}
    if added := [item for item in desired if item not in live]:
        patch[name] = added
    if removed := [item for item in before if item not in desired]:
        patch[f"$deleteFromPrimitiveList/{name}"] = removed
    return patch


def merge_key(name: str, items: Sequence[Any]) -> str:
    """Return the merge key of a list field, or "" if the list is replaced whole."""
    for key in _MERGE_KEYS.get(name, ()):
        if items and all(isinstance(item, Mapping) and key in item for item in items):
            return key
    return ""


def _list_patch(
    name: str, key: str, before: Sequence[Any], desired: Sequence[Any], live: Sequence[Any]
) -> JsonDict:
    live_by_key = {item[key]: item for item in live}
    old = {item.get(key): item for item in before}
    desired_keys = {item[key] for item in desired}
    changes = []
    for item in desired:
        if item[key] not in live_by_key:
            changes.append(item)
        elif nested := three_way_patch(old.get(item[key]), item, live_by_key[item[key]]):
            if name in _RETAIN_KEYS_FIELDS:
                nested["$retainKeys"] = _keys_with_values(item)
            changes.append({**nested, key: item[key]})
    changes += [
        {"$patch": "delete", key: item}
        for item in old
        if item not in desired_keys and item in live_by_key
    ]
    order = [item[key] for item in live if item[key] in desired_keys]
    moved = order != [item[key] for item in desired if item[key] in live_by_key]
    if not changes and not moved:
        return {}
    directives: JsonDict = {f"$setElementOrder/{name}": [{key: item[key]} for item in desired]}
    return directives | ({name: changes} if changes else {})


LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def last_applied(value: JsonDict) -> JsonDict:
    """Return the object with its last-applied-configuration annotation set."""
    metadata = dict(value["metadata"])
    annotations = {
        k: v for k, v in (metadata.get("annotations") or {}).items() if k != LAST_APPLIED
    }
    plain = {**value, "metadata": {**metadata, "annotations": annotations}}
    text = json.dumps(plain, sort_keys=True, separators=(",", ":"), ensure_ascii=False) + "\n"
    return {**value, "metadata": {**metadata, "annotations": {**annotations, LAST_APPLIED: text}}}
