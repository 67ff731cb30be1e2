"""A readers-writer lock, with which a second run gets the machine for itself."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

__all__ = ["RunLock"]


class RunLock:
    """A lock that admits any number of shared runs, or one exclusive run."""

    def __init__(self) -> None:
        self._entry = threading.Lock()
        self._changed = threading.Condition()
        self._running = 0

    @contextmanager
    def shared(self) -> Iterator[None]:
        """Run beside others, after any exclusive run that is waiting."""
        with self._entry, self._changed:
            self._running += 1
        try:
            yield
        finally:
            with self._changed:
                self._running -= 1
                self._changed.notify_all()

    @contextmanager
    def exclusive(self) -> Iterator[None]:
        """Run alone, once the current runs have ended."""
        with self._entry:
            with self._changed:
                self._changed.wait_for(lambda: not self._running)
            yield
