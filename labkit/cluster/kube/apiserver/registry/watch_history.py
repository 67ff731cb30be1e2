"""The recent changes of each resource, for watches and paginated lists, like the watch cache.

Each change is stored once, and encoded once for all watchers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any, NamedTuple

from labkit.cluster.control import Object, Update
from labkit.cluster.control.view import kind_of

KEPT_MAX = 20_000
_KEPT_MIN = 1_000
_KEPT_PER_OBJECT = 20
"""Enough for a rollout of all objects, while a small cluster keeps little."""


class ChangeOrigin(NamedTuple):
    """The author of a change, and the wall-clock times of its request, decision and storage."""

    by: str = ""
    """The field manager of a request, the name of a controller, or `kubelet NODE`."""
    is_request: bool = False
    asked_at: float = 0.0
    decided_at: float = 0.0
    stored_at: float = 0.0


UNKNOWN = ChangeOrigin()
"""The origin of a change that was read from the store rather than written here."""


class HistoryEntry:
    """One change with its revision and its cached encodings."""

    __slots__ = ("origin", "revision", "texts", "update")

    def __init__(self, revision: int, update: Update, origin: ChangeOrigin = UNKNOWN) -> None:
        self.revision = revision
        self.update = update
        self.origin = origin
        self.texts: dict[Any, bytes] = {}


class _ResourceLog:
    """The changes of one resource, numbered without gaps."""

    __slots__ = ("entries", "first", "forgotten", "room")

    def __init__(self, forgotten: int) -> None:
        self.entries: deque[HistoryEntry] = deque()
        self.first = 0
        self.room = _KEPT_MIN
        self.forgotten = forgotten
        """The revision up to which changes have been dropped."""


class WatchHistory:
    """The most recent changes of every resource."""

    def __init__(self, kept_max: int = KEPT_MAX) -> None:
        self._kept_max = kept_max
        self._logs: dict[str, _ResourceLog] = {}
        self._start_revision = 0

    def reset(self, revision: int) -> None:
        """Clear the history, and start it at the revision that the cache holds."""
        self._start_revision = revision
        self._logs.clear()

    def backfill(self, earlier: Sequence[HistoryEntry], after: int) -> None:
        """Prepend the changes from revision `after` up to the start of the history,
        oldest first.
        """
        old_start, self._start_revision = self._start_revision, after
        for log in self._logs.values():
            if log.forgotten == old_start:  # nothing is missing between
                log.forgotten = after
        for entry in reversed(earlier):
            log = self._log_of(kind_of(entry.update.key))
            if log.forgotten != after:
                continue
            if len(log.entries) >= self._kept_max:
                log.forgotten = entry.revision
                continue
            log.entries.appendleft(entry)
            log.first -= 1

    @property
    def began(self) -> int:
        """The revision at which the history of all resources starts."""
        return self._start_revision

    def add(
        self, revision: int, update: Update, origin: ChangeOrigin = UNKNOWN, objects: int = KEPT_MAX
    ) -> None:
        """Append a change that has just been applied to a cache with so many of its `objects`."""
        log = self._log_of(kind_of(update.key))
        log.entries.append(HistoryEntry(revision, update, origin))
        log.room = max(log.room, _KEPT_PER_OBJECT * objects)
        if len(log.entries) > min(log.room, self._kept_max):
            log.forgotten = log.entries.popleft().revision
            log.first += 1

    def _log_of(self, resource: str) -> _ResourceLog:
        return self._logs.setdefault(resource, _ResourceLog(self._start_revision))

    def position(self, resource: str, revision: int) -> int | None:
        """Return the position of the first change after a revision, or None if it was dropped."""
        log = self._log_of(resource)
        if revision < log.forgotten:
            return None
        newer = 0
        for entry in reversed(log.entries):
            if entry.revision <= revision:
                break
            newer += 1
        return log.first + len(log.entries) - newer

    def first(self, resource: str) -> int:
        """Return the position of the oldest retained change."""
        return self._log_of(resource).first

    def after(self, resource: str, position: int, most: int = 500) -> list[HistoryEntry] | None:
        """Return the changes from a position on, or None if they have been dropped."""
        log = self._log_of(resource)
        if position < log.first:
            return None
        start = position - log.first
        size = len(log.entries)
        if start >= size:
            return []
        if size - start <= most:  # read from the end: a deque is slow in the middle
            entries = list(islice(reversed(log.entries), size - start))
            entries.reverse()
            return entries
        return list(islice(log.entries, start, start + most))

    def as_of(self, resource: str, revision: int, now: Iterator[Object]) -> list[Object] | None:
        """Return the objects as they were at a revision, or None if that revision was dropped."""
        position = self.position(resource, revision)
        if position is None:
            return None
        changes = self.after(resource, position, self._kept_max) or []
        if not changes:
            return list(now)
        old: dict[str, Object | None] = {}
        for entry in changes:
            old.setdefault(entry.update.key, entry.update.before)
        objects = {obj.key: obj for obj in now if obj.key not in old}
        objects |= {key: obj for key, obj in old.items() if obj is not None}
        return [objects[key] for key in sorted(objects)]
