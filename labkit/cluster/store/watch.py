"""Watch fan-out: each change is routed once per watched span, regardless of the number of watchers.

Each span has one buffer, in which its readers hold positions. A reader that falls too far behind
gets an error, so that memory use stays bounded.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

from labkit.base.errors import LabkitError, Unavailable
from labkit.cluster.store.interface import Change, Changes
from labkit.cluster.store.keyspace import Keyspace

LAG_MAX = 10_000
LAG_BYTES_MAX = 32_000_000
"""The maximum lag of a reader, in batches of changes and in bytes of new values."""


def _spans(key: str) -> Iterator[str]:
    """Yield every span that contains a key: "", "pods/", "pods/default/", "pods/default/web"."""
    yield ""
    at = key.find("/")
    while at >= 0:
        yield key[: at + 1]
        at = key.find("/", at + 1)
    yield key


class _BufferedChanges:
    """A batch of changes and the number of readers that have not read it."""

    __slots__ = ("changes", "size", "unread")

    def __init__(self, changes: Changes, unread: int) -> None:
        self.changes = changes
        self.size = sum(len(change.now.value) for change in changes.changes if change.now)
        self.unread = unread


class _WatchBuffer:
    """The buffered changes of one span; `first` is the sequence number of the oldest."""

    __slots__ = ("first", "news", "readers", "size", "told")

    def __init__(self, revision: int) -> None:
        self.news: deque[_BufferedChanges] = deque()
        self.first = 0
        self.size = 0
        self.told = revision
        self.readers: set[Reader] = set()

    @property
    def end(self) -> int:
        return self.first + len(self.news)

    def add(self, changes: Changes) -> None:
        batch = _BufferedChanges(changes, len(self.readers))
        self.news.append(batch)
        self.size += batch.size
        self.told = changes.revision
        while len(self.news) > LAG_MAX or (self.size > LAG_BYTES_MAX and len(self.news) > 1):
            self._drop()

    def read(self, place: int) -> Changes:
        """Return the changes at a position for one reader. Readers are near the ends, where a deque
        is fast.
        """
        batch = self.news[place - self.first]
        batch.unread -= 1
        self._drop_consumed()
        return batch.changes

    def leave(self, reader: Reader) -> None:
        """Remove a reader and release the batches that it has not read."""
        self.readers.discard(reader)
        for position in range(max(reader.place, self.first), self.end):
            self.news[position - self.first].unread -= 1
        self._drop_consumed()

    def _drop_consumed(self) -> None:
        while self.news and self.news[0].unread <= 0:
            self._drop()

    def _drop(self) -> None:
        self.size -= self.news.popleft().size
        self.first += 1


class Reader:
    """A watcher's position in a watch buffer. `revision` is the last revision delivered."""

    __slots__ = ("_ended", "_feed", "_past", "place", "revision", "span")

    def __init__(self, feed: Feed, span: str, past: Changes, place: int) -> None:
        self._feed = feed
        self._past: Changes | None = past
        self._ended: LabkitError | None = None
        self.span = span
        self.place = place
        self.revision = past.revision

    def next(self) -> Changes | None:
        """Return the next changes, or None if there are none yet. Raises the error that ended the
        watch.
        """
        if self._ended is not None:
            raise self._ended
        if self._past is not None:
            past, self._past = self._past, None
            return past
        buffer = self._feed.lines[self.span]
        if self.place < buffer.first:
            self.close()
            raise Unavailable(
                f"the watch of {self.span or 'everything'} was too slow and missed changes after "
                f"revision {self.revision}",
                hint="start a new watch from that revision",
            )
        if self.place == buffer.end:
            return None
        batch = buffer.read(self.place)
        self.place += 1
        self.revision = batch.revision
        return batch

    def end(self, error: LabkitError) -> None:
        """End the watch: the next call of `next` raises `error`."""
        self._ended = error

    def close(self) -> None:
        """Unsubscribe this reader."""
        self._feed.leave(self)


class Feed:
    """The watch buffers of one keyspace."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self.lines: dict[str, _WatchBuffer] = {}

    def __len__(self) -> int:
        return sum(len(buffer.readers) for buffer in self.lines.values())

    def listen(self, span: str, after: int) -> Reader:
        """Return a reader of the changes after a revision. Its first batch is the backlog, even if
        empty.

        Raises Compacted and FutureRevision.
        """
        revision = self._keyspace.revision
        past = Changes(tuple(self._keyspace.changes(span, after)), revision)
        buffer = self.lines.get(span)
        if buffer is None:
            buffer = self.lines[span] = _WatchBuffer(revision)
        reader = Reader(self, span, past, buffer.end)
        buffer.readers.add(reader)
        return reader

    def leave(self, reader: Reader) -> None:
        """Remove a reader, and its buffer if it was the last reader."""
        buffer = self.lines.get(reader.span)
        if buffer is None or reader not in buffer.readers:
            return
        buffer.leave(reader)
        if not buffer.readers:
            del self.lines[reader.span]

    def publish(self, changes: Iterable[Change], revision: int) -> list[Reader]:
        """Publish the changes up to a revision; return the readers to wake."""
        if not self.lines:
            return []
        by_span: dict[str, list[Change]] = {}
        for change in changes:
            for span in _spans(change.key):
                if span in self.lines:
                    by_span.setdefault(span, []).append(change)
        readers: list[Reader] = []
        for span, span_changes in by_span.items():
            buffer = self.lines[span]
            buffer.add(Changes(tuple(span_changes), revision))
            readers += buffer.readers
        return readers

    def bookmark(self) -> list[Reader]:
        """Send a bookmark to the readers of idle spans; return the readers to wake."""
        revision = self._keyspace.revision
        readers: list[Reader] = []
        for buffer in self.lines.values():
            if buffer.told < revision:
                buffer.add(Changes((), revision))
                readers += buffer.readers
        return readers

    def end(self, error: LabkitError) -> list[Reader]:
        """End every watch with `error`, for example when the member stops; return the readers to
        wake.
        """
        readers = [reader for buffer in self.lines.values() for reader in buffer.readers]
        for reader in readers:
            reader.end(error)
        self.lines.clear()
        return readers
