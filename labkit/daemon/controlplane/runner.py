"""The controller run loop: it drains a work queue in real time and commits the writes.

Reconciliation runs in time slices, so the process stays responsive with thousands of keys due.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence

from labkit.base.errors import LabkitError
from labkit.base.tasks import describe_error
from labkit.base.wall_clock import wait_for_event
from labkit.cluster.control.controller import Event, Write
from labkit.cluster.control.workqueue import Decision, WorkQueue

CommitWrites = Callable[[Sequence[Write], str], Awaitable[int | None]]
"""A function that commits the named controller's writes and returns the last revision.

It returns None on a conflict, and itself retries unanswered writes under the same request number.
"""

_LOG = logging.getLogger("labkit.control")
_SLICE_S = 0.005


class Runner:
    """The run loop of one work queue. Call `wake` whenever the informer cache changes."""

    def __init__(
        self,
        driver: WorkQueue,
        carry_out: CommitWrites,
        tell: Callable[[str, Event], None] | None = None,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._driver = driver
        self._commit = carry_out
        self._record_event = tell
        self._clock = clock
        self._wakeup = asyncio.Event()
        self._writing: set[asyncio.Task[None]] = set()

    def wake(self) -> None:
        """Wake the loop. This is cheap enough to call for every change."""
        self._wakeup.set()

    async def run(self) -> None:
        """Reconcile and write until cancelled."""
        try:
            while True:
                self._wakeup.clear()
                self._decide()
                at = self._driver.next_at()
                if at is not None and at <= self._clock():
                    await asyncio.sleep(0)  # yield to other tasks between slices
                    continue
                await wait_for_event(self._wakeup, at, self._clock)
        finally:
            for task in self._writing:
                task.cancel()

    def _decide(self) -> None:
        end = time.monotonic() + _SLICE_S
        for decision in self._driver.decide(self._clock()):
            if self._record_event is not None:
                for event in decision.events:
                    self._record_event(decision.controller, event)
            if decision.writes:
                task = asyncio.create_task(self._write(decision))
                self._writing.add(task)
                task.add_done_callback(self._writing.discard)
            if time.monotonic() > end:
                break
        failures, self._driver.failures = self._driver.failures, []
        for failure in failures:
            _LOG.error(
                "%s cannot reconcile %s", failure.controller, failure.key, exc_info=failure.error
            )
            if self._record_event is not None:
                event = Event(failure.key, "SyncError", describe_error(failure.error), warning=True)
                self._record_event(failure.controller, event)

    async def _write(self, decision: Decision) -> None:
        revision: int | None = None
        try:
            revision = await self._commit(decision.writes, decision.controller)
        except LabkitError as error:
            _LOG.warning("%s about %s: %s", decision.controller, decision.key, error)
        except Exception:  # noqa: BLE001  one write must not stop the rest
            _LOG.exception("%s about %s", decision.controller, decision.key)
        if revision is None:
            self._driver.requeue_with_backoff(decision, self._clock())
        else:
            self._driver.acknowledge(decision, revision)
        self._wakeup.set()
