"""The processing of Raft effects: write, sync, send, apply and compact (etcd's Ready loop).

Disk operations run one at a time in a thread. Effects that arise during a sync form the next batch,
which is group commit. Only a leader's entries are sent in parallel with its own write.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Executor
from functools import partial
from typing import Any, Protocol

from labkit.cluster.raft import journal
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.types import Message, Snapshot, SnapshotData
from labkit.cluster.store.replica import PendingSnapshot, Replica
from labkit.cluster.store.state_machine import Machine
from labkit.daemon.controlplane.members.settings import MemberSettings
from labkit.daemon.controlplane.members.storage import Storage

Done = Callable[[Any, BaseException | None], None]


class DiskWorker:
    """A worker that runs one disk operation at a time in a thread.

    It belongs to one run of a member. After `end`, a running operation's result is discarded and
    `at_end` runs when it finishes.
    """

    def __init__(self, executor: Executor | None) -> None:
        self._executor = executor
        self._busy: asyncio.Future[Any] | None = None
        self._at_end: Callable[[], None] | None = None
        self.is_busy = False
        self._began = self._usual_s = 0.0

    def delay_s(self) -> float:
        """Return the recent disk latency, including the elapsed time of a running operation."""
        running_s = asyncio.get_running_loop().time() - self._began if self.is_busy else 0.0
        return max(running_s, self._usual_s)

    def do(self, work: Callable[[], Any], done: Done) -> None:
        """Start an operation; `done(result, error)` is called on the event loop."""
        assert not self.is_busy
        self.is_busy = True
        if self._executor is None:
            result, error = None, None
            try:
                result = work()
            except Exception as exception:  # noqa: BLE001  passed to `done`, like an error from a thread
                error = exception
            self.is_busy = False
            done(result, error)
            return
        loop = asyncio.get_running_loop()
        self._began = loop.time()
        self._busy = loop.run_in_executor(self._executor, work)
        self._busy.add_done_callback(lambda future: self._on_done(future, done))

    def _on_done(self, future: asyncio.Future[Any], done: Done) -> None:
        # The estimate rises at once and falls by half, so one fast sync does not hide a slow disk.
        self._usual_s = max(future.get_loop().time() - self._began, self._usual_s / 2)
        self.is_busy, self._busy = False, None
        error = future.exception()
        if self._at_end is not None:
            self._at_end()
        else:
            done(None if error is not None else future.result(), error)

    def end(self, at_end: Callable[[], None]) -> None:
        """Stop the worker and call `at_end` once any running operation has finished."""
        if self.is_busy:
            self._at_end = at_end
        else:
            at_end()

    async def wait(self) -> None:
        """Wait until the thread is idle."""
        while self._busy is not None:
            await asyncio.wait([self._busy])
            await asyncio.sleep(0)


class Compaction:
    """A log compaction: a thread writes one snapshot at a time while entries are still applied."""

    def __init__(self, executor: Executor | None) -> None:
        self.snapshot_bytes = 0
        """The size of the latest snapshot; the log may grow to this size before the next."""
        self._disk_worker = DiskWorker(executor)
        self._written: tuple[PendingSnapshot, SnapshotData] | None = None
        """A written snapshot that has not replaced the log yet."""

    @property
    def is_written(self) -> bool:
        """Return whether a written snapshot is waiting to replace the log."""
        return self._written is not None

    async def wait(self) -> None:
        """Wait until the snapshot thread is idle."""
        await self._disk_worker.wait()

    def end(self) -> None:
        """Stop and discard the result of any snapshot in progress."""
        self._disk_worker.end(lambda: None)

    def consider(
        self,
        replica: Replica,
        storage: Storage | None,
        settings: MemberSettings,
        done: Callable[[BaseException | None], None],
    ) -> None:
        """Start a snapshot if the log is large enough; `done` receives the error or None."""
        limit = max(settings.log_bytes_least, self.snapshot_bytes)
        last = replica.node.snapshot
        entries = replica.applied - (last.index if last is not None else 0)
        is_due = replica.log_bytes > limit or 0 < settings.snapshot_entries <= entries
        if not is_due or self._disk_worker.is_busy or self._written is not None:
            return
        snapshot_point = replica.pending_snapshot()
        if snapshot_point is None:
            return

        def write() -> SnapshotData:
            if storage is None:
                return b"".join(snapshot_point.state.pieces())
            return storage.write_snapshot(snapshot_point)

        def written(data: SnapshotData | None, error: BaseException | None) -> None:
            if data is not None:
                self._written = snapshot_point, data
            done(error)

        self._disk_worker.do(write, written)

    def install_snapshot(self, replica: Replica, settings: MemberSettings) -> Snapshot | None:
        """Compact the log up to the written snapshot; return None if a newer one exists."""
        assert self._written is not None
        (snapshot_point, data), self._written = self._written, None
        snapshot = replica.compact(snapshot_point, data, settings.keep_bytes)
        if snapshot is not None:
            self.snapshot_bytes = len(data)
        return snapshot


_SLICE_S = 0.003


class Owner(Protocol):
    """The member interface that batch processing needs."""

    @property
    def paused(self) -> bool: ...

    @property
    def settings(self) -> MemberSettings: ...

    def deliver(self, messages: Iterable[tuple[int, Message]]) -> None: ...

    def apply(self, effects: Effects, state: Machine | None) -> None: ...

    def synced(self) -> None: ...

    def has_failed(self, error: BaseException | None) -> bool:
        """Stop the member and return True if `error` is not None."""


class Batches:
    """The batch processor for one run of a member, from its start until `end`."""

    def __init__(
        self,
        owner: Owner,
        replica: Replica,
        storage: Storage | None,
        disk: DiskWorker,
        compaction: Compaction,
    ) -> None:
        self._owner = owner
        self._replica = replica
        self._storage = storage
        self._disk = disk
        self._compaction = compaction
        self._loop = asyncio.get_running_loop()
        self._due: deque[Effects] = deque()
        """Effects waiting to be applied."""
        self._state: Machine | None = None
        """The state from the leader's snapshot, to be applied next."""
        self._is_planned = False
        self._is_over = False

    def end(self) -> None:
        """Stop processing. Unsynced effects are lost."""
        self._is_over = True

    def wake(self) -> None:
        """Schedule the processing of new effects."""
        if not self._is_planned and not self._is_over:
            self._is_planned = True
            self._loop.call_soon(self._process_effects)

    def _process_effects(self) -> None:
        self._is_planned = False
        while not (self._is_over or self._disk.is_busy or self._due or self._owner.paused):
            if self._compaction.is_written and self._compact():
                return
            effects = self._replica.take()
            if not effects:
                return
            storage = self._storage
            if effects.must_sync and storage is not None:
                self._owner.deliver(journal.independent(self._replica.node, effects))
                self._disk.do(partial(_save, storage, effects), partial(self._synced, effects))
            else:
                self._finish(effects)

    def _synced(self, effects: Effects, state: Machine | None, error: BaseException | None) -> None:
        if self._owner.has_failed(error):
            return
        self._state = state
        self._owner.synced()
        self._finish(effects)

    def _finish(self, effects: Effects) -> None:
        self._owner.deliver(effects.messages)
        self._due += effects.pieces()
        self._apply_slice()

    def _apply_slice(self) -> None:
        """Apply pending effects for a few milliseconds, then yield to the event loop."""
        end = self._loop.time() + _SLICE_S
        while self._due and not self._is_over:
            state, self._state = self._state, None
            effects = self._due.popleft()
            self._owner.apply(effects, state)
            if effects.committed:
                self._maybe_snapshot()
            if self._due and self._loop.time() > end:
                self._loop.call_soon(self._apply_slice)
                return
        self.wake()

    def _maybe_snapshot(self) -> None:
        settings = self._owner.settings
        self._compaction.consider(self._replica, self._storage, settings, self._written)

    def _written(self, error: BaseException | None) -> None:
        if not self._owner.has_failed(error):
            self.wake()

    def _compact(self) -> bool:
        """Replace the log with the written snapshot; return True while the disk is busy."""
        snapshot = self._compaction.install_snapshot(self._replica, self._owner.settings)
        if snapshot is None or self._storage is None:
            return False
        work = partial(self._storage.replace, *self._storage.rest(self._replica.node, snapshot))
        self._disk.do(work, lambda _, error: self._written(error))
        return self._disk.is_busy


def _save(storage: Storage, effects: Effects) -> Machine | None:
    """Persist a batch and decode its snapshot, if any, which can be slow."""
    storage.save(effects)
    if effects.snapshot is None:
        return None
    state = Machine()
    state.restore(effects.snapshot.data)
    return state
