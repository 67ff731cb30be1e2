"""The workload runtime of a node, which drives one pure state machine per task or pod.

Actions run concurrently, each in its own asyncio task, and their results become events. After a
restart nothing changes until the first assignment set arrives. A set older than the last one, even
from an earlier process, is ignored.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any, Generic, TypeVar

from labkit.base.errors import LabkitError
from labkit.base.wall_clock import WallTimer
from labkit.cluster.control.executor import (
    Assigned,
    CancelActions,
    Done,
    Due,
    Failed,
    Lifecycle,
    RuntimeEvent,
    SetTimer,
    SetVersion,
    Unassigned,
)

_LOG = logging.getLogger("labkit.agents")
_VERSION_BYTES = 128
_BURST_ACTIONS = 8
_BURST_DELAY_S = 0.1
"""The longest delay of a status report while at least _BURST_ACTIONS actions run. Each batch of
reports costs the control plane a commit, whose CPU time delays the actions."""

W = TypeVar("W")
R = TypeVar("R")


class _Workload:
    """One workload's state, running actions and timer."""

    __slots__ = ("alarm", "doing", "state", "told")

    def __init__(self) -> None:
        self.state: Any = None
        self.doing: set[asyncio.Task[None]] = set()
        self.alarm: WallTimer | None = None
        self.told: Any = None


