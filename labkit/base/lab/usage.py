"""Whether a user is working with this process, so that no lesson's lab stops under them."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager


class Usage:
    """The commands and connections in progress, and when the last one ended."""

    def __init__(self) -> None:
        self.active = 0
        self.last_at = time.monotonic()

    def touch(self) -> None:
        """Record a use that has no duration."""
        self.last_at = time.monotonic()

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Count the process as in use until the block ends."""
        self.active += 1
        try:
            yield
        finally:
            self.active -= 1
            self.touch()


USAGE = Usage()
