"""The deterministic state machine of the replicated store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from labkit.base.errors import LabkitError
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.raft.types import SnapshotData
from labkit.cluster.store.codec import pack_items, unpack_group, unpack_items
from labkit.cluster.store.interface import Change, Stored
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.store.sessions import Answer, Sessions

_LENGTH_BYTES = 4
_HISTORY_BYTES = 16_000_000
"""Smaller than the limit of a single store: every member has its own copy, and all share one
process.
"""


class Capture(NamedTuple):
    """A point-in-time copy of the state machine, which can be serialized while writes continue."""

    revision: int
    sessions: list[Any]
    items: list[Stored]

    def pieces(self) -> Iterator[bytes]:
        """Yield the snapshot in chunks of about half a megabyte."""
        for record in (dumps([self.revision, self.sessions]), *pack_items(self.items)):
            yield len(record).to_bytes(_LENGTH_BYTES, "big") + record


class Machine:
    """The store's state machine: a keyspace and the client sessions."""

    def __init__(self, keyspace: Keyspace | None = None) -> None:
        self.keyspace = keyspace if keyspace is not None else Keyspace(history_bytes=_HISTORY_BYTES)
        self.sessions = Sessions()

    def apply(self, data: Any) -> tuple[Answer, list[Change]]:
        """Apply a log entry; return its response and the changes."""
        try:
            group = unpack_group(data)
        except LabkitError as error:
            return error, []  # the same on every member
        if group.client:
            cached = self.sessions.cached_response(group)
            if cached is not None:
                return cached, []
        answers = []
        all_changes: list[Change] = []
        for batch in group.batches:
            written, changes = self.keyspace.write(batch)
            answers.append(written)
            all_changes += changes
        if group.client:
            self.sessions.keep(group, tuple(answers))
        return tuple(answers), all_changes

    # -- snapshots --------------------------------------------------

    def capture(self) -> Capture:
        """Capture the current state; this copies only the list of keys."""
        return Capture(self.keyspace.revision, self.sessions.pack(), self.keyspace.everything())

    def restore(self, data: SnapshotData) -> None:
        """Replace the state with a serialized capture. Raises InvalidParameter."""
        records = _records(data)
        revision, sessions = loads(next(records))
        self.sessions.unpack(sessions)
        self.keyspace.load((item for record in records for item in unpack_items(record)), revision)


def _records(data: SnapshotData) -> Iterator[bytes]:
    at, end = 0, len(data)
    while at < end:
        begin = at + _LENGTH_BYTES
        at = begin + int.from_bytes(data[at:begin], "big")
        yield data[begin:at]
