"""An in-memory store, for tests and for clusters that end with their process."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from labkit.base.errors import Unavailable
from labkit.cluster.store.interface import Batch, Change, Changes, Page, Written
from labkit.cluster.store.keyspace import Keyspace, check
from labkit.daemon.controlplane.watchers import Watchers


class MemoryStore:
    """A Store without persistence."""

    def __init__(self, keyspace: Keyspace | None = None) -> None:
        self.keyspace = keyspace if keyspace is not None else Keyspace()
        self._watchers = Watchers(self.keyspace)

    async def write(self, *batches: Batch) -> list[Written]:
        """Write each batch atomically."""
        for batch in batches:
            check(batch)
        results = []
        all_changes: list[Change] = []
        for batch in batches:
            written, changes = self.keyspace.write(batch)
            results.append(written)
            all_changes += changes
        self._watchers.tell(all_changes)
        return results

    async def read(self, span: str, at: int = 0, after: str = "", limit: int = 0) -> Page:
        """Return one page of a key range."""
        return self.keyspace.read(span, at, after, limit)

    def watch(self, span: str, after: int) -> AsyncGenerator[Changes]:
        """Return a stream of the changes after a revision."""
        return self._watchers.follow(span, after)

    def close(self) -> None:
        """End the watches."""
        self._watchers.end(Unavailable("the store has stopped"))
