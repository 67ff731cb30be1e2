"""Timers for deadlines on the wall clock, such as the expiry of a token or a CronJob's next run.

asyncio's timers use the monotonic clock, which stops while the machine is suspended, so they would
be late by the length of the suspend. These timers read the wall clock again every few seconds,
which also covers a clock that is stepped, as in a virtual machine after its host resumes.

Timeouts and failure detectors stay on the monotonic clock: no peer could answer during a suspend.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

_CHECK_INTERVAL_S = 5.0
Clock = Callable[[], float]


class WallTimer:
    """A callback in the running event loop, made once `clock` has reached `deadline`."""

    __slots__ = ("_callback", "_clock", "_deadline", "_handle")

    def __init__(
        self, deadline: float, callback: Callable[[], object], clock: Clock | None = None
    ) -> None:
        self._deadline = deadline
        self._callback = callback
        self._clock = clock or time.time
        self._schedule()

    def cancel(self) -> None:
        """Prevent the callback, unless it has been made."""
        self._handle.cancel()

    def _schedule(self) -> None:
        delay_s = min(max(self._deadline - self._clock(), 0.0), _CHECK_INTERVAL_S)
        self._handle = asyncio.get_running_loop().call_later(delay_s, self._check)

    def _check(self) -> None:
        if self._clock() >= self._deadline:
            self._callback()
        else:
            self._schedule()


async def sleep_until(deadline: float, clock: Clock | None = None) -> None:
    """Wait until a time in seconds since the epoch."""
    await wait_for_event(asyncio.Event(), deadline, clock)


async def wait_for_event(
    event: asyncio.Event, deadline: float | None, clock: Clock | None = None
) -> None:
    """Wait until `event` is set, and set it at `deadline` if there is one."""
    timer = None if deadline is None else WallTimer(deadline, event.set, clock)
    try:
        await event.wait()
    finally:
        if timer is not None:
            timer.cancel()
