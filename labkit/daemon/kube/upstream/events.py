"""The sending of Event objects to an API server, like client-go's event broadcaster."""

from __future__ import annotations

import asyncio
import contextlib
import time
from typing import Any

from labkit.base.errors import LabkitError
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.apiserver.registry.event_recorder import EventRecorder
from labkit.daemon.kube.upstream.rest import RestClient

# client-go's maxQueuedEvents and maxLruCacheEntries.
_QUEUED_MAX = 1000
_REMEMBERED_MAX = 4096


class EventSink:
    """A queue of events about the objects in a view. An event that cannot be sent is dropped."""

    def __init__(self, client: RestClient, view: View) -> None:
        self._client = client
        self._view = view
        self._recorder = EventRecorder(self._get_latest)
        self._queue: asyncio.Queue[Write] = asyncio.Queue(_QUEUED_MAX)
        self._created: dict[str, dict[str, Any]] = {}
        """The events that were created, oldest first, which the recorder counts repetitions in."""

    def _get_latest(self, key: str) -> dict[str, Any] | None:
        return self._created.get(key) or self._view.value(key)

    def record(self, source: str, event: Event, host: str = "") -> None:
        """Queue an event from the component `source`."""
        write = self._recorder.write(source, event, time.time(), host)
        if write is not None and not self._queue.full():
            self._queue.put_nowait(write)
            self._created.setdefault(write.key, write.value)
            if len(self._created) > _REMEMBERED_MAX:
                del self._created[next(iter(self._created))]

    async def run(self) -> None:
        """Send the queued events in order, until cancelled."""
        while True:
            write = await self._queue.get()
            try:
                await self._client.write(write, self._view)
            except LabkitError:  # it may have expired; the next repetition creates a new one
                with contextlib.suppress(KeyError):
                    del self._created[write.key]
