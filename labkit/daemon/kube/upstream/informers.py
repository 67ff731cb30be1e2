"""Informers: a View that follows an API server by list and watch, like client-go's reflectors."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Collection
from functools import partial

from labkit.base.errors import LabkitError
from labkit.base.tasks import supervise
from labkit.base.types import Json
from labkit.cluster.control import Update, View
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.daemon.kube.upstream.rest import CATALOG, RestClient, path_of, revision_of, typed

_LOG = logging.getLogger("labkit.kube")
_RETRY_DELAY_S = 0.1
_BACKOFF_MAX_S = 1.0
"""The longest retry delay. It is short because users wait for the cluster after an outage."""


class Informers:
    """The informers of one client. A scope is a resource (`pods`) or the key of one object."""

    def __init__(self, client: RestClient) -> None:
        self.view = View()
        self.view.index("pods", "node", on_node)
        self._client = client
        self._subscribers: list[Callable[[Update], None]] = []
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._listed: dict[str, asyncio.Event] = {}

    def subscribe(self, callback: Callable[[Update], None]) -> Callable[[], None]:
        """Register a callback for every change of the view, and return its cancellation."""
        self._subscribers.append(callback)
        return partial(self._subscribers.remove, callback)

    def watch_only(self, scopes: Collection[str]) -> list[str]:
        """Watch these scopes and no others, and return those that are new."""
        for scope in [scope for scope in self._tasks if scope not in scopes]:
            self._tasks.pop(scope).cancel()
            del self._listed[scope]
            self._replace(scope, [], 0)
        new_scopes = [scope for scope in scopes if scope not in self._tasks]
        for scope in new_scopes:
            self._listed[scope] = asyncio.Event()
            self._tasks[scope] = supervise(f"watch of {scope}", partial(self._reflect, scope))
        return new_scopes

    def has_synced(self, scopes: Collection[str]) -> bool:
        """Return whether each of these scopes has been listed once."""
        return all(scope in self._listed and self._listed[scope].is_set() for scope in scopes)

    async def wait_synced(self, scopes: Collection[str]) -> None:
        """Wait until each of these watched scopes has been listed once."""
        for scope in scopes:
            await self._listed[scope].wait()

    async def close(self) -> None:
        """Stop all watches."""
        tasks, self._tasks = list(self._tasks.values()), {}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _reflect(self, scope: str) -> None:
        """List and watch a scope.

        Every watch starts from a new list: after etcd is restored from a snapshot, a watch from
        the last revision would wait silently for a revision of the future.
        """
        collection, _, name = scope.rpartition("/")
        path = path_of(collection or scope)
        query = {"fieldSelector": f"metadata.name={name}"} if collection else {}
        delay_s = _RETRY_DELAY_S
        while True:
            with contextlib.suppress(LabkitError):
                listed = await self._client.request("GET", path, query=query)
                revision = revision_of(listed)
                self._replace(scope, listed["items"], revision)
                self._listed[scope].set()
                events = self._client.watch(path, {**query, "resourceVersion": str(revision)})
                async for event in events:
                    if event["type"] != "ERROR":  # the server ends the watch after an error
                        delay_s = _RETRY_DELAY_S
                        self._apply(scope, event["object"], is_deleted=event["type"] == "DELETED")
            await asyncio.sleep(delay_s)
            delay_s = min(delay_s * 2, _BACKOFF_MAX_S)

    def _replace(self, scope: str, items: list[Json], revision: int) -> None:
        cached = [self.view.get(scope)] if "/" in scope else list(self.view.every(scope))
        listed = {_key_of(scope, item): item for item in items}
        for obj in cached:
            if obj is not None and obj.key not in listed:
                self._notify(self.view.delete(obj.key, revision))
        for key, item in listed.items():
            current = self.view.value(key)
            if current is None or current["metadata"] != item["metadata"]:
                self._apply(scope, item, is_deleted=False)

    def _apply(self, scope: str, obj: Json, *, is_deleted: bool) -> None:
        key, revision = _key_of(scope, obj), revision_of(obj)
        if is_deleted:
            self._notify(self.view.delete(key, revision))
        else:
            self._notify(self.view.put(key, typed(CATALOG.of_key(scope), obj), revision))

    def _notify(self, update: Update) -> None:
        for callback in list(self._subscribers):
            callback(update)


def _key_of(scope: str, obj: Json) -> str:
    metadata = obj["metadata"]
    return CATALOG.of_key(scope).key(metadata.get("namespace", ""), metadata["name"])


async def sync_when_set(
    wakeup: asyncio.Event, sync: Callable[[], Awaitable[None]], name: str
) -> None:
    """Call `sync` whenever `wakeup` is set, and retry it with back-off while requests fail."""
    delay_s, last_error = _RETRY_DELAY_S, ""
    wakeup.set()
    while True:
        await wakeup.wait()
        wakeup.clear()
        try:
            await sync()
        except LabkitError as error:
            if error.message != last_error:
                last_error = error.message
                _LOG.info("%s: %s", name, error)
            await asyncio.sleep(delay_s)
            delay_s = min(delay_s * 2, _BACKOFF_MAX_S)
            wakeup.set()
        else:
            delay_s, last_error = _RETRY_DELAY_S, ""
