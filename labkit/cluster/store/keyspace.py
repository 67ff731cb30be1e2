"""The versioned key-value state behind the Store protocol, with its recent history.

Every batch that changes something creates a revision. Recent changes are retained for historical
reads and watches, and are compacted incrementally as new ones arrive.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections import deque
from collections.abc import Iterable, Iterator, Sequence

from labkit.base.errors import InvalidParameter
from labkit.cluster.store.errors import Compacted, FutureRevision
from labkit.cluster.store.interface import (
    BATCH_BYTES_MAX,
    VALUE_BYTES_MAX,
    Batch,
    Change,
    Op,
    Page,
    Stored,
    Written,
)

HISTORY_BYTES = 8_000_000
HISTORY_LEAST = 1_000
"""The minimum number of changes retained, regardless of their size."""
_CHANGE_BYTES = 300
"""The estimated size of a change, excluding its value."""
_COMPACT_PER_CHANGE = 4
"""Changes compacted per new change; above one, so that the history shrinks gradually."""
_END = "\U0010ffff"
"""The highest code point: it sorts after every key with the same prefix."""


def check(batch: Batch) -> None:
    """Validate the keys and sizes of a batch before it is proposed. Raises InvalidParameter."""
    size = 0
    for op in batch.wishes:
        if not op.key or op.key.endswith("/"):
            raise InvalidParameter(f"cannot write {op.key!r}: a key must not be empty or end in /")
        if op.value is None:
            continue
        length = len(op.value)
        if length > VALUE_BYTES_MAX:
            raise InvalidParameter(
                f"cannot store {op.key}: it has {length:,} bytes, and at most "
                f"{VALUE_BYTES_MAX:,} fit",
                hint="keep large data in a volume or an image",
            )
        size += length
    if size > BATCH_BYTES_MAX:
        raise InvalidParameter(
            f"cannot store {len(batch.wishes)} objects at once: they have {size:,} bytes, and at "
            f"most {BATCH_BYTES_MAX:,} fit in a batch",
            hint="write them in several batches",
        )
    if len(batch.wishes) > 1 and len({op.key for op in batch.wishes}) < len(batch.wishes):
        raise InvalidParameter("a batch may write each key once")


def span_contains(span: str, key: str) -> bool:
    """Return whether a key is in a span: an exact key, a prefix that ends in "/", or "" for all."""
    return key == span or (key.startswith(span) and (not span or span[-1] == "/"))


class _Kind:
    """The keys that share their first path segment."""

    __slots__ = ("items", "names")

    def __init__(self) -> None:
        self.items: dict[str, Stored] = {}
        self.names: list[str] = []
        """The keys in sorted order."""


class Keyspace:
    """The keys and values of a store at its current revision, with recent history."""

    def __init__(
        self, *, history_bytes: int = HISTORY_BYTES, history_least: int = HISTORY_LEAST
    ) -> None:
        self.revision = 0
        self.forgotten = 0
        """The compaction revision: changes up to it are no longer available."""
        self._kinds: dict[str, _Kind] = {}
        self._history: deque[Change] = deque()
        self._history_size = 0
        self._history_bytes = history_bytes
        self._history_least = history_least

    def __len__(self) -> int:
        return sum(len(kind.names) for kind in self._kinds.values())

    # -- writing --------------------------------------------------

    def write(self, batch: Batch) -> tuple[Written, Sequence[Change]]:
        """Apply a batch atomically; return the result and the changes."""
        for op in batch.wishes:
            if op.based_on is None:
                continue
            current = self.get(op.key)
            if op.based_on != (current.revision if current is not None else 0):
                return Written(self.revision, op.key), ()
        changes = []
        revision = self.revision + 1
        for op in batch.wishes:
            change = self._apply_op(op, revision)
            if change is not None:
                changes.append(change)
        if changes:
            self.revision = revision
            self._append_history(changes)
        return Written(self.revision), changes

    def _apply_op(self, op: Op, revision: int) -> Change | None:
        key = op.key
        name = key.partition("/")[0]
        kind = self._kinds.get(name)
        if op.value is None:
            before = kind.items.pop(key, None) if kind is not None else None
            if kind is None or before is None:
                return None
            del kind.names[bisect_left(kind.names, key)]
            if not kind.names:
                del self._kinds[name]
            return Change(revision, key, None, before)
        if kind is None:
            kind = self._kinds[name] = _Kind()
        before = kind.items.get(key)
        if before is None:
            insort(kind.names, key)
            now = Stored(key, op.value, revision, revision)
        else:
            now = Stored(before.key, op.value, revision, before.created)
        kind.items[now.key] = now
        return Change(revision, now.key, now, before)

    # -- reading --------------------------------------------------

    def get(self, key: str) -> Stored | None:
        """Return the current version of a key, or None."""
        kind = self._kinds.get(key.partition("/")[0])
        return kind.items.get(key) if kind is not None else None

    def read(self, span: str, at: int = 0, after: str = "", limit: int = 0) -> Page:
        """Return a page of a span, like `Store.read`. Raises Compacted and FutureRevision."""
        past = self._past(span, at) if at and at != self.revision else {}
        if span and span[-1] != "/":
            item = past[span] if span in past else self.get(span)
            in_range = span > after
            return Page((item,) if item and in_range else (), at or self.revision)
        names = self._names(span, after)
        if past:
            gone = {key for key, stored in past.items() if stored is None}
            current_keys = set(names)
            restored = (key for key, stored in past.items() if stored and key > after)
            names = sorted({*restored, *(current_keys - gone)})
        page_keys = names[:limit] if limit else names
        items = tuple(item for key in page_keys if (item := past.get(key) or self.get(key)))
        return Page(items, at or self.revision, len(names) - len(page_keys))

    def _names(self, span: str, after: str) -> list[str]:
        if not span:
            return sorted(key for kind in self._kinds.values() for key in kind.names if key > after)
        kind = self._kinds.get(span.partition("/")[0])
        if kind is None:
            return []
        begin = max(bisect_left(kind.names, span), bisect_right(kind.names, after))
        return kind.names[begin : bisect_left(kind.names, span + _END)]

    def _past(self, span: str, at: int) -> dict[str, Stored | None]:
        """Return the values at revision `at` of the keys that have changed since."""
        past: dict[str, Stored | None] = {}
        for change in self._since(at):  # newest first, so the oldest change wins
            if span_contains(span, change.key):
                past[change.key] = change.before
        return past

    def changes(self, span: str, after: int) -> list[Change]:
        """Return the changes in a span after a revision. Raises Compacted and FutureRevision."""
        matching = [change for change in self._since(after) if span_contains(span, change.key)]
        matching.reverse()
        return matching

    def _since(self, revision: int) -> Iterator[Change]:
        if revision > self.revision:
            raise FutureRevision(f"revision {revision} is to come; now is {self.revision}")
        if revision < self.forgotten:
            error = Compacted(
                f"revision {revision} is compacted; the oldest is {self.forgotten}",
                hint="list again, and watch from the revision of the list",
            )
            error.oldest = self.forgotten
            raise error
        for change in reversed(self._history):
            if change.revision <= revision:
                return
            yield change

    # -- compaction --------------------------------------------------

    def _append_history(self, changes: list[Change]) -> None:
        for change in changes:
            self._history.append(change)
            self._history_size += _weight(change)
        budget = _COMPACT_PER_CHANGE * len(changes)
        while budget and self._history_size > self._history_bytes:
            if len(self._history) <= self._history_least:
                break
            self._drop_oldest()
            budget -= 1

    def _drop_oldest(self) -> None:
        change = self._history.popleft()
        self._history_size -= _weight(change)
        self.forgotten = change.revision

    # -- snapshots --------------------------------------------------

    def everything(self) -> list[Stored]:
        """Return all current keys as a new list that later writes do not affect."""
        return [item for kind in self._kinds.values() for item in kind.items.values()]

    def load(self, items: Iterable[Stored], revision: int) -> None:
        """Replace the state with a snapshot, and clear the history."""
        self._kinds.clear()
        self._history.clear()
        self._history_size = 0
        for item in items:
            self._kinds.setdefault(item.key.partition("/")[0], _Kind()).items[item.key] = item
        for kind in self._kinds.values():
            kind.names = sorted(kind.items)
        self.revision = self.forgotten = revision


def _weight(change: Change) -> int:
    """Return the memory retained only for this change, mainly the value it replaced."""
    return _CHANGE_BYTES + (len(change.before.value) if change.before is not None else 0)
