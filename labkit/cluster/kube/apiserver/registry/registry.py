"""The single writer of a cluster's objects: it decides at once, and the store confirms later.

Every change passes through here: API requests, controllers, the scheduler and kubelets. The
registry therefore has the latest state, including writes in flight, and need not read the store
first.

`put` queues a write, on which later writes can build. The daemon calls `next_batch`, writes that
batch to the store, and reports each result with `on_committed`, which updates the cache.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import orjson

from labkit.base.environment.interfaces import Rng
from labkit.base.kubeapi import errors
from labkit.base.kubeapi.metadata import owners_of
from labkit.cluster.control import Object, Update, View, Write, merged
from labkit.cluster.control.view import kind_of
from labkit.cluster.kube.apiserver.admission import AdmissionContext, admit
from labkit.cluster.kube.apiserver.crd import resource_fields_of_crd
from labkit.cluster.kube.apiserver.registry import metadata
from labkit.cluster.kube.apiserver.registry.allocators import allocation_ops
from labkit.cluster.kube.apiserver.registry.compression import compress, decompress
from labkit.cluster.kube.apiserver.registry.history_recovery import manager_of
from labkit.cluster.kube.apiserver.registry.interner import Interner
from labkit.cluster.kube.apiserver.registry.watch_history import UNKNOWN, ChangeOrigin, WatchHistory
from labkit.cluster.kube.apiserver.resources import BUILT_IN_NAMES, Catalog, Resource
from labkit.cluster.kube.apiserver.schema.objects import with_defaults
from labkit.cluster.kube.apiserver.validation import validate
from labkit.cluster.store.interface import Batch, Change, Op, Page, Stored

STORE_PREFIX = "kube/"
"""The prefix of the objects' keys in the store. Keys in the cache omit it."""

_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io/"
_BATCH_MAX = 500
_SPECS_MAX = 64
_BATCH_BYTES_MAX = 3_000_000


class PendingWrite:
    """A write that has been accepted but not yet confirmed by the store."""

    __slots__ = (
        "based_on",
        "before",
        "error",
        "finished",
        "key",
        "origin",
        "revision",
        "text",
        "then",
        "value",
    )

    def __init__(
        self,
        key: str,
        value: dict[str, Any] | None,
        before: Any,
        origin: ChangeOrigin = UNKNOWN,
        based_on: int | PendingWrite = 0,
    ) -> None:
        self.key = key
        self.based_on = based_on
        """The revision that the write expects, or the pending write that it follows."""
        self.origin = origin
        self.value = value
        self.before = before
        self.text = b"" if value is None else _encode(value)
        self.revision = 0
        self.error: Exception | None = None
        self.finished = False
        self.then: Callable[[], None] | None = None

    def done(self) -> None:
        """Mark the write as finished and run its callback."""
        self.finished = True
        if self.then is not None:
            self.then()


