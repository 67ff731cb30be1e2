"""Client sessions, which make a retried group take effect only once (dissertation 6.3).

The state machine stores each client's last sequence number and responses. They are replicated
state, so they are equal on every member and survive snapshots.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from labkit.base.errors import Conflict, LabkitError
from labkit.cluster.store.codec import Group
from labkit.cluster.store.errors import SessionExpired
from labkit.cluster.store.interface import Written

SESSIONS_MAX = 1000
"""The maximum number of sessions; beyond it the least recently used one is evicted."""

Answer = tuple[Written, ...] | LabkitError
"""The result of a group: one response per batch, or an error."""


class _Last(NamedTuple):
    number: int
    answers: tuple[Written, ...]


class Sessions:
    """The last group of each client, least recently used first."""

    __slots__ = ("_last", "_most")

    def __init__(self, most: int = SESSIONS_MAX) -> None:
        self._last: dict[str, _Last] = {}
        self._most = most

    def __len__(self) -> int:
        return len(self._last)

    def cached_response(self, group: Group) -> Answer | None:
        """Return the stored response or an error for a duplicate or out-of-order group; None if
        new.
        """
        client, number = group.client, group.number
        last = self._last.get(client)
        expected = last.number + 1 if last is not None else 1
        if number == expected:
            return None
        if last is not None and number == last.number:
            return last.answers
        if number < expected:
            return Conflict(f"group {number} of {client!r} was answered long ago")
        return SessionExpired(
            f"group {number} of {client!r} comes where {expected} belongs: the client was "
            "forgotten, or did not wait for an answer",
            hint="read what happened, then begin under another name",
        )

    def keep(self, group: Group, answers: tuple[Written, ...]) -> None:
        """Store a group's responses and mark its client as most recently used."""
        self._last.pop(group.client, None)
        self._last[group.client] = _Last(group.number, answers)
        if len(self._last) > self._most:
            del self._last[next(iter(self._last))]

    # -- snapshots --------------------------------------------------

    def pack(self) -> list[Any]:
        """Return the sessions as JSON values."""
        return [[client, *last] for client, last in self._last.items()]

    def unpack(self, packed: list[Any]) -> None:
        """Replace the sessions with those from `pack`."""
        self._last = {
            client: _Last(number, tuple(Written(*answer) for answer in answers))
            for client, number, answers in packed
        }
