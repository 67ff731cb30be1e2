"""Paging of recorded and live traces for views.

A page holds the node states before its first event (`base`) and the changes of each event, so that
a view can step forward and backward without another request. A live page also has the
partitions that hold before its first event (`cuts`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from labkit.base.environment.sim.trace import Event, Trace

State = dict[str, Any]


def _fold(states: dict[int, State], cuts: list[Mapping[str, Any]], events: Iterable[Event]) -> None:
    for event in events:
        if event.kind == "cut":
            cuts.append(event.detail)
        elif event.kind == "heal":
            cuts[:] = event.detail.get("remaining", ())
        if event.changes:
            states[event.node] = {**states.get(event.node, {}), **event.changes}


def trace_page(
    meta: Mapping[str, Any],
    base: Mapping[int, State],
    events: Iterable[Event],
    first: int,
    *,
    live: bool,
    dropped: int = 0,
) -> dict[str, Any]:
    """Return a page of a trace as JSON.

    `first` is the number of its first event; `dropped` counts requested events that are no longer
    kept.
    """
    rows = [
        {
            "step": first + offset,
            "t_ns": event.time_ns,
            "kind": event.kind,
            "node": event.node,
            "detail": event.detail,
            "state": event.changes,
        }
        for offset, event in enumerate(events)
    ]
    return {
        "live": live,
        "meta": dict(meta),
        "base": {str(node): state for node, state in sorted(base.items())},
        "events": rows,
        "next": first + len(rows) - 1,
        "dropped": dropped,
    }


def recorded(trace: Trace) -> dict[str, Any]:
    """Return a whole recorded trace as one page."""
    return trace_page(trace.meta, {}, trace.events, 0, live=False)


class RollingTrace:
    """A live trace that retains the last `keep` events."""

    def __init__(self, meta: Mapping[str, Any] | None = None, *, keep: int = 5000) -> None:
        self.meta = dict(meta or {})
        self._keep = keep
        self._events: deque[Event] = deque()
        self._first = 0
        self._base: dict[int, State] = {}
        self._now: dict[int, State] = {}
        self._cuts: list[Mapping[str, Any]] = []
        """The partitions that hold at the oldest retained event."""
        self._last_page: tuple[int, dict[int, State], list[Mapping[str, Any]]] = (0, {}, [])
        """Where the last page began, with its base and cuts. A view asks for the next one."""

    @property
    def last(self) -> int:
        """The number of the latest event; -1 when there is none."""
        return self._first + len(self._events) - 1

    def set_initial_state(self, node: int, state: Mapping[str, Any]) -> None:
        """Give a node without events the state that it has had since the trace began."""
        self._base[node], self._now[node] = dict(state), dict(state)
        self._last_page = self._first, dict(self._base), list(self._cuts)

    def record(
        self,
        time_ns: int,
        kind: str,
        node: int = 0,
        detail: Mapping[str, Any] | None = None,
        state: Mapping[str, Any] | None = None,
    ) -> int:
        """Add an event; `state` is the node's whole visible state after it. Returns its number."""
        changes: State = {}
        if state is not None:
            now = self._now.get(node, {})
            changes = {
                field: value
                for field, value in state.items()
                if field not in now or now[field] != value
            }
            if changes:
                self._now[node] = {**now, **changes}
        self._events.append(Event(time_ns, kind, node, dict(detail or {}), changes))
        if len(self._events) > self._keep:
            oldest = (self._events.popleft(),)
            _fold(self._base, self._cuts, oldest)
            self._first += 1
        return self.last

    def page(self, after: int = -1, limit: int = 2000) -> dict[str, Any]:
        """Return up to `limit` events after number `after`; continue with the page's `next`."""
        start = max(after + 1, self._first)
        skipped = start - self._first
        known, base, cuts = self._last_page
        if not self._first <= known <= start:
            known, base, cuts = self._first, self._base, self._cuts
        base, cuts = dict(base), list(cuts)
        _fold(base, cuts, islice(self._events, known - self._first, skipped))
        self._last_page = min(start, self.last + 1), base, cuts
        events = list(islice(self._events, skipped, skipped + limit))
        dropped = start - (after + 1)
        page = trace_page(self.meta, base, events, start, live=True, dropped=dropped)
        return page | {"cuts": cuts}
