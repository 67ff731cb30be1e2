"""The lists of related objects, fetched once for all the objects that a command acts on."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from typing import Any

from labkit.base.kubeapi.label_selector import matches_expressions, parse_label_selector
from labkit.base.types import Json

_FIELD_REQUIREMENT = re.compile(r"([\w.]+)(!?)=([^,]*)")
_SELECTIONS_MAX = 10
"""How often the server selects from one collection: it sends little, but reads all each time."""


class Listings:
    """A client's `get`, which answers from one copy of each collection that is requested often."""

    def __init__(self, ask: Callable[..., Json]) -> None:
        self._ask = ask
        self._selections = Counter[str]()
        self._responses: dict[str, Json] = {}
        self._indexes: dict[tuple[str, str, str], dict[str | None, list[Json]]] = {}

    def __call__(self, path: str, **selectors: str) -> Json:
        self._selections[path] += 1
        if selectors and self._selections[path] <= _SELECTIONS_MAX:
            return self._ask(path, **selectors)
        if path not in self._responses:
            self._responses[path] = self._ask(path)
        if not selectors:
            return self._responses[path]
        requirements = [
            (kind, requirement)
            for kind, text in selectors.items()
            for requirement in _requirements(kind, text)
        ]
        candidates = self._responses[path]["items"]
        for kind, requirement in requirements:
            if requirement["operator"] == "In" and len(requirement["values"]) == 1:
                index = self._index(path, kind, requirement["key"])
                candidates = min(candidates, index.get(requirement["values"][0], []), key=len)
        for kind, requirement in requirements:
            candidates = [item for item in candidates if _meets(item, kind, requirement)]
        return {"items": candidates}

    def _index(self, path: str, kind: str, key: str) -> dict[str | None, list[Json]]:
        """Return the items of a collection by the value of one label or field."""
        if (path, kind, key) not in self._indexes:
            index = self._indexes.setdefault((path, kind, key), {})
            for item in self._responses[path]["items"]:
                index.setdefault(_value(item, kind, key), []).append(item)
        return self._indexes[path, kind, key]


def _requirements(kind: str, text: str) -> list[dict[str, Any]]:
    if kind == "labelSelector":
        return parse_label_selector(text)
    return [
        {"key": key, "operator": "NotIn" if negation else "In", "values": [value]}
        for key, negation, value in _FIELD_REQUIREMENT.findall(text)
    ]


def _meets(item: Json, kind: str, requirement: Json) -> bool:
    value = _value(item, kind, requirement["key"])
    return matches_expressions([requirement], {} if value is None else {requirement["key"]: value})


def _value(item: Json, kind: str, key: str) -> str | None:
    """Return a label, or None if it is missing; or a field, which is empty if it is missing."""
    if kind == "labelSelector":
        label: str | None = (item["metadata"].get("labels") or {}).get(key)
        return label
    value: Any = item
    for name in key.split("."):
        value = (value or {}).get(name)
    return str(value or "")
