"""The system clocks."""

from __future__ import annotations

import time


class MonotonicClock:
    """The monotonic system clock. It stops during suspend, and its zero is arbitrary."""

    __slots__ = ()

    def now_ns(self) -> int:
        """Return the nanoseconds since an arbitrary fixed point."""
        return time.monotonic_ns()

    def used_ns(self) -> int:
        """Return the CPU time of this process in nanoseconds."""
        return time.process_time_ns()
