"""The events view's state: recent engine events."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import short_id
from labkit.views.common.style import OKABE_ITO

if TYPE_CHECKING:
    from labkit.client import LabClient


LANES_MAX = 14
_BACK_S = 600
_ROWS_MAX = 200
_LATE_NS = 10 * 10**9
"""The look-back window: an event is published once stored, possibly after later ones."""


class EventFeed:
    """A poller of the engine's events that retains the last two hundred."""

    def __init__(self, client: LabClient) -> None:
        self._client = client
        self._rows: dict[int, dict[str, Any]] = {}
        """The rows by timestamp, which is unique."""
        self._since_ns = int((time.time() - _BACK_S) * 1e9)
        self._drawn_until = 0.0

    def fetch(self) -> dict[str, Any]:
        """Return the current view state, which changes only when there are new events."""
        events, until_ns = self._read_events()
        rows = self._rows | {int(event.get("timeNano") or 0): event_row(event) for event in events}
        rows = dict(sorted(rows.items())[-_ROWS_MAX:])
        if rows.keys() != self._rows.keys() or not self._drawn_until:
            self._drawn_until = until_ns / 1e9
        self._rows = rows
        self._since_ns = max(self._since_ns, until_ns - _LATE_NS)
        return events_state(rows.values(), self._drawn_until)

    def _read_events(self) -> tuple[list[Any], int]:
        """Return the engine's latest events and the time up to which they are complete."""
        from labkit.client import Client
        from labkit.client.targets.source import PublicApiSource

        if isinstance(self._client, PublicApiSource):
            response = self._client.json("GET", "/v1/views/events")
            return response["events"], response["now_ns"]
        until_ns = time.time_ns()
        query = {"since": _stamp(self._since_ns), "until": _stamp(until_ns)}
        client = Client.of_lab(self._client.selection)
        try:
            return list(client.stream("GET", "/events", query=query)), until_ns
        finally:
            client.close()


def _stamp(nanoseconds: int) -> str:
    return f"{nanoseconds // 1_000_000_000}.{nanoseconds % 1_000_000_000:09d}"


_GROUPS: dict[str, tuple[str, tuple[str, ...]]] = {
    "created": (OKABE_ITO["sky"], ("create", "build", "pull", "load", "import", "tag", "commit")),
    "started": (OKABE_ITO["green"], ("start", "restart", "unpause", "connect", "mount", "attach")),
    "stopping": (OKABE_ITO["orange"], ("stop", "pause", "kill", "disconnect", "unmount")),
    "exited": (OKABE_ITO["vermillion"], ("die", "oom")),
    "removed": (OKABE_ITO["purple"], ("destroy", "remove", "delete", "untag", "prune")),
}


_OTHER = ("other", OKABE_ITO["blue"])


def _group(action: str) -> tuple[str, str]:
    for name, (colour, actions) in _GROUPS.items():
        if action in actions:
            return name, colour
    return _OTHER


def event_row(event: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an engine event to a row of the view."""
    actor = event.get("Actor") or {}
    attributes = actor.get("Attributes") or {}
    nanoseconds = int(event.get("timeNano") or int(event.get("time") or 0) * 1_000_000_000)
    action, _, command = str(event.get("Action", "")).partition(": ")
    group, colour = _group(action)
    details = [command] if command else []
    for key, label in (("exitCode", "exit code"), ("signal", "signal"), ("image", "")):
        if attributes.get(key) and not (key == "image" and event.get("Type") == "image"):
            details.append(f"{label} {attributes[key]}".strip())
    identifier = str(actor.get("ID", ""))
    name = str(attributes.get("name") or identifier)
    return {
        "at": nanoseconds / 1e9,
        "time": time.strftime("%H:%M:%S", time.localtime(nanoseconds // 1_000_000_000))
        + f".{nanoseconds // 1_000_000 % 1000:03d}",
        "kind": str(event.get("Type", "")),
        "id": identifier,
        "name": short_id(name) if name == identifier or name.startswith("sha256:") else name,
        "action": action,
        "details": ", ".join(details),
        "group": group,
        "colour": colour,
    }


def events_state(rows: Iterable[Mapping[str, Any]], until: float) -> dict[str, Any]:
    """Return the events view's state: event rows, and a lane for each recently active object."""
    event_rows = [dict(row) for row in rows]
    lanes: dict[str, dict[str, str]] = {}
    for row in reversed(event_rows):
        key = f"{row['kind']} {row['id']}"
        row["lane"] = key
        if key not in lanes and len(lanes) < LANES_MAX:
            lanes[key] = {"key": key, "kind": row["kind"], "name": row["name"]}
    ordered = sorted(
        lanes.values(),
        key=lambda lane: next(r["at"] for r in event_rows if r["lane"] == lane["key"]),
    )
    since = min((row["at"] for row in event_rows if row["lane"] in lanes), default=until - 60)
    legend = {name: colour for name, (colour, _) in _GROUPS.items()} | dict([_OTHER])
    return {"rows": event_rows, "lanes": ordered, "since": since, "until": until, "legend": legend}
