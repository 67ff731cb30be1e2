"""Interning of equal JSON subtrees, because pods of one template are nearly identical.

A pod takes 19 kB as plain dicts, and 2 to 4 kB with shared labels, containers and conditions.
Objects from the registry must therefore never be modified in place.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import orjson

_KEPT_MAX = 50_000


class Interner:
    """A table of the subtrees seen so far, by the hash of their JSON."""

    def __init__(self) -> None:
        self._subtrees: dict[int, Any] = {}

    def share(self, value: Mapping[str, Any]) -> dict[str, Any]:
        """Return an equal object that reuses known subtrees where possible."""
        return {
            name: self._intern_fields(subtree)
            if type(subtree) is dict
            else self._intern_value(subtree)
            for name, subtree in value.items()
        }

    def _intern_fields(self, value: Mapping[str, Any]) -> dict[str, Any]:
        return {name: self._intern_value(subtree) for name, subtree in value.items()}

    def _intern_value(self, subtree: Any) -> Any:
        kind = type(subtree)
        if kind is not dict and kind is not list:
            return subtree
        if kind is list and len(subtree) > 1 and len(subtree) < 20:
            subtree = [self._intern(item) for item in subtree]  # often only one condition differs
        return self._intern(subtree)

    def _intern(self, subtree: Any) -> Any:
        if not subtree or type(subtree) not in (dict, list):
            return subtree
        interned = self._subtrees.setdefault(hash(orjson.dumps(subtree)), subtree)
        if interned is subtree:
            if len(self._subtrees) > _KEPT_MAX:
                self._subtrees.clear()  # subtrees in use stay shared
            return subtree
        return interned if interned == subtree else subtree
