"""What has happened lately, as the events view has it."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.ids import short_id
from labkit.notebook.magics.style import OKABE_ITO

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["LANES_MAX", "Feed", "event_row", "events_state"]

LANES_MAX = 14
_BACK_S = 600
_ROWS_MAX = 200
_LATE_NS = 10 * 10**9
"""An event is told once it is on the disk, which may be after others that happened later."""


class Feed:
    """The engine's events, asked for as they accumulate; the last two hundred are kept."""

    def __init__(self, client: LabClient) -> None:
        self._client = client
        self._rows: dict[int, dict[str, Any]] = {}
        """By their times, which no two share."""
        self._since_ns = int((time.time() - _BACK_S) * 1e9)
        self._drawn_until = 0.0

    def fetch(self) -> dict[str, Any]:
        """The state of the view now. Unchanged while nothing happens."""
        from labkit.client import Client

        socket = self._client.json("GET", "/v1/status")["docker_socket"]
        until_ns = time.time_ns()
        query = {"since": _stamp(self._since_ns), "until": _stamp(until_ns)}
        client = Client(f"unix://{socket}")
        try:
            found = list(client.stream("GET", "/events", query=query))
        finally:
            client.close()
        rows = self._rows | {int(one.get("timeNano") or 0): event_row(one) for one in found}
        rows = dict(sorted(rows.items())[-_ROWS_MAX:])
        if rows.keys() != self._rows.keys() or not self._drawn_until:
            self._drawn_until = until_ns / 1e9
        self._rows = rows
        self._since_ns = max(self._since_ns, until_ns - _LATE_NS)
        return events_state(rows.values(), self._drawn_until)


def _stamp(nanoseconds: int) -> str:
    return f"{nanoseconds // 1_000_000_000}.{nanoseconds % 1_000_000_000:09d}"


_GROUPS: dict[str, tuple[str, tuple[str, ...]]] = {
    "made": (OKABE_ITO["sky"], ("create", "build", "pull", "load", "import", "tag", "commit")),
    "begun": (OKABE_ITO["green"], ("start", "restart", "unpause", "connect", "mount", "attach")),
    "asked to end": (OKABE_ITO["orange"], ("stop", "pause", "kill", "disconnect", "unmount")),
    "ended": (OKABE_ITO["vermillion"], ("die", "oom")),
    "removed": (OKABE_ITO["purple"], ("destroy", "remove", "delete", "untag", "prune")),
}


_OTHER = ("other", OKABE_ITO["blue"])


def _group(action: str) -> tuple[str, str]:
    for name, (colour, actions) in _GROUPS.items():
        if action in actions:
            return name, colour
    return _OTHER


def event_row(event: Mapping[str, Any]) -> dict[str, Any]:
    """One event of the engine as the view shows it."""
    actor = event.get("Actor") or {}
    attributes = actor.get("Attributes") or {}
    nanoseconds = int(event.get("timeNano") or int(event.get("time") or 0) * 1_000_000_000)
    action, _, command = str(event.get("Action", "")).partition(": ")
    group, colour = _group(action)
    details = [command] if command else []
    for key, words in (("exitCode", "exit code"), ("signal", "signal"), ("image", "")):
        if attributes.get(key) and not (key == "image" and event.get("Type") == "image"):
            details.append(f"{words} {attributes[key]}".strip())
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
    """Rows and the lanes they lie in: the objects that had something happen to them last."""
    shown = [dict(row) for row in rows]
    lanes: dict[str, dict[str, str]] = {}
    for row in reversed(shown):
        key = f"{row['kind']} {row['id']}"
        row["lane"] = key
        if key not in lanes and len(lanes) < LANES_MAX:
            lanes[key] = {"key": key, "kind": row["kind"], "name": row["name"]}
    ordered = sorted(
        lanes.values(), key=lambda lane: next(r["at"] for r in shown if r["lane"] == lane["key"])
    )
    since = min((row["at"] for row in shown if row["lane"] in lanes), default=until - 60)
    legend = [{"name": name, "colour": colour} for name, (colour, _) in _GROUPS.items()]
    legend.append({"name": _OTHER[0], "colour": _OTHER[1]})
    return {"rows": shown, "lanes": ordered, "since": since, "until": until, "legend": legend}