class Registry:
    """A cluster's objects, held in memory as plain JSON that must not be modified in place."""

    def __init__(self, rng: Rng, catalog: Catalog | None = None) -> None:
        self.view = View()
        self.history = WatchHistory()
        self.catalog = catalog or Catalog()
        self.rng = rng
        self.known = AdmissionContext(self.get_latest, self.every, rng)
        self._sharer = Interner()
        self._specs: dict[int, tuple[Any, Any]] = {}
        """Pod specs by identity, each as received and with its defaults."""
        self._in_flight: defaultdict[str, dict[str, PendingWrite]] = defaultdict(dict)
        """The latest unconfirmed write of each object. There may be thousands, so it is by
        resource.
        """
        self._queue: deque[PendingWrite] = deque()

    # -- reading --------------------------------------------------

    def get_latest(self, key: str) -> dict[str, Any] | None:
        """Return an object's latest state, including unconfirmed writes, or None."""
        pending = self._in_flight[kind_of(key)].get(key)
        value = pending.value if pending is not None else self.view.value(key)
        assert value is None or isinstance(value, dict)
        return value

    def every(self, resource: str) -> Iterator[dict[str, Any]]:
        """Yield the latest state of all objects of a resource."""
        in_flight = dict(self._in_flight[resource])
        for obj in self.view.every(resource):
            if obj.key not in in_flight:
                yield obj.value
        yield from (pending.value for pending in in_flight.values() if pending.value is not None)

    def version(self, key: str) -> int | None:
        """Return an object's revision: None while a write is in flight, 0 if it does not exist."""
        if key in self._in_flight[kind_of(key)]:
            return None
        cached = self.view.get(key)
        return cached.revision if cached is not None else 0

    # -- deciding --------------------------------------------------

    def put(
        self, key: str, value: Mapping[str, Any] | None, origin: ChangeOrigin = UNKNOWN
    ) -> PendingWrite:
        """Queue a write of an object as it is, or its removal if `value` is None."""
        shared = None if value is None else self._sharer.share(value)
        in_flight = self._in_flight[kind_of(key)]
        earlier, cached = in_flight.get(key), self.view.get(key)
        if earlier is not None:
            pending = PendingWrite(key, shared, earlier.value, origin, earlier)
        elif cached is not None:
            pending = PendingWrite(key, shared, cached.value, origin, cached.revision)
        else:
            pending = PendingWrite(key, shared, None, origin)
        in_flight[key] = pending
        self._queue.append(pending)
        return pending

    def apply_writes(
        self,
        writes: Iterable[Write],
        now: float,
        by: str = "",
        refused: dict[str, errors.StatusError] | None = None,
    ) -> list[PendingWrite] | None:
        """Queue a controller's writes. Return None if one of them conflicts.

        Writes before the conflicting one still take effect, because each object has its own
        revision. If `refused` is given, a rejected creation is recorded there by key, further
        creations of that resource are skipped, and the other writes proceed. Otherwise StatusError
        is raised.
        """
        queued = []
        origin = ChangeOrigin(by, False, now, now)
        for write in writes:
            current = self.get_latest(write.key)
            if write.based_on is not None and write.based_on != self.version(write.key):
                return None
            if current is None and (write.based_on is None or write.value is None):
                continue  # it is already deleted, and must not be recreated
            if current is None and refused and kind_of(write.key) in map(kind_of, refused):
                continue
            try:
                value = self._value_after(write, current, now)
            except errors.StatusError as error:
                if refused is None or current is not None:
                    raise
                refused[write.key] = error
                continue
            if value is None or value != current:
                queued.append(self.put(write.key, value, origin))
        return queued

    def _value_after(
        self, write: Write, current: dict[str, Any] | None, now: float
    ) -> dict[str, Any] | None:
        is_deletion = write.value is None or "deletionTimestamp" in write.value.get("metadata", ())
        may_be_protected = write.key.startswith(("namespaces/", "priorityclasses.scheduling."))
        if current is not None and is_deletion and may_be_protected:
            # The garbage collector follows ownerReferences, which any client can set.
            metadata.check_deletable(self.catalog.of_key(write.key), current)
        if write.value is None:
            return None
        resource = self.catalog.of_key(write.key)
        if current is None:
            self.check_namespace(resource.name, write.key)
            value = metadata.prepare_for_create(resource, write.value, now, self.rng)
            parts = write.key.split("/")
            value["metadata"]["name"] = parts[-1]
            if resource.namespaced:
                value["metadata"]["namespace"] = parts[1]
            self._validate_stateful_pod(resource, value)
            return admit(self.known, resource, self._with_defaults(resource, value))
        value = merged(current, write.value) if write.based_on is None else write.value
        value = metadata.prepare_for_update(resource, current, value)
        return None if metadata.is_ready_for_removal(resource, value) else value

    def _with_defaults(self, resource: Resource, value: dict[str, Any]) -> dict[str, Any]:
        """Return the object with its defaults. Events need none.

        The result is cached for pods that share a spec, because defaulting it costs more than the
        rest of the write.
        """
        if resource.name == "events":
            return value
        spec = value.get("spec")
        if resource.name != "pods" or spec is None:
            return with_defaults(resource, value)
        cached = self._specs.get(id(spec))
        if cached is None:
            if len(self._specs) >= _SPECS_MAX:
                self._specs.clear()
            cached = self._specs[id(spec)] = spec, with_defaults(resource, value)["spec"]
        return {**value, "spec": cached[1]}

    def _validate_stateful_pod(self, resource: Resource, value: dict[str, Any]) -> None:
        """Validate a StatefulSet's pod. Other templates are validated when they are submitted."""
        owners = owners_of(value)
        if resource.name == "pods" and any(ref["kind"] == "StatefulSet" for ref in owners):
            causes = validate(resource, value)
            if causes:
                raise errors.invalid("Pod", "", value["metadata"]["name"], causes)

    def check_namespace(self, resource: str, key: str) -> None:
        """Reject a new object whose namespace does not exist or is terminating."""
        if key.count("/") < 2:
            return
        _, namespace, name = key.split("/", 2)
        namespace_object = self.get_latest(f"namespaces/{namespace}")
        if namespace_object is None:
            raise errors.not_found("namespaces", namespace)
        if "deletionTimestamp" in namespace_object["metadata"] and resource != "events":
            reason = f"namespace {namespace} because it is being terminated"
            cause = errors.Cause(
                "NamespaceTerminating",
                f"namespace {namespace} is being terminated",
                "metadata.namespace",
            )
            raise errors.forbidden(
                resource, name, f"unable to create new content in {reason}", (cause,)
            )

    # -- writing --------------------------------------------------

    def next_batch(self) -> list[PendingWrite]:
        """Dequeue the next writes to send to the store together, at most one per object."""
        batch: list[PendingWrite] = []
        keys: set[str] = set()
        size = 0
        while self._queue and len(batch) < _BATCH_MAX and size < _BATCH_BYTES_MAX:
            if self._queue[0].key in keys:
                break
            pending = self._queue.popleft()
            keys.add(pending.key)
            size += len(pending.text)
            batch.append(pending)
        return batch

    def batch(self, pending: PendingWrite, *, shared: bool = False) -> Batch:
        """Return a write as a store batch that is conditional on the revision it was based on.

        With `shared`, the batch also claims the object's addresses against other registries.
        """
        base = pending.based_on
        if isinstance(base, PendingWrite):
            base = pending.based_on = base.revision if base.value is not None else 0
        text = None if pending.value is None else pending.text
        if not shared:
            compressed = compress(text) if text is not None else None
            return Batch((Op(STORE_PREFIX + pending.key, compressed, base),))
        op = Op(STORE_PREFIX + pending.key, text, base)
        return Batch((op, *allocation_ops(pending.key, pending.before, pending.value)))

    def on_committed(self, pending: PendingWrite, revision: int, now: float = 0.0) -> Update:
        """Apply a committed write to the cache. Calls must be in revision order."""
        self.confirmed(pending, revision)
        origin = pending.origin._replace(stored_at=now)
        return self._update_cache(pending.key, pending.value, revision, origin=origin)

    def confirmed(self, pending: PendingWrite, revision: int) -> None:
        """Mark a write as confirmed at a revision, without updating the cache."""
        pending.revision = revision
        if pending.value is not None:
            pending.value = _stamped(pending.value, revision)
        in_flight = self._in_flight[kind_of(pending.key)]
        if in_flight.get(pending.key) is pending:
            del in_flight[pending.key]

    def on_store_change(
        self, change: Change, now: float, flying: Mapping[str, PendingWrite]
    ) -> Update:
        """Apply a change from the store's watch, which any registry may have written.

        `flying` holds this registry's writes that have no response yet.
        """
        key = change.key.removeprefix(STORE_PREFIX)
        text = change.now.value if change.now is not None else b""
        pending = flying.get(key)
        if pending is not None and not pending.revision and pending.text == text:
            return self.on_committed(pending, change.revision, now)
        origin = ChangeOrigin("", False, now, now, now)
        if change.now is None:
            return self._update_cache(key, None, change.revision, origin=origin)
        obj, cached = self.read(change.now), self.view.get(key)
        origin = origin._replace(by=manager_of(obj.value, cached.value if cached else None))
        return self._update_cache(key, obj.value, obj.revision, obj.created, origin)

    def on_conflict(self, pending: PendingWrite) -> list[PendingWrite]:
        """Fail a write that lost to another registry, and the queued writes that build on it."""
        failed = [pending, *(write for write in self._queue if write.key == pending.key)]
        self._queue = deque(write for write in self._queue if write.key != pending.key)
        self._in_flight[kind_of(pending.key)].pop(pending.key, None)
        for write in failed:
            write.error = errors.ConcurrentUpdateError(
                self.catalog.of_key(write.key).name, write.key
            )
        return failed

    def failed(self, flight: Sequence[PendingWrite], error: Exception) -> list[PendingWrite]:
        """Fail a batch whose outcome is unknown, and all queued writes."""
        failed_writes = [*flight, *self._queue]
        self._queue.clear()
        self._in_flight.clear()
        for pending in failed_writes:
            pending.error = error
        return failed_writes

    # -- loading from the store ------------------------------------------------------------------

    def load(self, page: Page) -> list[Update]:
        """Replace the cache with the store's state, at startup or after an unconfirmed write."""
        stored_by_key = {stored.key.removeprefix(STORE_PREFIX): stored for stored in page.items}
        gone = [
            obj.key
            for kind in self.view.kinds()
            for obj in self.view.every(kind)
            if obj.key not in stored_by_key
        ]
        is_initial = self.view.revision == 0
        changed = [
            (stored.revision, key, stored)
            for key, stored in stored_by_key.items()
            if (cached := self.view.get(key)) is None or cached.revision != stored.revision
        ]
        updates = [
            self._load_stored(stored)
            for _, _, stored in sorted(changed, key=lambda entry: entry[:2])
        ]
        updates += [self._update_cache(key, None, page.revision) for key in gone]
        self.view.revision = max(self.view.revision, page.revision)
        if is_initial:
            self.history.reset(self.view.revision)
        return updates

    def read(self, stored: Stored) -> Object:
        """Decode a stored value to an object."""
        value = self._sharer.share(orjson.loads(decompress(stored.value)))
        key = stored.key.removeprefix(STORE_PREFIX)
        return Object(key, _stamped(value, stored.revision), stored.revision, stored.created)

    def _load_stored(self, stored: Stored) -> Update:
        obj = self.read(stored)
        return self._update_cache(obj.key, obj.value, obj.revision, obj.created)

    def _update_cache(
        self,
        key: str,
        value: dict[str, Any] | None,
        revision: int,
        created: int = 0,
        origin: ChangeOrigin = UNKNOWN,
    ) -> Update:
        if value is None:
            update = self.view.delete(key, revision)
        else:
            update = self.view.put(key, value, revision, created)
        self.history.add(revision, update, origin, self.view.count(kind_of(update.key)))
        if key.startswith(_DEFINITIONS):
            self._update_catalog(key.removeprefix(_DEFINITIONS), value)
        return update

    def _update_catalog(self, name: str, definition: Mapping[str, Any] | None) -> None:
        """Update the catalog after a CustomResourceDefinition has changed."""
        # An invalid definition may have the name of a built-in resource, and must not replace it.
        for resource in self.catalog:
            is_defined_here = resource.custom is not None and resource.custom.name == name
            if is_defined_here and resource.name not in BUILT_IN_NAMES:
                self.catalog.drop(resource.name)
        fields = resource_fields_of_crd(definition) if definition is not None else None
        if fields is not None and (resource := Resource(**fields)).name not in BUILT_IN_NAMES:
            self.catalog.add(resource)


def _encode(value: Mapping[str, Any]) -> bytes:
    object_metadata = value["metadata"]
    if "resourceVersion" in object_metadata:
        object_metadata = {
            name: field_value
            for name, field_value in object_metadata.items()
            if name != "resourceVersion"
        }
        value = {**value, "metadata": object_metadata}
    text = orjson.dumps(value)
    if len(text) > 1_500_000:
        raise errors.StatusError(
            "RequestEntityTooLarge", f"Request entity too large: limit is {3 * 1024 * 1024}"
        )
    return bytes(memoryview(text))  # orjson's buffer is larger than its text


def _stamped(value: dict[str, Any], revision: int) -> dict[str, Any]:
    return {**value, "metadata": {**value["metadata"], "resourceVersion": str(revision)}}
