"""Polling for a condition, with a timeout."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def wait_until(holds: Callable[[], T], timeout_s: float, *, every_s: float = 0.005) -> T:
    """Poll `holds` until it returns a true value or the timeout expires; return its last result."""
    deadline = time.monotonic() + timeout_s
    while not (result := holds()) and time.monotonic() < deadline:
        time.sleep(every_s)
    return result
