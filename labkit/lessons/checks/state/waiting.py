"""The time limit that the checks of one judgement share when they wait for the lab."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

_POLL_S = 0.3
_RECENT_S = 10.0
_MIN_WAIT_S = 3.0
"""The least that a wait lasts, because a check may await the effect of its own request."""


@dataclass
class SharedWaits:
    """A time budget for the checks of one evaluation, which all watch the same lab.

    Say that three checks each wait up to 30 s for a Pod that will never start. While the first wait
    runs out, the lab has had those 30 s for the other two as well, so their waits are shortened by
    that time. A wrong answer then costs its longest wait, not the sum of all.

    No wait lasts longer than `limit_s`.
    """

    limit_s: float = math.inf
    elapsed_s: float = 0.0
    """The time that was waited in vain since the lab last changed."""
    was_cut_short: bool = False
    """Whether `limit_s` has ended a wait."""

    @contextmanager
    def applied(self) -> Iterator[None]:
        """Apply to the checks that the block evaluates."""
        token = _SHARED.set(self)
        try:
            yield
        finally:
            _SHARED.reset(token)


_SHARED: ContextVar[SharedWaits | None] = ContextVar("waits", default=None)


def note_change() -> None:
    """Give later waits their whole time, because the lab has changed."""
    if shared := _SHARED.get():
        shared.elapsed_s, shared.limit_s = 0.0, math.inf


class CheckWait:
    """One wait of a check, of up to `wait_s`."""

    def __init__(self, wait_s: float) -> None:
        self._shared = _SHARED.get() or SharedWaits()
        self._before_s = self._shared.elapsed_s
        remaining_s = max(wait_s - self._before_s, _MIN_WAIT_S)
        self._seconds = min(wait_s, remaining_s, self._shared.limit_s)
        self._is_limited = self._shared.limit_s < wait_s
        self._attempt_at = time.monotonic()
        self._deadline = self._attempt_at + self._seconds

    def pause(self) -> bool:
        """Pause for the next attempt, or return False if the time is over."""
        # On a slow machine, one attempt may outlast the wait with what it saw at its beginning.
        is_outdated = self._attempt_at < self._deadline - _RECENT_S
        if time.monotonic() >= self._deadline and not is_outdated:
            self._shared.was_cut_short |= self._is_limited
            if self._seconds:
                self._shared.elapsed_s = self._before_s + self._seconds
            return False
        self._shared.elapsed_s = 0.0  # if that attempt succeeds, the lab was still changing
        time.sleep(_POLL_S)
        self._attempt_at = time.monotonic()
        return True
