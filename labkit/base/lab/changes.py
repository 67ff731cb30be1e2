"""The signal that something in this process has changed which a view may show."""

from __future__ import annotations

import asyncio
from contextlib import suppress


class ChangeSignal:
    """A count of changes. It says nothing of their kind: a view fetches its state again.

    It belongs to the thread of the process's event loop.
    """

    def __init__(self) -> None:
        self.count = 0
        self._waiting: set[asyncio.Event] = set()

    def notify(self) -> None:
        """Count a change, and wake all that wait for one."""
        self.count += 1
        for changed in self._waiting:
            changed.set()

    async def wait(self, seen: int, limit_s: float | None = None) -> int:
        """Return the count as soon as it is not `seen`, or after `limit_s`."""
        if self.count == seen:
            changed = asyncio.Event()
            self._waiting.add(changed)
            try:
                with suppress(TimeoutError):
                    async with asyncio.timeout(limit_s):
                        await changed.wait()
            finally:
                self._waiting.remove(changed)
        return self.count


CHANGES = ChangeSignal()
