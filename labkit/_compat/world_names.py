"""Released names of `labkit.world` that labkit itself no longer uses."""

from __future__ import annotations

from typing import Any, Protocol


class Clock(Protocol):
    """A clock that never runs backwards."""

    def now_ns(self) -> int:
        """Return the nanoseconds since an arbitrary fixed point."""


class Net(Protocol):
    """A network that sends messages without any delivery guarantee."""

    def send(self, source: int, target: int, message: Any) -> None:
        """Send one message."""
