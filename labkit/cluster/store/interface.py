"""The Store protocol that orchestrators use: write, read and watch.

A *span* is one key, or all keys with a prefix that ends in "/". Values are bytes. A batch is atomic
and gets its own revision. A watch delivers every change after a revision, in order and without
gaps, or ends with an error; the client then lists again or resumes from its last revision.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import NamedTuple, Protocol

VALUE_BYTES_MAX = 1_500_000
BATCH_BYTES_MAX = 4_000_000


class Op(NamedTuple):
    """A put, or a delete if `value` is None, on condition that the key's revision is `based_on`.

    With 0 the key must not exist; with None the write is unconditional.
    """

    key: str
    value: bytes | None
    based_on: int | None = None


class Batch(NamedTuple):
    """Operations that are applied atomically. Kubernetes writes one object per batch,
    Swarm many.
    """

    wishes: tuple[Op, ...]


class Written(NamedTuple):
    """The result of a batch. If a precondition failed, `refused` is the first such key and nothing
    changed.
    """

    revision: int
    refused: str | None = None


class Stored(NamedTuple):
    """A key and its value at some revision."""

    key: str
    value: bytes
    revision: int
    created: int
    """The revisions of its last change and of its creation."""


class Page(NamedTuple):
    """Part of a span at `revision`, in the order of keys; `remaining` keys follow."""

    items: tuple[Stored, ...]
    revision: int
    remaining: int = 0


class Change(NamedTuple):
    """A change to one key: `now` is None for a deletion, `before` is None for a creation."""

    revision: int
    key: str
    now: Stored | None
    before: Stored | None


class Changes(NamedTuple):
    """The changes of a watch up to `revision`. An empty one is a bookmark."""

    changes: tuple[Change, ...]
    revision: int


class Store(Protocol):
    """A versioned key-value store, local or remote, replicated or not."""

    async def write(self, *batches: Batch) -> list[Written]:
        """Commit batches with one shared disk sync. Raises Unavailable if the outcome is
        unknown.
        """

    async def read(self, span: str, at: int = 0, after: str = "", limit: int = 0) -> Page:
        """Return the keys of a span after `after`, at revision `at` (0: latest). Raises
        Compacted.
        """

    def watch(self, span: str, after: int) -> AsyncGenerator[Changes]:
        """Yield the changes after a revision.

        Raises Compacted if they are compacted, and Unavailable if the reader is too slow or the
        member stops.
        """
