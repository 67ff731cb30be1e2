"""The Events section at the end of a description."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeAlias

from labkit.base.types import Json
from labkit.commands.kubectl.describe.writer import PrefixWriter, format_age

ApiGetter: TypeAlias = Callable[..., Json]
"""A function that performs a GET on the API server: `ask("/api/v1/nodes", limit=5)`."""
_EVENTS_PATH = re.compile("/api/v1(/namespaces/[^/]+)?/events")
"""The path of an Event collection, in one namespace or in all."""


def without_events(ask: ApiGetter) -> ApiGetter:
    """Return a variant of `ask` that requests no Events, so that their section is left out."""
    return lambda path, **query: {} if _EVENTS_PATH.fullmatch(path) else ask(path, **query)


def show_events(text: PrefixWriter, ask: ApiGetter, value: Json) -> None:
    """Write the table of an object's events, oldest first."""
    metadata = value["metadata"]
    namespace = metadata.get("namespace")
    path = f"/api/v1/namespaces/{namespace}/events" if namespace else "/api/v1/events"
    selector = (
        f"involvedObject.name={metadata['name']},involvedObject.uid={metadata.get('uid', '')}"
    )
    response = ask(path, fieldSelector=selector)
    if not response:
        return
    events = list(response.get("items") or ())
    if not events:
        text.field(0, "Events", "<none>")
        return
    # The sort is stable, so events within the same second keep their creation order. kubectl's sort
    # is unstable and may reorder them when there are more than twelve.
    events.sort(key=lambda event: event.get("lastTimestamp") or event.get("eventTime") or "")
    text.line(0, "Events:")
    text.line(1, "Type\tReason\tAge\tFrom\tMessage")
    text.line(1, "----\t------\t----\t----\t-------")
    for event in events:
        source = (event.get("source") or {}).get("component") or event.get("reportingComponent")
        message = event.get("message", "").strip()
        row = (event.get("type", ""), event.get("reason", ""), _age(event), source or "", message)
        text.line(1, "\t".join(row))


def _age(event: Json) -> str:
    first = event.get("firstTimestamp") or event.get("eventTime")
    count = int(event.get("count") or 1)
    if count > 1:
        return f"{format_age(event.get('lastTimestamp'))} (x{count} over {format_age(first)})"
    return format_age(first)
