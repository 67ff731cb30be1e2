"""Synchronization of a cluster's registry with its store: the write path and the watch cache.

One batch of writes is in flight at a time and holds all writes queued since the previous one (group
commit): under load many writes share one sync, and a single write is not delayed.

A store of several members has a registry for each API server. Such a store is `shared`: the view is
updated from the store's watch, and a write that conflicts with another server's is retried.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.kubeapi import errors
from labkit.cluster.control import Update
from labkit.cluster.kube.apiserver.registry import STORE_PREFIX, PendingWrite, Registry
from labkit.cluster.store.interface import Change, Store, Written
from labkit.daemon.controlplane.watch_cache import WatchCache

_LOG = logging.getLogger("labkit.kube")
_READ_BARRIER_TIMEOUT_S = 5.0
"""How long a request waits for the view to catch up with the store before it fails."""


class StoreSync:
    """The link between one registry and its store."""

    def __init__(
        self, store: Store, registry: Registry, clock: Callable[[], float], *, shared: bool
    ) -> None:
        self._store = store
        self._registry = registry
        self._now = clock
        self._shared = shared
        self._cache = WatchCache(
            store, STORE_PREFIX, registry.view, replace=registry.load, apply=self._apply, log=_LOG
        )
        self._flush_task: asyncio.Task[None] | None = None
        self._in_flight: dict[str, PendingWrite] = {}

    async def open(self) -> None:
        """Load the store's contents, and watch it from there if it is shared."""
        await self._cache.load()
        if self._shared:
            self._cache.start()

    def subscribe(self, tell: Callable[[Update], None]) -> Callable[[], None]:
        """Register a callback for every change of the view. Returns a function that
        unsubscribes.
        """
        self._cache.subscribe(tell)
        return lambda: self._cache.unsubscribe(tell)

    async def close(self) -> None:
        """Wait for the writes in flight. Those of a shared store may complete after this
        returns.
        """
        if self._flush_task is not None and not self._shared:
            await asyncio.wait([self._flush_task])
        if self._flush_task is not None:
            self._flush_task.cancel()
            await asyncio.wait([self._flush_task])
        await self._cache.close()
        for pending in self._registry.failed(
            [*self._in_flight.values()], errors.StoreTimeoutError()
        ):
            pending.done()

    async def read_barrier(self) -> None:
        """Wait until the view has every write acknowledged by any API server before this call.

        Raises StoreTimeoutError.
        """
        if self._shared:
            try:
                # Any small read will do: only the store's current revision is needed.
                page = await self._store.read(f"{STORE_PREFIX}namespaces/default")
                async with asyncio.timeout(_READ_BARRIER_TIMEOUT_S):
                    await self._cache.wait_for_revision(page.revision)
            except (TimeoutError, LabkitError):
                raise errors.StoreTimeoutError from None

    # -- writing --------------------------------------------------

    async def wait_committed(self, pending: PendingWrite) -> dict[str, Any]:
        """Wait until a write is committed. Return the new object, or the last state if deleted."""
        self.flush()
        if not pending.finished:
            future = asyncio.get_running_loop().create_future()
            pending.then = lambda: None if future.done() else future.set_result(None)
            await future
        if pending.error is not None:
            raise pending.error
        obj = pending.value if pending.value is not None else pending.before
        return obj or {}

    def flush(self) -> None:
        """Start sending the registry's pending writes to the store, unless that is under way."""
        if self._flush_task is None or self._flush_task.done():
            self._flush_task = asyncio.create_task(self._write_all())

    async def _write_all(self) -> None:
        while batch := self._registry.next_batch():
            if self._shared:
                await self._write_shared(batch)
                continue
            try:
                written = await self._store.write(*map(self._registry.batch, batch))
            except LabkitError as error:
                _LOG.warning("the store did not respond: %s", error)
                await self._recover(batch, error)
                continue
            if any(outcome.refused for outcome in written):
                await self._recover(batch, Unavailable("another process wrote to the store"))
                continue
            await self._fill_gap(written)
            now = self._now()
            for pending, outcome in zip(batch, written, strict=True):
                self._cache.publish([self._registry.on_committed(pending, outcome.revision, now)])
            for pending in batch:
                pending.done()

    async def _write_shared(self, writes: Sequence[PendingWrite]) -> None:
        """Write to a shared store. The view receives these writes through the watch, like any
        other.
        """
        self._in_flight = {pending.key: pending for pending in writes}
        try:
            batches = [self._registry.batch(pending, shared=True) for pending in writes]
            written = await self._store.write(*batches)
        except LabkitError:
            _LOG.warning(
                "%d writes may be lost: the store did not accept them in time", len(writes)
            )
            finished = self._registry.failed(writes, errors.StoreTimeoutError())
        else:
            await self._cache.wait_for_revision(max(outcome.revision for outcome in written))
            finished = []
            for pending, outcome in zip(writes, written, strict=True):
                if outcome.refused is not None:
                    finished += self._registry.on_conflict(pending)
                    continue
                if not pending.revision:  # the view was reloaded in the meantime
                    self._registry.confirmed(pending, outcome.revision)
                finished.append(pending)
        self._in_flight = {}
        for pending in finished:
            pending.done()

    # -- reading --------------------------------------------------

    def _apply(self, changes: Sequence[Change]) -> Iterator[Update]:
        now = self._now()
        for change in changes:
            yield self._registry.on_store_change(change, now, self._in_flight)

    async def _fill_gap(self, written: Sequence[Written]) -> None:
        """Load any earlier write that was committed although its response was lost."""
        if written and written[0].revision > self._registry.view.revision + 1:
            page = await self._store.read(STORE_PREFIX, at=written[0].revision - 1)
            self._cache.publish(self._registry.load(page))

    async def _recover(self, batch: Sequence[PendingWrite], error: Exception) -> None:
        finished = self._registry.failed(batch, error)
        await self._cache.load_with_retry()
        for pending in finished:
            pending.done()
