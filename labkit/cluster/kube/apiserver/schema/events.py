"""Conversion of Events between the core group, in which they are stored, and events.k8s.io."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from labkit.base.types import Json

EVENTS_API = "events.k8s.io/v1"
_CORE_NAMES = {
    "deprecatedCount": "count",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedSource": "source",
    "note": "message",
    "regarding": "involvedObject",
    "reportingController": "reportingComponent",
}
_NEW_NAMES = {core: name for name, core in _CORE_NAMES.items()}


def from_core_event(event: Json) -> Json:
    """Return a stored Event as events.k8s.io serves it."""
    renamed = {_NEW_NAMES.get(name, name): value for name, value in event.items()}
    return {"eventTime": None, **renamed, "apiVersion": EVENTS_API}


def to_core_event(body: Any) -> Any:
    """Return the body of a write to events.k8s.io, an Event or a patch, with the core names."""
    if isinstance(body, list):
        return [_core_operation(operation) for operation in body]
    if not isinstance(body, Mapping):
        return body
    renamed = {_CORE_NAMES.get(name, name): value for name, value in body.items()}
    return renamed | ({"apiVersion": "v1"} if body.get("apiVersion") == EVENTS_API else {})


def _core_operation(operation: Any) -> Any:
    if not isinstance(operation, Mapping):
        return operation
    return {
        key: re.sub(r"(?<=^/)\w+", _core_name, value)
        if key in ("path", "from") and isinstance(value, str)
        else value
        for key, value in operation.items()
    }


def core_field_selector(text: str) -> str:
    """Return a field selector of events.k8s.io with the core names."""
    return re.sub(r"(?:^|(?<=,))\w+", _core_name, text)


def _core_name(match: re.Match[str]) -> str:
    return _CORE_NAMES.get(match[0], match[0])
