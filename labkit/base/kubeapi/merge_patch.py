"""JSON merge patch (RFC 7386): mappings merge, null removes a field, and lists are replaced."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def merge_patched(value: Any, changes: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a value with a merge patch applied. Unchanged subtrees are shared."""
    result = dict(value) if isinstance(value, Mapping) else {}
    for name, change in changes.items():
        if change is None:
            result.pop(name, None)
        elif isinstance(change, Mapping):
            result[name] = merge_patched(result.get(name), change)
        else:
            result[name] = change
    return result
