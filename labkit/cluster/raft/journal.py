"""The Raft write-ahead log and crash recovery.

The persistence contract (dissertation figure 3.1): term, vote and entries reach the disk before a
message that relies on them leaves; a snapshot replaces what came before it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from labkit.base.environment.interfaces import Cipher, Disk
from labkit.base.errors import InvalidParameter
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.encoding import pack_config, pack_entry, unpack_config, unpack_entry
from labkit.cluster.raft.quorum import has_quorum
from labkit.cluster.raft.types import (
    Append,
    Entry,
    HardState,
    Message,
    NodeId,
    Snapshot,
    SnapshotData,
)

if TYPE_CHECKING:
    from labkit.cluster.raft.node import Node


SNAPSHOT = "snapshot-"
"""The name prefix of snapshots stored in separate files; base64 never contains "-"."""


class Recovered(NamedTuple):
    """The state recovered from disk, used to start a Node."""

    hard_state: HardState | None
    snapshot: Snapshot | None
    entries: list[Entry]


def write(disk: Disk, effects: Effects) -> None:
    """Write the term and vote, then any snapshot, then the entries. The caller syncs the disk."""
    if effects.hard_state is not None:
        disk.write(effects.hard_state)
    if effects.snapshot is not None:
        disk.write(effects.snapshot)
    if effects.entries:
        disk.write(tuple(effects.entries))


def independent(node: Node, effects: Effects) -> list[tuple[NodeId, Message]]:
    """Remove and return the Append messages that may be sent before the disk sync (10.2.1).

    Followers then write in parallel with the leader. If it crashes, they hold entries that it never
    stored, which is safe unless it is a majority alone. The commit index is sent with the next
    batch, after this one is synced.
    """
    if effects.hard_state is not None or effects.snapshot is not None:
        return []
    if has_quorum(node.config, {node.id}):
        return []
    early = [sent for sent in effects.messages if isinstance(sent[1], Append)]
    effects.messages = [sent for sent in effects.messages if not isinstance(sent[1], Append)]
    return early


def recover(disk: Disk) -> Recovered:
    """Replay the journal. Later records win, and later entries replace those that they overlap."""
    hard_state: HardState | None = None
    snapshot: Snapshot | None = None
    entries: list[Entry] = []
    for record in disk.records():
        if isinstance(record, HardState):
            hard_state = record
        elif isinstance(record, Snapshot):
            snapshot = record
            following = [entry for entry in entries if entry.index > record.index]
            agrees = any(
                entry.index == record.index and entry.term == record.term for entry in entries
            )
            entries = following if agrees else []
        elif record:
            first = record[0].index
            while entries and entries[-1].index >= first:
                entries.pop()
            entries.extend(record)
    base = snapshot.index if snapshot else 0
    return Recovered(hard_state, snapshot, [entry for entry in entries if entry.index > base])


def compact(disk: Disk, hard_state: HardState, snapshot: Snapshot, entries: list[Entry]) -> None:
    """Rewrite the journal as the hard state, a snapshot and the entries after it."""
    disk.replace([hard_state, snapshot, tuple(entries)])


class SnapshotStore(Protocol):
    """Storage for snapshot data in separate files, encrypted like the journal."""

    def stream_and_store(self, data: SnapshotData, /) -> str:
        """Store snapshot data durably, if not stored yet, and return its name."""

    def find(self, name: str, /) -> SnapshotData:
        """Return the snapshot data stored under a name."""


class CodedDisk:
    """A Disk that encodes journal records as bytes, encrypted if there is a cipher.

    With autolock, a restarted manager cannot read its log until it is unlocked. Without `aside`,
    snapshots are stored inline.
    """

    __slots__ = ("_aside", "_cipher", "_disk")

    def __init__(
        self, disk: Disk, cipher: Cipher | None = None, aside: SnapshotStore | None = None
    ) -> None:
        self._disk = disk
        self._cipher = cipher
        self._aside = aside

    def write(self, record: Any) -> None:
        """Add a HardState, a Snapshot or a tuple of entries."""
        self._disk.write(self._encode(record))

    def sync(self) -> None:
        """Make the written records durable."""
        self._disk.sync()

    def replace(self, records: Sequence[Any]) -> None:
        """Replace the journal. With a new cipher, this rotates the key."""
        self._disk.replace([self._encode(record) for record in records])

    def records(self) -> Sequence[Any]:
        """Return all records. Raises InvalidParameter for a malformed journal or a wrong key."""
        return [self._decode(data) for data in self._disk.records()]

    def _encode(self, record: Any) -> bytes:
        packed: list[Any]
        if isinstance(record, HardState):
            packed = ["state", *record]
        elif isinstance(record, Snapshot):
            data = (
                self._aside.stream_and_store(record.data)
                if self._aside is not None
                else record.data[:]
            )
            packed = ["snapshot", record.index, record.term, pack_config(record.config), data]
        else:
            packed = ["entries", *map(pack_entry, record)]
        plain = dumps(packed)
        return self._cipher.seal(plain) if self._cipher is not None else plain

    def _decode(self, data: bytes) -> Any:
        plain = self._cipher.open(data) if self._cipher is not None else data
        try:
            kind, *fields = loads(plain)
            if kind == "state":
                return HardState(*fields)
            if kind == "snapshot":
                index, term, config, stored = fields
                return Snapshot(
                    index, term, unpack_config(config), self._load_snapshot_data(stored)
                )
            if kind == "entries":
                return tuple(map(unpack_entry, fields))
        except (ValueError, TypeError, InvalidParameter) as error:
            raise InvalidParameter(
                f"cannot read the journal: {error}", hint="is it sealed with a key?"
            ) from None
        raise InvalidParameter(f"cannot read the journal: it has no records called {kind!r}")

    def _load_snapshot_data(self, stored: Any) -> SnapshotData:
        if isinstance(stored, bytes):
            return stored
        if self._aside is None or not isinstance(stored, str):
            raise TypeError("a snapshot has no data")
        return self._aside.find(stored)
