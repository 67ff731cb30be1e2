"""WATCH: every change after a revision, without gaps, as lines of JSON.

A change is encoded once for all watchers that use the same format. A client that reads too slowly
gets a 410 and must list again.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import Mapping
from typing import Any

import orjson
from aiohttp import web

from labkit.base.kubeapi.errors import expired, status_of
from labkit.cluster.control import Object, Update
from labkit.cluster.control.view import kind_of
from labkit.cluster.kube.apiserver.list_selectors import ObjectFilter
from labkit.cluster.kube.apiserver.printers.table import RowEncoder
from labkit.cluster.kube.apiserver.registry.watch_history import HistoryEntry
from labkit.cluster.kube.apiserver.schema.conversion import as_served
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.get import ReadHandler, partial_object_metadata, request_selector
from labkit.daemon.kube.apiserver.request_info import (
    RequestInfo,
    ResponseFormat,
    is_set,
    seconds_of,
)

# Both are kube-apiserver's: defaultBookmarkFrequency and --min-request-timeout.
_BOOKMARK_S = 60.0
_MIN_REQUEST_TIMEOUT_S = 1800.0
_TOO_SLOW = "too old resource version: the watch was too slow"


class WatchHandler:
    """The handler of all watch requests of one cluster."""

    def __init__(self, cluster: Cluster, reading: ReadHandler) -> None:
        self._cluster = cluster
        self._reading = reading
        self._wakeups: dict[str, set[asyncio.Event]] = {}
        cluster.subscribe(self._wake_watchers)

    def _wake_watchers(self, update: Update) -> None:
        for wakeup in self._wakeups.get(kind_of(update.key), ()):
            wakeup.set()

    async def serve(
        self, request: web.Request, asked: RequestInfo, form: ResponseFormat
    ) -> web.StreamResponse:
        """Stream changes until the client disconnects, times out or falls too far behind."""
        query = request.query
        watch = _Watch(asked, form, query, self._reading.rows, self._cluster)
        resource, history = asked.resource.name, self._cluster.registry.history
        since = int(seconds_of(query.get("resourceVersion", "")))
        initial_events: list[bytes] = []
        if not since or is_set(query, "sendInitialEvents"):
            initial_events = [
                watch.line("ADDED", obj)
                for obj in self._cluster.view.every(resource)
                if watch.matches(obj)
            ]
            since = self._cluster.view.revision
            if is_set(query, "sendInitialEvents"):
                initial_events.append(watch.bookmark(since, initial=True))
        position = history.position(resource, since)
        if position is None:  # the revision may be from before this process started
            await self._cluster.load_history()
            position = history.position(resource, since)
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        if initial_events:
            await response.write(b"".join(initial_events))
        if position is None:
            await response.write(_expired_event(f"too old resource version: {since}"))
            return response
        timeout_s = seconds_of(query.get("timeoutSeconds", ""))
        wakeup = asyncio.Event()
        self._wakeups.setdefault(resource, set()).add(wakeup)
        try:
            # Like kube-apiserver, pick a random timeout so that watchers do not reconnect together.
            async with asyncio.timeout(timeout_s or _MIN_REQUEST_TIMEOUT_S * (1 + random.random())):  # noqa: S311
                await self._stream_events(response, watch, position, wakeup, query)
        except (TimeoutError, ConnectionError):
            pass
        finally:
            self._wakeups[resource].discard(wakeup)
        with contextlib.suppress(ConnectionError):
            await response.write_eof()
        return response

    async def _stream_events(
        self,
        response: web.StreamResponse,
        watch: _Watch,
        position: int,
        wakeup: asyncio.Event,
        query: Mapping[str, str],
    ) -> None:
        history, resource = self._cluster.registry.history, watch.asked.resource.name
        bookmarks = is_set(query, "allowWatchBookmarks")
        while True:
            wakeup.clear()
            entries = history.after(resource, position)
            if entries is None:
                await response.write(_expired_event(_TOO_SLOW))
                return
            if entries:
                position += len(entries)
                text = b"".join(filter(None, map(watch.encode_change, entries)))
                if text:
                    await response.write(text)
                continue
            try:
                async with asyncio.timeout(_BOOKMARK_S):
                    await wakeup.wait()
            except TimeoutError:
                if bookmarks:
                    await response.write(watch.bookmark(self._cluster.view.revision))


class _Watch:
    """The filter and the response format of one watch."""

    def __init__(
        self,
        asked: RequestInfo,
        form: ResponseFormat,
        query: Mapping[str, str],
        rows: RowEncoder,
        cluster: Cluster,
    ) -> None:
        self.asked = asked
        self._include = query.get("includeObject", "Metadata")
        self._form = (form.shape, self._include if form.shape == "Table" else "")
        self._selector: ObjectFilter | None = request_selector(asked, query)
        self._prefix = asked.prefix
        self._only = asked.key if asked.name else ""
        self._rows = rows
        self._cluster = cluster
        self._shape = form.shape

    def matches(self, obj: Object | None) -> bool:
        """Return whether an object matches this watch."""
        return (
            obj is not None
            and (not self._prefix or obj.key.startswith(self._prefix))
            and (not self._only or obj.key == self._only)
            and (self._selector is None or self._selector(obj.value))
        )

    def encode_change(self, entry: HistoryEntry) -> bytes | None:
        """Encode a change as a watch event, or return None if it does not match this watch."""
        update = entry.update
        matches_now, matched_before = self.matches(update.now), self.matches(update.before)
        if not (matches_now or matched_before):
            return None
        event_type = "DELETED" if not matches_now else "MODIFIED" if matched_before else "ADDED"
        cache_key = event_type, self.asked.version, *self._form
        text = entry.texts.get(cache_key)
        if text is None:
            obj = update.now if matches_now else update.before
            assert obj is not None
            if not matches_now:
                # A client resumes from the version of its last event, so the old object gets the
                # revision of this change.
                metadata = {**obj.value["metadata"], "resourceVersion": str(entry.revision)}
                obj = obj._replace(value={**obj.value, "metadata": metadata})
            text = entry.texts[cache_key] = self.line(event_type, obj)
        return text

    def line(self, verb: str, obj: Object) -> bytes:
        """Encode one watch event as a line of JSON."""
        if self._shape == "Table":
            text = self._table(obj.value)
        elif self._shape:
            text = orjson.dumps(partial_object_metadata(obj.value))
        else:
            text = orjson.dumps(as_served(self.asked.resource, self.asked.version, obj.value))
        return b'{"type":"' + verb.encode() + b'","object":' + text + b"}\n"

    def _table(self, value: Mapping[str, Any]) -> bytes:
        resource, now = self.asked.resource, self._cluster.now()
        row = self._rows.encode_one(resource, value, now, self._include)
        metadata = {"resourceVersion": value["metadata"].get("resourceVersion", "")}
        return ReadHandler.table_of(resource, metadata, [row])

    def bookmark(self, revision: int, initial: bool = False) -> bytes:
        """Encode a BOOKMARK event: there are no further changes up to `revision`."""
        metadata: dict[str, Any] = {"resourceVersion": str(revision)}
        if initial:
            metadata["annotations"] = {"k8s.io/initial-events-end": "true"}
        if self._shape == "Table":
            text = ReadHandler.table_of(self.asked.resource, metadata, [])
        else:
            resource = self.asked.resource
            kind, api_version = resource.kind, f"{resource.group}/{self.asked.version}".lstrip("/")
            text = orjson.dumps({"kind": kind, "apiVersion": api_version, "metadata": metadata})
        return b'{"type":"BOOKMARK","object":' + text + b"}\n"


def _expired_event(message: str) -> bytes:
    return orjson.dumps({"type": "ERROR", "object": status_of(expired(message))}) + b"\n"
