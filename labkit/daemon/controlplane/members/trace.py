"""A bounded trace of Raft events for the views, thinned out under load."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from labkit.base.environment.real.clock import MonotonicClock
from labkit.base.environment.trace_pages import RollingTrace
from labkit.base.lab.changes import CHANGES
from labkit.base.types import JsonDict
from labkit.cluster.raft.encoding import summarize_message
from labkit.cluster.store.codec import Group
from labkit.daemon.controlplane.members.entry_summaries import EntrySummaries

_BUSY_EVENTS = 400
_BUSY_WINDOW_NS = 100_000_000
_ELECTION_EVENTS_MAX = 400
_FAULTS = frozenset({"crash", "boot", "pause", "resume", "cut", "heal", "remove"})
"""Without `chaos`, which only quotes a command, and may follow the election that it caused."""
_FREQUENT = frozenset({"tick", "send", "deliver", "write", "apply", "change", "propose"})


class Recorder:
    """A rolling trace in real time, with notification of new events.

    Above four events per millisecond, frequent kinds are dropped for the rest of the window: a view
    could not show them, and recording them would slow down the store.
    """

    def __init__(self, meta: dict[str, Any]) -> None:
        self.trace = RollingTrace(meta)
        self.entries = EntrySummaries()
        self._election: JsonDict | None = None
        """The events of the last election, which heartbeats would soon push out of the trace."""
        self._campaigns: dict[int, int] = {}
        """The event at which each candidate stopped being a follower."""
        self._roles: dict[int, str] = {}
        self._clock = MonotonicClock()
        self._began_ns = self._clock.now_ns()
        self._window_ns = 0
        self._in_window = 0
        self._left_out = 0
        self._new_event = asyncio.Event()

    def is_thinning(self, kind: str) -> bool:
        """Return whether an event of this kind would be dropped; call it before capturing state."""
        now = self._clock.now_ns()
        if now - self._window_ns > _BUSY_WINDOW_NS:
            self._window_ns, self._in_window = now, 0
            if self._left_out:
                left_out, self._left_out = self._left_out, 0
                self.note(f"({left_out} events in a moment, too many to show)")
        if self._in_window >= _BUSY_EVENTS and kind in _FREQUENT:
            self._left_out += 1
            return True
        return False

    def record(
        self,
        kind: str,
        node: int = 0,
        detail: dict[str, Any] | None = None,
        state: dict[str, Any] | None = None,
    ) -> None:
        """Record one event."""
        self._in_window += 1
        step = self.trace.record(self._clock.now_ns() - self._began_ns, kind, node, detail, state)
        if kind in _FAULTS:
            self.trace.meta["disturbed_at"] = step
            CHANGES.notify()
        if state is not None:
            self._track_election(step, node, state)
            if self._roles.get(node) != (role := state.get("role", "")):
                self._roles[node] = role
                CHANGES.notify()
        self._new_event.set()

    def _track_election(self, step: int, node: int, state: dict[str, Any]) -> None:
        role = state.get("role")
        if role in ("pre_candidate", "candidate"):
            self._campaigns.setdefault(node, step)
        elif (start := self._campaigns.pop(node, None)) is not None and role == "leader":
            self.trace.meta["disturbed_at"] = step
            if len(state["config"][0]) > 1:  # a lone server appoints itself
                self.trace.meta["elected_at"] = step
            self._election = self.trace.page(max(start, step - _ELECTION_EVENTS_MAX) - 1)

    def page(self, after: int, limit: int) -> JsonDict:
        """Return a page of the trace with its log entries; the first also has the last election."""
        page = self.trace.page(after, limit)
        if after < 0 or page["dropped"] or any("log" in event["state"] for event in page["events"]):
            page["entries"] = {
                f"{index}:{term}": text for (index, term), text in self.entries.by_entry.items()
            }
        if after < 0:
            page["election"] = self._election
        return page

    def update_meta(self, meta: dict[str, Any]) -> None:
        """Update the trace's description. Former members keep their names for earlier events."""
        self.trace.meta.update(meta, names=self.trace.meta["names"] | meta["names"])

    def note(self, text: str) -> None:
        """Record a text note."""
        self.record("note", 0, {"text": text})

    async def wait(self, after: int, seconds: float) -> None:
        """Wait for an event later than `after`, for at most `seconds`."""
        try:
            async with asyncio.timeout(seconds):
                while self.trace.last <= after:
                    self._new_event.clear()
                    await self._new_event.wait()
        except TimeoutError:
            return


_CHARS = 80


class Recording:
    """One member's writer to the trace. Without a recorder it does nothing."""

    def __init__(
        self, number: int, recorder: Callable[[], Recorder | None], state: Callable[[], JsonDict]
    ) -> None:
        self._number = number
        self._recorder = recorder
        self._state = state

    def tell(self, kind: str, detail: JsonDict | None = None) -> None:
        """Record an event with the member's current state."""
        recorder = self._recorder()
        if recorder is not None and not recorder.is_thinning(kind):
            recorder.record(kind, self._number, detail, self._state())

    def record_message(self, target: int, frame: int, message: Any, *, lost: bool) -> None:
        """Record that a message to `target` was sent or dropped."""
        recorder, kind = self._recorder(), "lost" if lost else "send"
        if recorder is not None and not recorder.is_thinning(kind):
            detail = {"to": target, "id": frame, "message": summarize_message(message)}
            if not lost:
                detail["delay_ns"] = None
            recorder.record(kind, self._number, detail)

    def proposed(self, group: Group) -> JsonDict | None:
        """Return the first key that a group writes, and the start of its value."""
        if self._recorder() is None:
            return None
        op = group.batches[0].wishes[0]
        value = (op.value or b"")[:_CHARS].decode(errors="replace")
        return {"key": op.key, "value": value}
