"""Run a reconcile function as the PodSet controller of a real cluster, in threads of this process.

It uses the same WorkQueue as labkit's own controllers, so a PodSet is never reconciled before its
last write is in the cache.
"""

from __future__ import annotations

import contextlib
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from http.client import HTTPException
from typing import Any, ClassVar

from labkit.base.errors import CommandError, LabkitError
from labkit.base.types import JsonDict
from labkit.client.controller.api import collection_path, define_pod_sets, key_of, send_write
from labkit.client.kube import KubeClient
from labkit.client.streams import StreamResponse
from labkit.cluster.control import Update, View, WorkQueue, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.model_checker import RESOURCE, Reconcile

_RETRY_DELAY_S = 1.0
_IDLE_S = 0.5
_LOG_LINES_MAX = 200


class _PodSets:
    """An adapter from a reconcile function to the Controller protocol."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def __init__(self, reconcile: Reconcile) -> None:
        self.reconcile = reconcile

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Map a pod to every PodSet in its namespace; the reconcile function decides ownership."""
        kind, namespace, _ = update.key.split("/")
        if kind == RESOURCE:
            return [update.key]
        return [pod_set.key for pod_set in view.every(RESOURCE, f"{RESOURCE}/{namespace}/")]


class _Reflector(threading.Thread):
    """A thread that lists and watches one resource, like client-go's Reflector."""

    def __init__(self, client: KubeClient, resource: str, news: queue.Queue[Any]) -> None:
        super().__init__(name=f"labkit-watch-{resource}", daemon=True)
        self._client = client
        self._resource = resource
        self._events = news
        self._stream: StreamResponse | None = None
        self._closed = threading.Event()

    def run(self) -> None:
        path = collection_path(self._resource)
        while not self._closed.is_set():
            with contextlib.suppress(LabkitError, OSError, ValueError, HTTPException):
                listing = self._client.get(path)
                self._events.put((self._resource, "ALL", listing["items"]))
                since = listing["metadata"]["resourceVersion"]
                self._watch(path, since)
            self._closed.wait(_RETRY_DELAY_S)
        self._client.close()

    def _watch(self, path: str, since: str) -> None:
        query = {"watch": True, "resourceVersion": since}
        with self._client.stream(path, query) as self._stream:
            if self._closed.is_set():
                return
            for event in self._stream.json_lines():
                if event["type"] == "ERROR":
                    return
                self._events.put((self._resource, event["type"], event["object"]))

    def close(self) -> None:
        """End the watch and the thread."""
        self._closed.set()
        if self._stream is not None:
            self._stream.abort()
        self.join()


class Running:
    """A controller that runs against a cluster until `close` is called."""

    def __init__(self, connect: Callable[[], KubeClient], reconcile: Reconcile) -> None:
        self.told: deque[str] = deque(maxlen=_LOG_LINES_MAX)
        """The most recent log lines of the controller."""
        self._client = connect()
        define_pod_sets(self._client)
        self._view = View()
        self._driver = WorkQueue(self._view, {"podset-controller": _PodSets(reconcile)})
        self._events: queue.Queue[Any] = queue.Queue()
        self._listeners = [_Reflector(connect(), name, self._events) for name in (RESOURCE, "pods")]
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._run, name="labkit-controller", daemon=True)
        for thread in (*self._listeners, self._thread):
            thread.start()

    def close(self) -> None:
        """Stop the controller. Pods and PodSets are left unchanged."""
        self._closed.set()
        for listener in self._listeners:
            listener.close()
        self._thread.join()
        self._client.close()

    # -- the loop --------------------------------------------------

    def _run(self) -> None:
        synced: set[str] = set()
        while not self._closed.is_set():
            with contextlib.suppress(queue.Empty):
                event = self._events.get(timeout=_IDLE_S)
                self._apply_event(*event)
                synced.add(event[0])
            if len(synced) < len(self._listeners) or not self._events.empty():
                continue  # reconcile only when the cache has synced
            for decision in self._driver.decide(time.time()):
                try:
                    for write in decision.writes:
                        self._write(write)
                except CommandError as error:
                    self._log(str(error))
                    self._driver.requeue_with_backoff(decision, time.time())
                else:
                    self._driver.acknowledge(decision, self._view.revision)
            failures, self._driver.failures = self._driver.failures, []
            for failure in failures:
                fault = failure.error
                self._log(f"reconcile failed for {failure.key}: {type(fault).__name__}: {fault}")

    def _apply_event(self, resource: str, verb: str, payload: Any) -> None:
        if verb == "ALL":
            keys = {key_of(resource, obj) for obj in payload}
            gone = [obj.key for obj in self._view.every(resource) if obj.key not in keys]
            for key in gone:
                self._driver.on_update(self._view.delete(key, self._view.revision))
            for obj in payload:
                self._put(resource, obj)
        elif verb == "DELETED":
            revision = int(payload["metadata"]["resourceVersion"])
            self._driver.on_update(self._view.delete(key_of(resource, payload), revision))
        else:
            self._put(resource, payload)

    def _put(self, resource: str, value: JsonDict) -> None:
        key, revision = key_of(resource, value), int(value["metadata"]["resourceVersion"])
        cached = self._view.get(key)
        if (
            cached is None or cached.revision < revision
        ):  # otherwise it is our own write, already cached
            self._driver.on_update(self._view.put(key, value, revision))

    def _write(self, write: Write) -> None:
        """Send a write to the API server and put the response into the cache."""
        resource, _, name = write.key.split("/")
        if (stored := send_write(self._client, write)) is not None:
            self._put(resource, stored)
        verb = "made" if write.based_on == NEW else "changed"
        self._log(f"{'ended' if write.value is None else verb} {name}")

    def _log(self, text: str) -> None:
        self.told.append(f"{time.strftime('%H:%M:%S')}  {text}")
