"""The list-and-watch loop that keeps a view of the store current, like client-go's Reflector.

The Kubernetes API server and the Swarm manager share it; each decodes its own objects.
"""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import itertools
import logging
from collections.abc import Callable, Iterable, Sequence

from labkit.base.errors import LabkitError
from labkit.base.tasks import supervise
from labkit.cluster.control import Update, View
from labkit.cluster.store.interface import Change, Page, Store

_RETRY_DELAY_S = 0.2


class WatchCache:
    """Mirrors the keys under `prefix` into `view`, and notifies subscribers of each update.

    `replace` applies a complete listing to the view, and `apply` a batch of changes. Both yield
    the resulting updates.
    """

    def __init__(
        self,
        store: Store,
        prefix: str,
        view: View,
        *,
        replace: Callable[[Page], Iterable[Update]],
        apply: Callable[[Sequence[Change]], Iterable[Update]],
        log: logging.Logger,
    ) -> None:
        self.loaded = asyncio.Event()
        """Set once the initial list is complete."""
        self._store = store
        self._prefix = prefix
        self._view = view
        self._replace = replace
        self._apply = apply
        self._log = log
        self._subscribers: list[Callable[[Update], None]] = []
        self._revision_waiters: list[tuple[int, int, asyncio.Future[None]]] = []
        self._sequence = itertools.count()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Watch the store in the background, after an initial list unless `load` has run."""
        self._task = supervise("watch cache", self._list_and_watch)

    async def close(self) -> None:
        """Stop watching, and cancel every wait for a revision."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        for _, _, future in self._revision_waiters:
            future.cancel()

    def subscribe(self, callback: Callable[[Update], None]) -> None:
        """Register a callback for every update of the view."""
        self._subscribers.append(callback)

    def unsubscribe(self, callback: Callable[[Update], None]) -> None:
        """Remove a callback if it is registered."""
        with contextlib.suppress(ValueError):
            self._subscribers.remove(callback)

    def publish(self, updates: Iterable[Update]) -> None:
        """Pass each update to every subscriber."""
        for update in updates:
            for callback in list(self._subscribers):
                try:
                    callback(update)
                except Exception:  # noqa: BLE001  one subscriber must not block the others
                    self._log.exception("a subscriber failed on %s", update.key)

    async def load(self) -> None:
        """List the store once and update the view. Raises LabkitError if the read fails."""
        page = await self._store.read(self._prefix)
        self.publish(self._replace(page))
        self._advance_revision(page.revision)
        self.loaded.set()

    async def load_with_retry(self) -> None:
        """Call `load` until the store responds."""
        while True:
            try:
                return await self.load()
            except LabkitError as error:
                self._log.warning("the store cannot be read yet: %s", error)
                await asyncio.sleep(_RETRY_DELAY_S)

    async def wait_for_revision(self, revision: int) -> None:
        """Wait until the view has reached `revision`."""
        if self._view.revision < revision:
            future = asyncio.get_running_loop().create_future()
            # The sequence number breaks ties, because futures cannot be compared.
            heapq.heappush(self._revision_waiters, (revision, next(self._sequence), future))
            await future

    async def _list_and_watch(self) -> None:
        if not self.loaded.is_set():
            await self.load_with_retry()
        while True:
            try:
                async for batch in self._store.watch(self._prefix, self._view.revision):
                    self.publish(self._apply(batch.changes))
                    self._advance_revision(batch.revision)
            except LabkitError as error:
                self._log.warning("the watch failed, relisting: %s", error)
            except Exception:  # noqa: BLE001  without updates every request would hang
                self._log.exception("the watch failed, relisting")
            await asyncio.sleep(_RETRY_DELAY_S)
            with contextlib.suppress(LabkitError):
                await self.load()

    def _advance_revision(self, revision: int) -> None:
        self._view.revision = max(self._view.revision, revision)
        while self._revision_waiters and self._revision_waiters[0][0] <= self._view.revision:
            _, _, future = heapq.heappop(self._revision_waiters)
            if not future.done():
                future.set_result(None)
