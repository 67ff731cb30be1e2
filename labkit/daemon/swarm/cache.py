"""The watch cache of a swarm's objects, and writes to their store.

After `open`, `follow` subscribes to changes of `view`. API handlers write with `change`, which
returns once the cache shows the write; controllers commit without waiting.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator, Sequence

from labkit.cluster.control import Update, View, Write, merged
from labkit.cluster.store.interface import BATCH_BYTES_MAX, Batch, Change, Op, Page, Store, Written
from labkit.cluster.swarm.objects import decode, encode
from labkit.cluster.swarm.tasks import INDEXES
from labkit.daemon.controlplane.watch_cache import WatchCache

_LOG = logging.getLogger("labkit.swarm")
_PREFIX = "swarm/"


class Swarm:
    """The cached objects of one swarm, kept current by list and watch."""

    def __init__(self, store: Store, clock: Callable[[], float] = time.time) -> None:
        self.view = View()
        """All objects as of the last observed revision. Never modify them in place."""
        self.now = clock
        for kind, indexes in INDEXES.items():
            for name, of in indexes.items():
                self.view.index(kind, name, of)
        self._store = store
        self._cache = WatchCache(
            store, _PREFIX, self.view, replace=self._replace, apply=self._apply, log=_LOG
        )
        self.loaded = self._cache.loaded

    async def open(self) -> None:
        """Start watching the store; `loaded` is set once the initial list is complete."""
        self._cache.start()

    async def close(self) -> None:
        """Stop following the store."""
        await self._cache.close()

    def follow(self, tell: Callable[[Update], None]) -> None:
        """Subscribe a callback to every change of the cache."""
        self._cache.subscribe(tell)

    def unfollow(self, tell: Callable[[Update], None]) -> None:
        """Unsubscribe a callback."""
        self._cache.unsubscribe(tell)

    # -- writing --------------------------------------------------

    async def carry_out(self, writes: Sequence[Write]) -> int | None:
        """Commit writes together; return the new revision, or None on a conflict."""
        written = await self._store.write(*_batches([self._to_op(write) for write in writes]))
        if any(result.refused is not None for result in written):
            return None
        return max(result.revision for result in written)

    async def each(self, writes: Sequence[Write]) -> list[Written]:
        """Commit independent writes, each of which succeeds or fails separately."""
        return await self._store.write(*(Batch((self._to_op(write),)) for write in writes))

    async def change(self, writes: Sequence[Write]) -> bool:
        """Commit writes and wait until the cache shows them; return False on a conflict."""
        revision = await self.carry_out(writes)
        if revision is None:
            return False
        await self.reached(revision)
        return True

    async def reached(self, revision: int) -> None:
        """Wait until the cache has reached a revision."""
        await self._cache.wait_for_revision(revision)

    def _to_op(self, write: Write) -> Op:
        value, expected_revision = write.value, write.based_on
        if value is not None and expected_revision is None:
            current = self.view.get(write.key)
            if current is None:
                return Op(_PREFIX + write.key, None)  # do not recreate a deleted object
            # The merge uses the cache, so the write must fail if the store has a newer version.
            value, expected_revision = merged(current.value, value), current.revision
        return Op(
            _PREFIX + write.key, encode(value) if value is not None else None, expected_revision
        )

    # -- the view --------------------------------------------------

    def _replace(self, page: Page) -> Iterator[Update]:
        listed = {item.key.removeprefix(_PREFIX): item for item in page.items}
        cached_keys = [obj.key for kind in self.view.kinds() for obj in self.view.every(kind)]
        for key in cached_keys:
            if key not in listed:
                yield self.view.delete(key, page.revision)
        for key, item in listed.items():
            old = self.view.get(key)
            if old is None or old.revision != item.revision:
                value = decode(key, item.value)
                yield self.view.put(key, value, item.revision, item.created)

    def _apply(self, changes: Sequence[Change]) -> Iterator[Update]:
        for change in changes:
            key = change.key.removeprefix(_PREFIX)
            if change.now is None:
                yield self.view.delete(key, change.revision)
            else:
                value = decode(key, change.now.value)
                yield self.view.put(key, value, change.revision, change.now.created)


def _batches(ops: Sequence[Op]) -> list[Batch]:
    """Split operations into batches that fit the store's size limit."""
    batches: list[Batch] = []
    current: list[Op] = []
    size = 0
    for op in ops:
        length = len(op.key) + len(op.value or b"")
        if current and size + length > BATCH_BYTES_MAX // 2:
            batches.append(Batch(tuple(current)))
            current, size = [], 0
        current.append(op)
        size += length
    return [*batches, Batch(tuple(current))]
