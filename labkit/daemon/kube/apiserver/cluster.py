"""A cluster's objects on a real store: commits the registry's writes and notifies subscribers.

    cluster = await Cluster.open(store)
    cluster.subscribe(lambda update: ...)                 after each change of cluster.view
    pod = await cluster.create("pods", {...}, "default")  as POST does
    Runner(driver, cluster.commit, cluster.record)     for controllers

A store of several members has a `Cluster` for each API server. These are `shared`: a write that
conflicts with another server's is retried. StoreSync sends the writes to the store.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.kubeapi import errors
from labkit.base.kubeapi.metadata import owners_of
from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.apiserver.bootstrap import bootstrap_objects
from labkit.cluster.kube.apiserver.name_generator import suffix
from labkit.cluster.kube.apiserver.registry import PendingWrite, Registry, metadata
from labkit.cluster.kube.apiserver.registry.event_recorder import EventRecorder
from labkit.cluster.kube.apiserver.registry.verbs import RequestResult
from labkit.cluster.kube.apiserver.registry.watch_history import UNKNOWN, ChangeOrigin
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.controllers.replicaset import creation_failed
from labkit.cluster.kube.upgrade import problem_of
from labkit.cluster.store.interface import Store
from labkit.daemon.kube.apiserver.history_loader import load_history
from labkit.daemon.kube.apiserver.store_sync import StoreSync
from labkit.daemon.kube.apiserver.upgrade import upgrade_store

_LOG = logging.getLogger("labkit.kube")


class Cluster:
    """The stored objects of one Kubernetes cluster."""

    def __init__(
        self,
        store: Store,
        rng: Rng | None = None,
        clock: Callable[[], float] = time.time,
        *,
        shared: bool = False,
    ) -> None:
        self.registry = Registry(rng if rng is not None else random.SystemRandom())
        self.now = clock
        self._store = store
        self._sync = StoreSync(store, self.registry, clock, shared=shared)
        self._recorder = EventRecorder(self.registry.get_latest)
        self._changes: set[asyncio.Task[int | None]] = set()
        self._shared = shared
        self._has_loaded_history = False
        self._invalid_keys: list[str] = []

    @classmethod
    async def open(
        cls,
        store: Store,
        rng: Rng | None = None,
        clock: Callable[[], float] = time.time,
        *,
        shared: bool = False,
    ) -> Cluster:
        """Upgrade and load the store's contents, and create the initial objects that it lacks."""
        cluster = cls(store, rng, clock, shared=shared)
        cluster._invalid_keys = await upgrade_store(store, shared=shared)
        await cluster._sync.open()
        try:
            for write in bootstrap_objects():
                if cluster.view.get(write.key) is None:
                    try:
                        await cluster.commit([write])
                    except (errors.ConcurrentUpdateError, errors.StoreTimeoutError):
                        raise
                    except (
                        errors.StatusError
                    ) as error:  # a quota is exceeded, or the address is in use
                        _LOG.warning("%s was not created: %s", write.key, error.message)
            for key, problem in cluster.invalid_objects().items():
                cluster.record("apiserver", Event(key, "InvalidObject", problem, warning=True))
        except BaseException:
            await cluster.close()
            raise
        return cluster

    @property
    def view(self) -> View:
        """All objects as of the last confirmed revision. Never change them in place."""
        return self.registry.view

    def invalid_objects(self, prefix: str = "") -> dict[str, str]:
        """Return what is wrong with each stored object that awaits its repair, by key."""
        problems = {}
        for key in self._invalid_keys:
            if key.startswith(prefix):
                problems[key] = problem_of(self.registry.catalog, key, self.view.value(key))
        return {key: problem for key, problem in problems.items() if problem}

    def subscribe(self, tell: Callable[[Update], None]) -> Callable[[], None]:
        """Register a callback for every change of the view. Returns a function that
        unsubscribes.
        """
        return self._sync.subscribe(tell)

    async def close(self) -> None:
        """Wait for the writes in flight. Those of a shared store may complete after this
        returns.
        """
        await self._sync.close()

    async def read_barrier(self) -> None:
        """Wait until the view has every write acknowledged by any API server before this call.

        Raises StoreTimeoutError.
        """
        await self._sync.read_barrier()

    async def load_history(self) -> None:
        """Load the history from before this process started, as far as the store retains it."""
        if not self._has_loaded_history and self.registry.history.began:
            self._has_loaded_history = True
            await load_history(self._store, self.registry)

    # -- writing --------------------------------------------------

    async def commit(self, writes: Sequence[Write], by: str = "") -> int | None:
        """Commit the writes of the controller `by`, and return the revision of the last one.

        Returns None on a conflict, and the controller must then reconcile again. Raises StatusError
        if an object is rejected, after all other writes are committed.
        """
        while True:
            refused: dict[str, errors.StatusError] = {}
            pending = self.registry.apply_writes(writes, self.now(), by, refused)
            if pending is None:
                self._sync.flush()
                return None
            written = {pending_write.key for pending_write in pending}
            if not self._shared:  # commit the events together with the writes they describe
                self._record_write_events(writes, written, refused, by)
            conflicts = set()
            for pending_write in pending:
                try:
                    await self.wait_committed(pending_write)
                except errors.ConcurrentUpdateError:
                    conflicts.add(pending_write.key)
            if self._shared:
                self._record_write_events(writes, written - conflicts, refused, by)
            for error in refused.values():
                raise error
            if not conflicts:
                return max(
                    (pending_write.revision for pending_write in pending),
                    default=self.view.revision,
                )
            writes = [write for write in writes if write.key in conflicts]
            if any(write.based_on is not None for write in writes):
                return None

    def _record_write_events(
        self,
        writes: Sequence[Write],
        written: Collection[str],
        refused: Mapping[str, errors.StatusError],
        by: str,
    ) -> None:
        for write in writes:
            if write.event is not None and write.key in written:
                self.record(by, write.event)
            if write.key in refused:
                self._report_failed_create(write, refused[write.key])

    def change(self, write: Write) -> None:
        """Update fields of an object in the background. A deleted object is not recreated."""
        task = asyncio.create_task(self.commit([write]))
        self._changes.add(task)
        task.add_done_callback(self._on_change_done)

    def _on_change_done(self, task: asyncio.Task[int | None]) -> None:
        self._changes.discard(task)
        if not task.cancelled() and task.exception() is not None:
            _LOG.warning("a change was not written: %s", task.exception())

    def _report_failed_create(self, write: Write, error: errors.StatusError) -> None:
        """Report a rejected pod on its owner: as a FailedCreate event, and as a ReplicaSet's
        condition, which its Deployment shows too.
        """
        if not write.key.startswith("pods/"):
            return
        for owner in owners_of(write.value):
            kind = self.registry.catalog.of_kind(owner["apiVersion"], owner["kind"])
            if kind is None or not owner.get("controller"):
                continue
            _, namespace, name = write.key.split("/")
            owner_key = kind.key(namespace, owner["name"])
            message = f"Error creating: {error.message}"
            if owner["kind"] == "StatefulSet":
                message = f"Create Pod {name} in StatefulSet {owner['name']} failed error: "
                message += error.message
            event = Event(owner_key, "FailedCreate", message, warning=True)
            self.record(f"{kind.singular}-controller", event)
            stored_owner = self.registry.get_latest(owner_key)
            if stored_owner is not None and owner["kind"] in (
                "ReplicaSet",
                "ReplicationController",
            ):
                conditions = creation_failed(stored_owner, error.message, self.now())
                self.change(Write(owner_key, {"status": {"conditions": conditions}}))

    def record(self, source: str, event: Event, host: str = "") -> None:
        """Record an Event about an object, from the component `source`."""
        write = self._recorder.write(source, event, self.now(), host)
        if write is not None:
            with contextlib.suppress(errors.StatusError):  # its namespace may be gone
                self.registry.apply_writes([write], self.now())
                self._sync.flush()

    async def create(
        self, resource: str, value: dict[str, Any], namespace: str = ""
    ) -> dict[str, Any]:
        """Create an object with its uid, timestamps and defaults, resolving `generateName`."""
        kind = self._resource(resource)
        object_metadata = dict(value.get("metadata") or {})
        if not object_metadata.get("name") and object_metadata.get("generateName"):
            object_metadata["name"] = object_metadata["generateName"][:58] + suffix(
                self.registry.rng
            )
        if kind.namespaced:
            object_metadata["namespace"] = (
                namespace or object_metadata.get("namespace") or "default"
            )
        key = kind.key(object_metadata.get("namespace", ""), object_metadata["name"])
        pending = self.registry.apply_writes(
            [Write(key, {**value, "metadata": object_metadata}, 0)], self.now()
        )
        if pending is None:
            raise errors.already_exists(resource, object_metadata["name"])
        return await self.wait_committed(pending[0])

    async def delete(
        self,
        key: str,
        grace_s: int | None = None,
        propagation: str = "",
        origin: ChangeOrigin = UNKNOWN,
    ) -> dict[str, Any]:
        """Delete an object as DELETE does: at once, or after its grace period and finalizers."""
        resource = self.registry.catalog.of_key(key)
        current = self.registry.get_latest(key)
        if current is None:
            raise errors.not_found(resource.name, key.rpartition("/")[2])
        value = metadata.prepare_for_delete(resource, current, self.now(), grace_s, propagation)
        if value is not None:
            value = metadata.prepare_for_update(resource, current, value)
            if value == current:
                return current
        pending = self.registry.put(key, value, origin)
        await self.wait_committed(pending)
        return pending.value if pending.value is not None else current

    async def wait_committed(self, pending: PendingWrite) -> dict[str, Any]:
        """Wait until a write is committed. Return the new object, or the last state if deleted."""
        return await self._sync.wait_committed(pending)

    async def result_of(self, done: RequestResult) -> dict[str, Any]:
        """Wait for the write of a request, if it has one, and return the object to respond with."""
        if done.pending is None:
            return done.value
        stored = await self.wait_committed(done.pending)
        return done.value if done.pending.value is None else stored

    def _resource(self, name: str) -> Resource:
        resource = self.registry.catalog.get(name)
        if resource is None:
            raise errors.StatusError("NotFound", "the server could not find the requested resource")
        return resource
