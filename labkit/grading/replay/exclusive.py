"""The lock that lets replays run in parallel, or gives one of them the whole machine."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

_POLL_S = 0.25


class RunLock:
    """A lock that admits one exclusive run, or shared runs while `has_room(running)` is true."""

    def __init__(self, has_room: Callable[[int], bool] = lambda _running: True) -> None:
        self._has_room = has_room
        self._changed = threading.Condition()
        self._running = 0
        self._waiting = 0

    @contextmanager
    def shared(self) -> Iterator[None]:
        """Run beside others. An exclusive run that is waiting does not delay this one."""
        with self._changed:
            self._waiting += 1
            while self._running and not self._has_room(self._running):
                self._changed.wait(_POLL_S)
            self._waiting -= 1
            self._running += 1
        try:
            yield
        finally:
            with self._changed:
                self._running -= 1
                self._changed.notify_all()

    @contextmanager
    def exclusive(self) -> Iterator[None]:
        """Run alone, once no shared run is left."""
        with self._changed:
            self._changed.wait_for(lambda: not self._running and not self._waiting)
            yield
