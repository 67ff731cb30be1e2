"""The watches on one store member: its change feed and the tasks waiting on it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterable, Sequence

from labkit.base.errors import LabkitError
from labkit.base.lab.changes import CHANGES
from labkit.cluster.store.interface import Change, Changes
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.store.watch import Feed, Reader

_BOOKMARK_S = 1.0
"""An idle watch receives a bookmark after this delay."""
_LEASES = "leases.coordination.k8s.io/"
"""An idle Kubernetes cluster renews these all the time, and no view shows them."""


class Watchers:
    """The watches of one keyspace."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self._feed = Feed(keyspace)
        self._wakeups: dict[Reader, asyncio.Event] = {}
        self._bookmark: asyncio.TimerHandle | None = None
        self._ended: LabkitError | None = None

    def __len__(self) -> int:
        return len(self._wakeups)

    async def follow(self, span: str, after: int) -> AsyncGenerator[Changes]:
        """Yield the changes in a key range after a revision."""
        if self._ended is not None:
            raise self._ended
        reader = self._feed.listen(span, after)
        wakeup = self._wakeups[reader] = asyncio.Event()
        try:
            while True:
                wakeup.clear()
                while (changes := reader.next()) is not None:
                    yield changes
                await wakeup.wait()
        finally:
            self._wakeups.pop(reader, None)
            reader.close()

    def tell(self, changes: Sequence[Change]) -> None:
        """Publish changes that were just applied."""
        self._wake(self._feed.publish(changes, self._keyspace.revision))
        if any(_LEASES not in change.key for change in changes):
            CHANGES.notify()
        if self._bookmark is None and self._wakeups:
            loop = asyncio.get_running_loop()
            self._bookmark = loop.call_later(_BOOKMARK_S, self._bookmarks)

    def _bookmarks(self) -> None:
        self._bookmark = None
        self._wake(self._feed.bookmark())

    def _wake(self, readers: Iterable[Reader]) -> None:
        for reader in readers:
            wakeup = self._wakeups.get(reader)
            if wakeup is not None:
                wakeup.set()

    def end(self, error: LabkitError) -> None:
        """End all current and future watches with this error."""
        self._ended = error
        if self._bookmark is not None:
            self._bookmark.cancel()
            self._bookmark = None
        self._wake(self._feed.end(error))
