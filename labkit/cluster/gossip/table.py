"""A replicated table in which only the owner of a record writes it, like libnetwork's NetworkDB.

It maps containers to addresses and nodes, and feeds the overlay forwarding tables. Records carry
Lamport timestamps (Lamport 1978), so replicas converge in any delivery order. A deleted record
stays as a tombstone until no older update can still be in transit.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Any, NamedTuple

from labkit.base.errors import Conflict


class GossipRecord(NamedTuple):
    """One table record. `value` is None in a tombstone. An empty `scope` means all nodes."""

    key: str
    owner: int
    time: int
    value: Any
    scope: str = ""

    @property
    def is_tombstone(self) -> bool:
        return self.value is None


class Table:
    """One node's replica of the gossip table."""

    __slots__ = ("_records", "_tombstones", "changes", "clock", "owner")

    def __init__(self, owner: int) -> None:
        self.owner = owner
        self.changes = 0
        """A counter that increases with every change to this replica."""
        self.clock = 0
        """The Lamport clock: at least as high as every timestamp that this node has received."""
        self._records: dict[str, GossipRecord] = {}
        self._tombstones: dict[str, int] = {}

    def put(self, key: str, value: Any, scope: str = "") -> GossipRecord:
        """Write a record owned by this node. Raises Conflict if another node owns the key."""
        existing = self._records.get(key)
        if existing is not None and existing.owner != self.owner and not existing.is_tombstone:
            raise Conflict(f"cannot write {key!r}: it belongs to node {existing.owner}")
        self.clock += 1
        self.changes += 1
        record = GossipRecord(key, self.owner, self.clock, value, scope)
        self._records[key] = record
        return record

    def delete(self, key: str, tick: int = 0) -> GossipRecord:
        """Replace a record with a tombstone. `tick` is the current time, used by `reap`."""
        existing = self._records.get(key)
        record = self.put(key, None, existing.scope if existing is not None else "")
        self._tombstones[key] = tick
        return record

    def merge(self, record: GossipRecord, tick: int = 0) -> bool:
        """Merge a record from another node. Return whether it was newer than the local one."""
        self.clock = max(self.clock, record.time)
        existing = self._records.get(record.key)
        if existing is not None and (existing.time, existing.owner) >= (record.time, record.owner):
            return False
        self.changes += 1
        self._records[record.key] = record
        if record.is_tombstone:
            self._tombstones[record.key] = tick
        else:
            self._tombstones.pop(record.key, None)
        return True

    def evict_owner(self, owner: int) -> list[GossipRecord]:
        """Remove a dead node's records locally. Nothing is broadcast, as every node detects the
        failure.
        """
        gone = [r for r in self._records.values() if r.owner == owner and not r.is_tombstone]
        self.changes += bool(gone)
        for record in gone:
            del self._records[record.key]
        return gone

    def drop_scope(self, scope: str) -> None:
        """Remove all records of a scope that this node has left."""
        for key in [key for key, record in self._records.items() if record.scope == scope]:
            del self._records[key]
            self._tombstones.pop(key, None)

    def reap(self, before_tick: int) -> None:
        """Remove the tombstones that are older than `before_tick`."""
        for key in [key for key, tick in self._tombstones.items() if tick < before_tick]:
            del self._tombstones[key]
            del self._records[key]

    def get(self, key: str) -> Any:
        """Return the value of a key, or None."""
        record = self._records.get(key)
        return record.value if record is not None else None

    def everything(self, scopes: Collection[str] | None = None) -> tuple[GossipRecord, ...]:
        """Return all records and tombstones for a full sync; with `scopes`, only those and unscoped
        ones.
        """
        records = self._records.values()
        if scopes is None:
            return tuple(records)
        return tuple(record for record in records if not record.scope or record.scope in scopes)

    def live(self) -> dict[str, Any]:
        """Return the live values, in key order."""
        return {r.key: r.value for r in sorted(self._records.values()) if not r.is_tombstone}

    def merge_all(self, records: Iterable[GossipRecord], tick: int = 0) -> Iterator[GossipRecord]:
        """Merge records and yield those that changed the table."""
        return (record for record in records if self.merge(record, tick))
