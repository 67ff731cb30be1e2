"""The `kubectl events` command."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from labkit.base.kubeapi.duration import human_duration
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import OUTPUT
from labkit.commands.kubectl.printers.formats import (
    columns,
    format_object,
    is_object_format,
    without_managed_fields,
)

COMMANDS = (
    Command(
        "events",
        "[flags]",
        "List events, oldest first",
        "cmd.events:events",
        flags=OUTPUT
        + """\
-A, --all-namespaces | Include objects from all namespaces
    --for string     | Show only events about this object, such as pod/web
    --types strings  | Show only events of these types: Normal, Warning
    --no-headers     | Omit the header row
""",
    ),
)


def _age(text: str | None) -> str:
    if not text:
        return "<unknown>"
    age = datetime.now(UTC) - datetime.fromisoformat(text)
    return human_duration(max(age.total_seconds(), 0))


def events(call: Call) -> int:
    """Run `kubectl events`."""
    query: dict[str, Any] = {}
    if call.flags["for"]:
        kind, name = call.single_resource([call.flags["for"]])
        query["fieldSelector"] = f"involvedObject.kind={kind.kind},involvedObject.name={name}"
    namespace = "" if call.flags["all-namespaces"] else call.namespace
    scope = f"/namespaces/{namespace}" if namespace else ""
    listed = call.client.get(f"/api/v1{scope}/events", **query)["items"]
    types = {event_type.lower() for event_type in call.flags["types"]}
    listed = [event for event in listed if not types or event.get("type", "").lower() in types]
    if not listed:
        call.warn(f"No events found in {namespace} namespace." if namespace else "No events found.")
        return 0
    listed.sort(key=lambda event: event.get("lastTimestamp") or "")
    if is_object_format(call.flags["output"]):
        items = [
            {"apiVersion": "v1", "kind": "Event", **without_managed_fields(event)}
            for event in listed
        ]
        names = [f"event/{event['metadata']['name']}" for event in items]
        event_list = {"apiVersion": "v1", "kind": "EventList", "metadata": {}, "items": items}
        call.surface.out(format_object(call.flags["output"], event_list, names))
        return 0
    headings = ["LAST SEEN", "TYPE", "REASON", "OBJECT", "MESSAGE"]
    rows = [headings if namespace else ["NAMESPACE", *headings]]
    for record in listed:
        involved_object = record.get("involvedObject") or {}
        last_seen = _age(record.get("lastTimestamp") or record.get("eventTime"))
        if record.get("count", 1) > 1:
            last_seen += f" (x{record['count']} over {_age(record.get('firstTimestamp'))})"
        namespace_cell = [] if namespace else [record["metadata"]["namespace"]]
        subject = f"{involved_object.get('kind', '')}/{involved_object.get('name', '')}"
        message = record.get("message", "").strip()
        rows.append(
            [
                *namespace_cell,
                last_seen,
                record.get("type", ""),
                record.get("reason", ""),
                subject,
                message,
            ]
        )
    call.surface.out(columns(rows[1:] if call.flags["no-headers"] else rows))
    return 0
