"""A single-member store: a write-ahead log on disk and a keyspace in memory.

Writes that arrive during a sync are committed together. An acknowledged write survives kill -9 and
power loss; an unacknowledged one may or may not have been applied.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import chain, islice
from pathlib import Path
from typing import Any, Self, TypeVar

from labkit.base.environment.interfaces import Cipher
from labkit.base.environment.real.disk import DiskFull, SqliteDisk
from labkit.base.errors import LabkitError, Unavailable
from labkit.base.tasks import supervise
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.store.codec import Group, pack_group, pack_items, unpack_group, unpack_items
from labkit.cluster.store.interface import Batch, Change, Changes, Page, Written
from labkit.cluster.store.keyspace import Keyspace, check
from labkit.cluster.store.state_machine import Capture
from labkit.daemon.controlplane.watchers import Watchers

_NO_SPACE = "etcdserver: mvcc: database space exceeded"
"""The well-known message of etcd for a full disk."""
T = TypeVar("T")
_LOG = logging.getLogger("labkit.store")
_GROUP_BYTES = 4_000_000
_HEAD_BYTES = 100
_WAL_PAGES = 100
"""A short SQLite log makes the sync of a small write faster; see SqliteDisk."""
_MIN_COMPACTION_BYTES = 16_000_000
"""The log is compacted once it exceeds both this size and that of the last snapshot."""
_INLINE_BYTES_MAX = 32_000
_INLINE_SAVE_S_MAX = 0.002
"""While saves average less than this, small ones run on the event loop: the switch to a thread and
back costs as much as a sync on an SSD. A stall raises the average, so the thread takes over."""


_PLAIN, _SEALED = "store.sqlite", "sealed.sqlite"


class LocalStore:
    """A Store on one disk. Use it as `async with LocalStore(folder) as store:`."""

    def __init__(
        self, folder: Path, *, cipher: Cipher | None = None, keyspace: Keyspace | None = None
    ) -> None:
        self.keyspace = keyspace if keyspace is not None else Keyspace()
        self._folder = folder
        self._cipher = cipher
        self._watchers = Watchers(self.keyspace)
        self._executor = ThreadPoolExecutor(1, "store-disk")
        self._waiting: list[tuple[Batch, asyncio.Future[Written]]] = []
        self._wakeup = asyncio.Event()
        self._disk: SqliteDisk | None = None
        self._task: asyncio.Task[None] | None = None
        self._is_running = False
        self._journal_bytes = 0
        self._average_save_s = 2 * _INLINE_SAVE_S_MAX  # start in the thread
        self._compact_at_bytes = _MIN_COMPACTION_BYTES

    async def __aenter__(self) -> Self:
        await self.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def open(self) -> None:
        """Load the log. Raises SystemFailure, or InvalidParameter for a wrong key."""
        try:
            await self._in_thread(self._load)
        except BaseException:
            await self.close()
            raise
        self._is_running = True
        self._task = supervise("store", self._run, restart=False)

    async def close(self) -> None:
        """Fail pending writes, end all watches and close the files."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
            self._task = None
        self._end(Unavailable("the store has stopped"))
        await asyncio.to_thread(self._executor.shutdown)
        if self._disk is not None:
            self._disk.close()
            self._disk = None

    def capture(self) -> Capture:
        """Return the full state, to seed a replicated store."""
        return Capture(self.keyspace.revision, [], self.keyspace.everything())

    # -- Store interface --------------------------------------------------

    async def write(self, *batches: Batch) -> list[Written]:
        """Write each batch atomically and return once they are durable."""
        for batch in batches:
            check(batch)
        if not self._is_running:
            raise Unavailable("the store is not running")
        loop = asyncio.get_running_loop()
        futures = [loop.create_future() for _ in batches]
        self._waiting += zip(batches, futures, strict=True)
        self._wakeup.set()
        return [await future for future in futures]

    async def read(self, span: str, at: int = 0, after: str = "", limit: int = 0) -> Page:
        """Return one page of a key range."""
        return self.keyspace.read(span, at, after, limit)

    def watch(self, span: str, after: int) -> AsyncGenerator[Changes]:
        """Return a stream of the changes after a revision."""
        return self._watchers.follow(span, after)

    # -- writing --------------------------------------------------

    async def _run(self) -> None:
        try:
            while True:
                await self._wakeup.wait()
                self._wakeup.clear()
                while self._waiting:
                    await self._write_group()
                if self._journal_bytes > self._compact_at_bytes:
                    try:
                        await self._compact()
                    except DiskFull:
                        # The log is intact. Put off the next attempt, or every write would repeat
                        # it.
                        self._compact_at_bytes = 2 * self._journal_bytes
        except Exception as error:  # memory and disk may differ now: no later write is safe
            self._end(Unavailable(f"the store has stopped: {error}"))
            raise

    async def _write_group(self) -> None:
        size = count = 0
        for batch, _ in self._waiting:
            size += sum(len(op.value or b"") for op in batch.wishes)
            # The first batch is always taken, however large it is.
            if count and size > _GROUP_BYTES:
                break
            count += 1
        group, self._waiting = self._waiting[:count], self._waiting[count:]
        batches = [batch for batch, _ in group]
        try:
            if size <= _INLINE_BYTES_MAX and self._average_save_s < _INLINE_SAVE_S_MAX:
                self._save(batches)
            else:
                await self._in_thread(self._save, batches)
        except DiskFull as error:
            _LOG.error("%s", error)
            for _, future in group:
                if not future.done():
                    future.set_exception(Unavailable(_NO_SPACE))
            return
        except BaseException:
            self._waiting = [*group, *self._waiting]  # refused together with the rest
            raise
        all_changes: list[Change] = []
        for batch, future in group:
            written, changes = self.keyspace.write(batch)
            all_changes += changes
            if not future.done():
                future.set_result(written)
        self._watchers.tell(all_changes)

    def _end(self, error: LabkitError) -> None:
        self._is_running = False
        waiting, self._waiting = self._waiting, []
        for _, future in waiting:
            if not future.done():
                future.set_exception(error)
        self._watchers.end(error)

    async def _compact(self) -> None:
        items, revision = self.keyspace.everything(), self.keyspace.revision

        def pieces() -> list[bytes]:
            packed = list(pack_items(items))
            head = dumps(["snapshot", revision, len(packed)])
            return [self._seal(piece) for piece in (head, *packed)]

        records = await self._in_thread(pieces)
        disk = self._disk
        assert disk is not None
        await self._in_thread(disk.replace, records)
        self._journal_bytes = 0
        self._compact_at_bytes = max(_MIN_COMPACTION_BYTES, sum(map(len, records)))

    # -- the disk -----------------------------------------------------

    async def _in_thread(self, work: Callable[..., T], *arguments: Any) -> T:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._executor, work, *arguments)

    def _load(self) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        path = self._folder / (_PLAIN if self._cipher is None else _SEALED)
        self._disk = SqliteDisk(path, wal_pages=_WAL_PAGES)
        records = iter(self._disk.records())
        for record in records:
            plain = self._open(record)
            # A snapshot's header is short, so longer records need not be decoded twice.
            if len(plain) < _HEAD_BYTES and (head := loads(plain))[0] == "snapshot":
                _, revision, count = head
                pieces = (self._open(piece) for piece in islice(records, count))
                self.keyspace.load(chain.from_iterable(map(unpack_items, pieces)), revision)
                continue
            self._journal_bytes += len(record)
            for batch in unpack_group(plain).batches:
                self.keyspace.write(batch)

    def _save(self, batches: list[Batch]) -> None:
        assert self._disk is not None
        record = self._seal(pack_group(Group(tuple(batches))))
        started_at = time.monotonic()
        self._disk.write(record)
        self._disk.sync()
        # An exponential moving average, in which the latest save has a weight of 1/8.
        self._average_save_s += (time.monotonic() - started_at - self._average_save_s) / 8
        self._journal_bytes += len(record)

    def _seal(self, plain: bytes) -> bytes:
        return self._cipher.seal(plain) if self._cipher is not None else plain

    def _open(self, sealed: bytes) -> bytes:
        return self._cipher.open(sealed) if self._cipher is not None else sealed
