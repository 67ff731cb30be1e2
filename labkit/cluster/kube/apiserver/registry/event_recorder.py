"""The event recorder, with the deduplication and rate limits of client-go's EventCorrelator.

A repeated event is counted, not stored again. Events that differ only in their message are combined
after the ninth. A source may record 25 events about an object in a burst, then one every five
minutes.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from labkit.cluster.control import Write
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.apiserver.registry.metadata import timestamp

T = TypeVar("T")
_CACHE_MAX = 4096
_AGGREGATE_AFTER = 9
_AGGREGATE_INTERVAL_S = 600.0
_BURST = 25
_REFILL_INTERVAL_S = 300.0


class EventRecorder:
    """A recorder that turns the events of controllers and kubelets into Event objects."""

    def __init__(self, newest: Callable[[str], dict[str, Any] | None]) -> None:
        self._get_latest = newest
        self._recorded: OrderedDict[tuple[str, ...], tuple[str, int]] = OrderedDict()
        self._token_buckets: OrderedDict[tuple[str, ...], tuple[float, float]] = OrderedDict()
        """The tokens left for each source and object, and when they were last counted."""
        self._similar: OrderedDict[tuple[str, ...], tuple[float, frozenset[str]]] = OrderedDict()
        """The time of the latest of similar events, and their distinct messages."""
        self._sources: dict[tuple[str, str], dict[str, str]] = {}

    def write(self, source: str, event: Event, now: float, host: str = "") -> Write | None:
        """Return the write that records an event, or None if it is rate limited or has no object.

        `event.about` is an object's key, optionally followed by `#` and a field path:
        `pods/default/web#spec.containers{web}`.
        """
        object_key, _, field_path = event.about.partition("#")
        subject = self._get_latest(object_key)
        if subject is None:
            return None
        metadata = subject["metadata"]
        spam_key = (source, host, object_key, metadata["uid"])
        if not self._take_token(spam_key, now):
            return None
        message = self._aggregate((*spam_key, event.reason, str(event.warning)), event.message, now)
        is_combined = message != event.message
        event_id = (
            *spam_key,
            "" if is_combined else field_path,
            event.reason,
            "" if is_combined else message,
        )
        time_text = timestamp(now)
        existing_key, count = self._recorded.pop(event_id, ("", 0))
        if existing_key and self._get_latest(existing_key) is not None:
            self._recorded[event_id] = existing_key, count + 1
            fields = {"count": count + 1, "lastTimestamp": time_text}
            return Write(existing_key, {**fields, "message": message} if is_combined else fields)
        namespace = metadata.get("namespace", "default")
        name = f"{metadata['name']}.{int(now * 1e9):x}"
        key = f"events/{namespace}/{name}"
        while self._get_latest(key) is not None:
            name = f"{metadata['name']}.{int(name.rpartition('.')[2], 16) + 1:x}"
            key = f"events/{namespace}/{name}"
        _cache_put(self._recorded, event_id, (key, 1))
        new_event = _event(
            source, host, event._replace(message=message), subject, field_path, time_text
        )
        event_source = {"component": source, "host": host} if host else {"component": source}
        new_event["source"] = self._sources.setdefault(
            (source, host), event_source
        )  # shared by thousands
        return Write(key, new_event, 0)

    def _take_token(self, spam_key: tuple[str, ...], now: float) -> bool:
        tokens, counted_at = self._token_buckets.pop(spam_key, (float(_BURST), now))
        tokens = min(_BURST, tokens + max(0.0, now - counted_at) / _REFILL_INTERVAL_S)
        _cache_put(self._token_buckets, spam_key, (tokens - 1 if tokens >= 1 else tokens, now))
        return tokens >= 1

    def _aggregate(self, aggregate_key: tuple[str, ...], message: str, now: float) -> str:
        last, messages = self._similar.pop(aggregate_key, (now, frozenset()))
        if now - last > _AGGREGATE_INTERVAL_S:
            messages = frozenset()
        is_separate = len(messages | {message}) <= _AGGREGATE_AFTER
        _cache_put(
            self._similar, aggregate_key, (now, messages | {message} if is_separate else messages)
        )
        return message if is_separate else f"(combined from similar events): {message}"


def _cache_put(cache: OrderedDict[tuple[str, ...], T], key: tuple[str, ...], value: T) -> None:
    cache[key] = value
    if len(cache) > _CACHE_MAX:
        cache.popitem(last=False)


def _event(
    source: str,
    host: str,
    event: Event,
    subject: Mapping[str, Any],
    field_path: str,
    time_text: str,
) -> dict[str, Any]:
    metadata = subject["metadata"]
    involved = {
        "kind": subject["kind"],
        "namespace": metadata.get("namespace"),
        "name": metadata["name"],
        "uid": metadata["uid"],
        "apiVersion": subject["apiVersion"],
        "resourceVersion": metadata.get("resourceVersion"),
        "fieldPath": field_path,
    }
    return {
        "involvedObject": {name: value for name, value in involved.items() if value},
        "reason": event.reason,
        "message": event.message,
        "source": {},
        "firstTimestamp": time_text,
        "lastTimestamp": time_text,
        "count": 1,
        "type": "Warning" if event.warning else "Normal",
        "eventTime": None,
        "reportingComponent": source,
        "reportingInstance": host,
    }
