"""Traces of simulated runs: the events, and each node's state after each of them.

A trace is a list of events. An event may change the visible state of one node; only the fields that
changed are kept in the file, so a trace of ten thousand steps is some hundred kilobytes.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

FORMAT = 1


class Event(NamedTuple):
    """One step of a trace.

    `node` is the affected node (0 for none), `detail` is JSON, and `changes` holds the changed
    fields of the node's state.
    """

    time_ns: int
    kind: str
    node: int
    detail: dict[str, Any]
    changes: dict[str, Any]


class Trace:
    """Events in order; step n is `trace.events[n]`."""

    __slots__ = ("_states", "events", "meta")

    def __init__(self, meta: Mapping[str, Any] | None = None) -> None:
        """Create an empty trace. `meta` describes the run: its seed and settings."""
        self.meta = dict(meta or {})
        self.events: list[Event] = []
        self._states: dict[int, dict[str, Any]] = {}

    def __len__(self) -> int:
        return len(self.events)

    def record(
        self,
        time_ns: int,
        kind: str,
        node: int = 0,
        detail: Mapping[str, Any] | None = None,
        state: Mapping[str, Any] | None = None,
    ) -> int:
        """Add an event; `state` is the node's whole visible state after it. Returns its step."""
        changes: dict[str, Any] = {}
        if state is not None:
            now = self._states.get(node, {})
            changes = {
                field: value
                for field, value in state.items()
                if field not in now or now[field] != value
            }
            self._states[node] = now | changes
        self.events.append(Event(time_ns, kind, node, dict(detail or {}), changes))
        return len(self.events) - 1

    def changed(self, node: int, state: Mapping[str, Any]) -> bool:
        """Return whether a node's state differs from the last one recorded."""
        now = self._states.get(node, {})
        return any(field not in now or now[field] != value for field, value in state.items())

    def _lines(self) -> Iterator[str]:
        yield json.dumps({"trace": FORMAT, **self.meta}, sort_keys=True) + "\n"
        for event in self.events:
            yield json.dumps(list(event), separators=(",", ":"), sort_keys=True) + "\n"

    def text(self) -> str:
        """Return what `save` writes."""
        return "".join(self._lines())

    def save(self, path: Path) -> None:
        """Write the trace as JSON lines: the metadata, then one event per line."""
        with path.open("w", encoding="utf-8") as file:
            file.writelines(self._lines())