class Workloads(Generic[W, R]):
    """The workloads of one node. `perform(id, action)` executes an action."""

    def __init__(
        self,
        life: Lifecycle[R],
        perform: Callable[[str, Any], Awaitable[Any]],
        file: Path,
        clock: Callable[[], float] = time.time,
        on_error: Callable[[str, Exception], None] | None = None,
    ) -> None:
        """Create the runtime; `file` stores the version of the last assignment set.

        `on_error` receives the ID of a workload whose step raised.
        """
        self._on_error = on_error
        self._life = life
        self._perform = perform
        self._file = file
        self._clock = clock
        self._workloads: dict[str, _Workload] = {}
        self._adopted: dict[str, Any] = {}
        self._pending_reports: dict[str, R] = {}
        self._reports_ready = asyncio.Event()
        self._action_count = 0
        self._burst_over = asyncio.Event()
        self._closed = False
        self.version = _read(file)
        self.is_told = False
        """True if an assignment set has arrived since this agent started."""

    def __contains__(self, name: str) -> bool:
        return name in self._workloads

    def state(self, name: str) -> Any:
        """Return the state of a workload, or None."""
        entry = self._workloads.get(name)
        return entry.state if entry is not None else None

    # -- input --------------------------------------------------

    def adopt_existing(self, found: Mapping[str, Any]) -> None:
        """Record the containers found at startup, by ID. The first set decides which remain."""
        self._adopted = dict(found)

    def assign(self, version: SetVersion, workloads: Mapping[str, W]) -> bool:
        """Set the complete list of workloads; return False and do nothing if the set is stale."""
        if self._closed:
            return False
        # The revisions of another cluster are unrelated, so its sets are never stale.
        if version.cluster == self.version.cluster and version < self.version:
            return False
        if version != self.version:
            self.version = version
            _write(self._file, version)
        self.is_told = True
        self.assign_partially(workloads)
        adopted, self._adopted = self._adopted, {}
        for name, observed in adopted.items():
            self._dispatch(name, Unassigned(observed))
        return True

    def assign_partially(self, workloads: Mapping[str, W]) -> None:
        """Set the workloads, but leave other containers found at startup until `assign`."""
        for name, workload in workloads.items():
            self._dispatch(name, Assigned(workload, self._adopted.pop(name, None)))
        for name in [name for name in self._workloads if name not in workloads]:
            self._dispatch(name, Unassigned())

    def happened(self, name: str, what: Any) -> None:
        """Deliver a container event. Before the first set, only record it."""
        if name in self._workloads:
            self._dispatch(name, RuntimeEvent(what))
        elif not self.is_told:
            self._adopted[name] = what

    # -- state machine --------------------------------------------------

    def _dispatch(self, name: str, event: Any) -> None:
        try:
            self._step(name, event)
        except Exception as error:  # noqa: BLE001  the other workloads continue
            _LOG.exception("%s: cannot handle %s", name, type(event).__name__)
            if name in self._workloads and self._workloads[name].state is None:
                del self._workloads[name]
            if self._on_error is not None:
                self._on_error(name, error)

    def _step(self, name: str, event: Any) -> None:
        entry = self._workloads.get(name)
        if entry is None:
            entry = self._workloads[name] = _Workload()
        entry.state, actions = self._life.step(entry.state, event, self._clock())
        for action in actions:
            self._act(name, entry, action)
        if entry.state is None:
            if entry.alarm is not None:
                entry.alarm.cancel()
            del self._workloads[name]
            self._pending_reports.pop(name, None)
            return
        report = self._life.report(entry.state)
        if report is not None and report != entry.told:
            entry.told = self._pending_reports[name] = report
            self._reports_ready.set()

    def _act(self, name: str, entry: _Workload, action: Any) -> None:
        if isinstance(action, SetTimer):
            if entry.alarm is not None:
                entry.alarm.cancel()
            entry.alarm = WallTimer(action.at, lambda: self._wake(name, entry), self._clock)
        elif isinstance(action, CancelActions):
            for task in entry.doing:
                task.cancel()
        else:
            task = asyncio.get_running_loop().create_task(self._do(name, entry, action))
            entry.doing.add(task)
            task.add_done_callback(entry.doing.discard)

    def _wake(self, name: str, entry: _Workload) -> None:
        entry.alarm = None
        if self._workloads.get(name) is entry:
            self._dispatch(name, Due())

    async def _do(self, name: str, entry: _Workload, action: Any) -> None:
        event: Done | Failed
        self._action_count += 1
        try:
            event = Done(action, await self._perform(name, action))
        except LabkitError as error:
            event = Failed(action, error.message)
        except asyncio.CancelledError:
            # Not re-raised: after CancelActions, the state machine waits for this result.
            event = Failed(action, "given up")
        except Exception as error:  # noqa: BLE001  one workload's trouble must not stop the others
            _LOG.exception("%s: %s", name, type(action).__name__)
            event = Failed(action, f"{type(error).__name__}: {error}")
        self._action_count -= 1
        if not self._action_count:
            self._burst_over.set()
        if not self._closed and self._workloads.get(name) is entry:
            self._dispatch(name, event)

    # -- reports --------------------------------------------------

    async def reports(self) -> AsyncIterator[Mapping[str, R]]:
        """Yield the latest report of each workload that changed since the previous batch."""
        while True:
            await self._reports_ready.wait()
            if self._action_count >= _BURST_ACTIONS:
                self._burst_over.clear()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_BURST_DELAY_S):
                        await self._burst_over.wait()
            self._reports_ready.clear()
            batch, self._pending_reports = self._pending_reports, {}
            if batch:
                yield batch

    def report_again(self) -> None:
        """Resend every workload's report, for a new receiver."""
        for name, entry in self._workloads.items():
            if entry.told is not None:
                self._pending_reports[name] = entry.told
        if self._pending_reports:
            self._reports_ready.set()

    async def close(self) -> None:
        """Cancel all actions and leave the workloads running for the next agent."""
        self._closed = True
        actions = [task for entry in self._workloads.values() for task in entry.doing]
        for entry in self._workloads.values():
            if entry.alarm is not None:
                entry.alarm.cancel()
        for task in actions:
            task.cancel()
        if actions:
            await asyncio.wait(actions)


def _read(file: Path) -> SetVersion:
    try:
        cluster, term, revision = json.loads(file.read_text())
        return SetVersion(str(cluster), int(term), int(revision))
    except FileNotFoundError:
        pass
    except (OSError, ValueError, TypeError) as error:
        _LOG.warning("cannot read %s: %s; accepting the next assignment set", file, error)
    return SetVersion("", 0, 0)


def _write(file: Path, version: SetVersion) -> None:
    """Store the set version without fsync: after a crash, an older one only accepts more sets.

    The file is overwritten in place at a fixed length. ext4 flushes a replaced file at once, and
    this runs for every set while the engine waits.
    """
    text = json.dumps(version).ljust(_VERSION_BYTES)
    try:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.pwrite(target, text.encode(), 0)
        finally:
            os.close(target)
    except OSError as error:
        _LOG.warning("cannot write %s: %s", file, error.strerror)
