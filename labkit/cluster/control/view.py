"""The informer cache: a cluster's objects at one revision, in memory, by kind, key and index.

A key is `kind/name` or `kind/namespace/name`. Values are never mutated, so callers may keep them.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, TypeAlias

_END = "\U0010ffff"
"""The highest code point: it sorts after every key with the same prefix."""
IndexOf: TypeAlias = Callable[[Any], Iterable[str]]
"""An index function: it returns the names under which a value is indexed, such as a task's node."""


class Object(NamedTuple):
    """A value with its key and the revisions of its last change and of its creation."""

    key: str
    value: Any
    revision: int
    created: int


class Update(NamedTuple):
    """A change to one key: `now` is None for a deletion, `before` is None for a creation."""

    key: str
    now: Object | None
    before: Object | None


def kind_of(key: str) -> str:
    """Return the kind of a key: the text before its first slash."""
    return key.partition("/")[0]


class View:
    """An informer cache of the cluster. The code that updates it also notifies the work queues."""

    def __init__(self) -> None:
        self.revision = 0
        self.silence: Mapping[str, float] = {}
        """Seconds since each node's last heartbeat; a missing node counts as 0."""
        self.load: Mapping[str, Any] = {}
        """The latest resource usage of each workload."""
        self.index_errors: dict[str, Exception] = {}
        """The objects that are missing from an index because its function raised, by key."""
        self._objects: dict[str, dict[str, Object]] = {}
        self._sorted: dict[str, list[str]] = {}
        self._indexes: dict[tuple[str, str], IndexOf] = {}
        self._index_entries: dict[tuple[str, str, str], dict[str, None]] = {}

    # -- reading --------------------------------------------------

    def get(self, key: str) -> Object | None:
        """Return the object with this key, or None."""
        return self._objects.get(kind_of(key), {}).get(key)

    def value(self, key: str) -> Any:
        """Return the value of the object with this key, or None."""
        obj = self.get(key)
        return obj.value if obj is not None else None

    def every(self, kind: str, prefix: str = "", after: str = "") -> Iterator[Object]:
        """Yield the objects of a kind in key order, limited to keys with `prefix` that follow
        `after`.
        """
        objects = self._objects.get(kind)
        if not objects:
            return
        keys = self._sorted[kind]
        begin = bisect_left(keys, prefix) if prefix else 0
        if after:
            begin = max(begin, bisect_right(keys, after))
        for position in range(begin, len(keys)):
            key = keys[position]
            if not key.startswith(prefix):
                return
            yield objects[key]

    def kinds(self) -> list[str]:
        """Return the kinds that have at least one object."""
        return [kind for kind, objects in self._objects.items() if objects]

    def count(self, kind: str) -> int:
        """Return the number of objects of a kind."""
        return len(self._objects.get(kind, ()))

    def behind(self, kind: str, prefix: str, key: str) -> int:
        """Return the number of objects with `prefix` whose keys sort after `key`."""
        keys = self._sorted.get(kind) or []
        end = bisect_left(keys, prefix + _END) if prefix else len(keys)
        return max(0, end - bisect_right(keys, key))

    def by(self, kind: str, index: str, name: str) -> list[Object]:
        """Return the objects indexed under `name`, in key order."""
        if (kind, index) not in self._indexes:
            raise KeyError(f"there is no index {index!r} of {kind!r}")
        objects = self._objects.get(kind, {})
        return [objects[key] for key in sorted(self._index_entries.get((kind, index, name), ()))]

    # -- updating --------------------------------------------------

    def index(self, kind: str, index: str, of: IndexOf) -> None:
        """Add an index for a kind. Does nothing if an index with this name exists."""
        if (kind, index) in self._indexes:
            return
        self._indexes[kind, index] = of
        for obj in self._objects.get(kind, {}).values():
            self._reindex(kind, index, of, None, obj)

    def put(self, key: str, value: Any, revision: int, created: int = 0) -> Update:
        """Store an object and return the update. `created` 0 keeps the old value, or uses
        `revision`.
        """
        kind = kind_of(key)
        objects = self._objects.setdefault(kind, {})
        before = objects.get(key)
        if before is None:
            insort(self._sorted.setdefault(kind, []), key)
        now = Object(key, value, revision, created or (before.created if before else revision))
        objects[key] = now
        return self._apply_update(kind, Update(key, now, before), revision)

    def delete(self, key: str, revision: int) -> Update:
        """Remove an object and return the update."""
        kind = kind_of(key)
        before = self._objects.get(kind, {}).pop(key, None)
        if before is not None:
            keys = self._sorted[kind]
            del keys[bisect_left(keys, key)]
        return self._apply_update(kind, Update(key, None, before), revision)

    def _apply_update(self, kind: str, update: Update, revision: int) -> Update:
        self.revision = max(self.revision, revision)
        self.index_errors.pop(update.key, None)
        for (of_kind, index), of in self._indexes.items():
            if of_kind == kind:
                self._reindex(kind, index, of, update.before, update.now)
        return update

    def _reindex(
        self, kind: str, index: str, index_func: IndexOf, before: Object | None, now: Object | None
    ) -> None:
        try:
            old = set(index_func(before.value)) if before is not None else set()
        except Exception:  # noqa: BLE001  it raised before too, so nothing was filed
            old = set()
        new: set[str] = set()
        if now is not None:
            try:
                new = set(index_func(now.value))
            except Exception as error:  # noqa: BLE001  one object must not make a store unreadable
                self.index_errors[now.key] = error
        for name in old - new:
            assert before is not None
            keys = self._index_entries[kind, index, name]
            del keys[before.key]
            if not keys:
                del self._index_entries[kind, index, name]
        for name in new - old:
            assert now is not None
            self._index_entries.setdefault((kind, index, name), {})[now.key] = None
