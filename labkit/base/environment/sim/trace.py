"""Traces of simulated runs: the events, and each node's state after each of them.

A trace is a list of events. An event may change the visible state of one node; only the fields that
changed are kept in the file, so a trace of ten thousand steps is some hundred kilobytes. In memory
each node has the list of its states, so that `state_at` looks any step up by bisection: stepping
back costs what stepping forward costs.
"""

from __future__ import annotations

import hashlib
import json
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter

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


class Divergence(NamedTuple):
    """The first step at which two traces differ; None where one of them has ended."""

    step: int
    ours: Event | None
    theirs: Event | None


class Trace:
    """Events in order; step n is `trace.events[n]`."""

    __slots__ = ("_states", "_steps", "events", "meta")

    def __init__(self, meta: Mapping[str, Any] | None = None) -> None:
        """Create an empty trace. `meta` describes the run: its seed and settings."""
        self.meta = dict(meta or {})
        self.events: list[Event] = []
        self._steps: dict[int, list[int]] = {}
        self._states: dict[int, list[dict[str, Any]]] = {}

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
            now = self._now(node)
            changes = {
                field: value
                for field, value in state.items()
                if field not in now or now[field] != value
            }
        return self._add(Event(time_ns, kind, node, dict(detail or {}), changes))

    def changed(self, node: int, state: Mapping[str, Any]) -> bool:
        """Return whether a node's state differs from the last one recorded."""
        now = self._now(node)
        return any(field not in now or now[field] != value for field, value in state.items())

    def _now(self, node: int) -> dict[str, Any]:
        states = self._states.get(node)
        return states[-1] if states else {}

    def _add(self, event: Event) -> int:
        step = len(self.events)
        self.events.append(event)
        if event.changes:
            self._steps.setdefault(event.node, []).append(step)
            state = {**self._now(event.node), **event.changes}
            self._states.setdefault(event.node, []).append(state)
        return step

    # -- looking --------------------------------------------------

    def state_at(self, step: int) -> dict[int, dict[str, Any]]:
        """Return the state after `step` of every node seen so far. The caller must not
        modify it.
        """
        states = {}
        for node in sorted(self._steps):
            index = bisect_right(self._steps[node], step)
            if index:
                states[node] = self._states[node][index - 1]
        return states

    def find(self, kinds: Iterable[str], start: int, *, backward: bool = False) -> int | None:
        """Return the next step after `start` (or the last before it) of one of these kinds."""
        kind_set = frozenset(kinds)
        steps = range(start - 1, -1, -1) if backward else range(start + 1, len(self.events))
        return next((step for step in steps if self.events[step].kind in kind_set), None)

    def digest(self) -> str:
        """Return the SHA-256 of the serialized trace; equal digests mean equal runs."""
        hasher = hashlib.sha256()
        for line in self._lines():
            hasher.update(line.encode())
        return hasher.hexdigest()

    # -- files --------------------------------------------------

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

    @classmethod
    def load(cls, path: Path) -> Trace:
        """Read a saved trace. Raises InvalidParameter when the file is none."""
        with path.open(encoding="utf-8") as file:
            try:
                head = json.loads(file.readline())
                if head.pop("trace", None) != FORMAT:
                    raise ValueError("its first line does not say so")
                trace = cls(head)
                for line in file:
                    time_ns, kind, node, detail, changes = json.loads(line)
                    trace._add(Event(time_ns, kind, node, detail, changes))
            except (ValueError, TypeError, AttributeError) as error:
                raise InvalidParameter(f"{path} is not a trace: {error}") from None
        return trace


def diff(ours: Trace, theirs: Trace) -> Divergence | None:
    """Return the first difference between two traces, or None if they are equal."""
    for step, (ours_event, theirs_event) in enumerate(
        zip(ours.events, theirs.events, strict=False)
    ):
        if ours_event != theirs_event:
            return Divergence(step, ours_event, theirs_event)
    shorter = min(len(ours), len(theirs))
    if len(ours) == len(theirs):
        return None
    rest = [trace.events[shorter] if len(trace) > shorter else None for trace in (ours, theirs)]
    return Divergence(shorter, rest[0], rest[1])
