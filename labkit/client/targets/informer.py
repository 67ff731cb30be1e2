"""A list and a watch of one Kubernetes resource, replaying the changes that the server retains."""

from __future__ import annotations

import http.client
import queue
import re
import threading
import time
from typing import NamedTuple

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.client.kube import KubeClient

_WATCH_S = 30
"""The length of one watch, and so the time for which a thread outlives its view."""
_REPLAY_TIMEOUT_S = 5.0
_OLDEST_VERSION = re.compile(r"too old resource version: \d+ \((\d+)\)")


class WatchEvent(NamedTuple):
    """A change to an object. `arrived_at` is 0 if the change was not observed as it happened."""

    type: str
    value: JsonDict
    arrived_at: float = 0.0


def revision_of(value: JsonDict) -> int:
    """Return the resourceVersion of an object or a list."""
    return int(value["metadata"]["resourceVersion"])


class Informer:
    """The objects of one collection and their changes, like client-go's reflector.

    The API has no history, but its watch cache retains the latest changes of each resource, and
    names the oldest version in the error for a watch that starts too early.
    """

    def __init__(self, client: KubeClient, path: str) -> None:
        self._client, self._path = client, path
        self._events: queue.SimpleQueue[WatchEvent] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None
        self._error: Exception | None = None
        self._oldest = 1
        """The version after which the watch has missed no change."""
        self._version = self._oldest
        self._started_at = 0.0
        self._listed: dict[str, JsonDict] = {}
        self._list_version = 0
        self._replayed: dict[str, WatchEvent] = {}

    def start(self) -> None:
        """List the objects and start the watch. Raises CommandError."""
        listing = self._client.get(self._path)
        self._listed = {value["metadata"]["uid"]: value for value in listing["items"] or ()}
        self._list_version = revision_of(listing)
        self._started_at = time.monotonic()
        self._watch_in_background()

    def replay(self) -> list[WatchEvent]:
        """Return a LISTED event for each object without retained changes, and those changes."""
        events = []
        while not self._has_caught_up():
            remaining_s = self._started_at + _REPLAY_TIMEOUT_S - time.monotonic()
            if self._error is not None or remaining_s < 0:
                break
            try:
                event = self._events.get(timeout=0.02)
            except queue.Empty:
                continue
            events.append(event)
            self._replayed[event.value["metadata"]["uid"]] = event
        unchanged = [value for uid, value in self._listed.items() if uid not in self._replayed]
        self._listed, self._replayed = {}, {}
        return [*(WatchEvent("LISTED", value) for value in unchanged), *events]

    def _has_caught_up(self) -> bool:
        """Return whether the replayed changes lead to the state that was listed."""
        for uid, value in self._listed.items():
            event = self._replayed.get(uid)
            if revision_of(value) > (revision_of(event.value) if event else self._oldest):
                return False
        return all(
            uid in self._listed
            or event.type == "DELETED"
            or revision_of(event.value) > self._list_version
            for uid, event in self._replayed.items()
        )

    def changes(self) -> list[WatchEvent] | None:
        """Return the changes since the last call, or None if the server has dropped some.

        Raises the error that ended the watch; the next call retries.
        """
        error, self._error = self._error, None
        if error is not None:
            raise error
        if self._oldest > self._list_version:
            return None
        self._watch_in_background()
        return [self._events.get() for _ in range(self._events.qsize())]

    def _watch_in_background(self) -> None:
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._watch, name="labkit-watch", daemon=True)
            self._thread.start()

    def _watch(self) -> None:
        is_first = self._version == 1
        try:
            status = self._read_watch()
            if status is not None and is_first:
                match = _OLDEST_VERSION.search(status.get("message", ""))
                oldest = min(int(match[1]), self._list_version) if match else self._list_version
                self._version = self._oldest = oldest
                status = self._read_watch()
            if status is not None and self._version < self._list_version:  # evicted meanwhile
                self._version = self._oldest = self._list_version
                status = self._read_watch()
            if status is not None:
                self._oldest = self._version + 1
        except (LabkitError, OSError, http.client.HTTPException, LookupError, ValueError) as error:
            self._error = error

    def _read_watch(self) -> JsonDict | None:
        """Queue the events of one watch. Return the Status with which it failed, if it did."""
        query = {
            "resourceVersion": self._version,
            "allowWatchBookmarks": True,
            "timeoutSeconds": _WATCH_S,
        }
        for event in self._client.watch(self._path, query):
            if event["type"] == "ERROR":
                return dict(event["object"])
            self._version = revision_of(event["object"])
            if event["type"] != "BOOKMARK":
                arrived_at = time.time() if self._version > self._list_version else 0.0
                self._events.put(WatchEvent(event["type"], event["object"], arrived_at))
        return None
