"""The event log of one host, as reported by `docker events`.

The last EVENTS_KEPT events are held in memory and in the database, so history survives a daemon
restart. Each live reader has a queue. A reader that falls more than RING events behind loses the
oldest, so that a stuck client cannot make the engine's memory grow without limit.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Self

from labkit.base.lab.changes import CHANGES
from labkit.base.types import JsonDict
from labkit.base.wall_clock import WallTimer
from labkit.host.engine.core.records import EVENTS_KEPT, Records, Write
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.filters import Filters, matches_labels

RING = 4096
# Like dockerd, we accept any other filter and ignore it.
_OBJECTS = frozenset(
    {"config", "container", "daemon", "network", "node", "plugin", "secret", "service", "volume"}
)


class EventLog:
    """The events of one host: `make` creates one, and `publish` sends it once it is stored."""

    def __init__(self, records: Records) -> None:
        history = records.load_events()
        self._records = records
        self._history: deque[JsonDict] = deque(history, maxlen=EVENTS_KEPT)
        self._listeners: dict[int, Callable[[JsonDict], None]] = {}
        self._serial = 0
        self._last_ns = history[-1]["timeNano"] if history else 0

    @property
    def listeners(self) -> int:
        """The number of live subscribers."""
        return len(self._listeners)

    def make(
        self, kind: str, action: str, identifier: str, attributes: Mapping[str, str]
    ) -> JsonDict:
        """Create an event with a strictly increasing timestamp. It may be published out
        of order.
        """
        at_ns = max(time.time_ns(), self._last_ns + 1)
        self._last_ns = at_ns
        event: JsonDict = {}
        if kind in ("container", "image"):
            event["status"] = action
            event["id"] = identifier
            if kind == "container" and attributes.get("image"):
                event["from"] = attributes["image"]
        event |= {
            "Type": kind,
            "Action": action,
            "Actor": {"ID": identifier, "Attributes": dict(attributes)},
            "scope": "local",
            "time": at_ns // 1_000_000_000,
            "timeNano": at_ns,
        }
        return event

    @staticmethod
    def insert_statement(event: JsonDict) -> Write:
        """Return the SQL statement that stores `event`."""
        return (
            "INSERT INTO events(at_ns, body) VALUES (?, ?)",
            (event["timeNano"], json.dumps(event)),
        )

    def publish(self, *events: JsonDict) -> None:
        """Add events to the history and pass them to every listener."""
        for event in events:
            self._history.append(event)
            for listener in tuple(self._listeners.values()):
                listener(event)
        CHANGES.notify()

    async def emit(
        self, kind: str, action: str, identifier: str, attributes: Mapping[str, str]
    ) -> None:
        """Publish an event that has no state transition, and queue it for storing."""
        self.record(kind, action, identifier, attributes)

    def record(
        self,
        kind: str,
        action: str,
        identifier: str,
        attributes: Mapping[str, str],
        scope: str = "local",
    ) -> None:
        """Do what `emit` does, from a callback; `scope` is local or swarm."""
        event = self.make(kind, action, identifier, attributes) | {"scope": scope}
        self._records.write_soon(self.insert_statement(event))
        self.publish(event)

    async def container_event(self, container: Container, action: str, **extra: str) -> None:
        """Emit an event about a container."""
        await self.emit("container", action, container.id, container.attributes(**extra))

    def subscribe(self, listener: Callable[[JsonDict], None]) -> Callable[[], None]:
        """Call `listener` with each future event, and return a function that unsubscribes."""
        self._serial += 1
        serial = self._serial
        self._listeners[serial] = listener
        return lambda: self._listeners.pop(serial, None) and None

    def stream(
        self,
        *,
        since_ns: int | None = None,
        until_ns: int | None = None,
        filters: Filters | None = None,
    ) -> AsyncIterator[JsonDict]:
        """Yield past events from `since_ns`, then live ones until `until_ns`.

        The subscription is active as soon as this returns.
        """
        event_filters = dict(filters or {})
        queue: asyncio.Queue[JsonDict] = asyncio.Queue(maxsize=RING)

        def enqueue(event: JsonDict) -> None:
            if until_ns is not None and event["timeNano"] > until_ns:
                return
            if queue.full():
                queue.get_nowait()
            queue.put_nowait(event)

        # As in Docker, a request without `since` and `until` gets no past events.
        history = [
            event
            for event in self._history
            if (since_ns is not None or (until_ns is not None and until_ns < time.time_ns()))
            and (since_ns is None or event["timeNano"] >= since_ns)
            and (until_ns is None or event["timeNano"] <= until_ns)
        ]
        return _EventStream(history, queue, self.subscribe(enqueue), until_ns, event_filters)


class _EventStream(AsyncIterator[JsonDict]):
    """One reader's stream of events; `aclose` unsubscribes."""

    def __init__(
        self,
        past: list[JsonDict],
        queue: asyncio.Queue[JsonDict],
        unsubscribe: Callable[[], None],
        until_ns: int | None,
        filters: Filters,
    ) -> None:
        self._past = deque(past)
        self._queue = queue
        self._unsubscribe = unsubscribe
        self._until_ns = until_ns
        self._filters = filters

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> JsonDict:
        while True:
            event = await self._next()
            if event is None:
                self._unsubscribe()
                raise StopAsyncIteration
            if _matches(event, self._filters):
                return event

    async def _next(self) -> JsonDict | None:
        if self._past:
            return self._past.popleft()
        if self._until_ns is None:
            return await self._queue.get()
        try:
            async with asyncio.timeout(None) as timeout:
                timer = WallTimer(self._until_ns / 1e9, lambda: timeout.reschedule(0))
                try:
                    return await self._queue.get()
                finally:
                    timer.cancel()
        except TimeoutError:
            return None

    async def aclose(self) -> None:
        self._unsubscribe()


def _matches(event: JsonDict, filters: Filters) -> bool:
    """Return whether an event matches: any value of a filter may match, and all filters must."""
    kind, action = event["Type"], event["Action"]
    attributes: dict[str, str] = event["Actor"]["Attributes"]
    identifier: str = event["Actor"]["ID"]
    for name, values in filters.items():
        if not values:
            continue
        if name == "type":
            is_match = kind in values
        elif name == "event":
            # `exec_start: sh` and `health_status: healthy` match on their first word.
            is_match = any(action == value or action.startswith(f"{value}:") for value in values)
        elif name == "label":
            is_match = matches_labels(values, attributes)
        elif name == "scope":
            is_match = event["scope"] in values
        elif name == "image":
            image = attributes.get("image", "") if kind == "container" else identifier
            image_name = attributes.get("name", "") if kind == "image" else ""
            is_match = any(
                _same_image(value, image) or _same_image(value, image_name) for value in values
            )
        elif name not in _OBJECTS:
            continue
        else:
            # dockerd matches a prefix of the ID or of the name, for every event type.
            prefixes = tuple(values)
            is_match = any(
                text.startswith(prefixes) for text in (identifier, attributes.get("name", ""))
            )
        if not is_match:
            return False
    return True


def _same_image(pattern: str, image: str) -> bool:
    """Return whether the image matches: `alpine` matches every tag, `alpine:3` only that one."""
    if pattern == image:
        return True
    repository = image.partition("@")[0]
    slash = repository.rfind("/")
    colon = repository.rfind(":")
    # A colon before the last slash belongs to a registry's port, not to a tag.
    return pattern == (repository[:colon] if colon > slash else repository)
