"""The memory reserve, below which Swarm agents and kubelets start no further containers.

All nodes of a lab share one machine and each reports all of its memory, so no scheduler can detect
when the machine is full. The check is therefore made immediately before each container start.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import InvalidParameter, Unavailable
from labkit.base.linux.available_memory import available_bytes

_DEFAULT_BYTES = 192 << 20
"""Above the kubelet's eviction threshold, so that a started pod is not evicted at once."""
_READING_LIFETIME_S = 0.5
"""A reading takes a millisecond, and thousands of tasks may start or retry together."""
_BYTES_PER_CHECK = 32 << 20
"""What each check deducts from a reading, so that near the reserve every check takes its own."""


class InsufficientMemory(Unavailable):
    """A container was not created or started because the machine is full; the caller retries."""


class MemoryReserve:
    """The guard that keeps LABKIT_MEMORY_RESERVE bytes of the machine's memory available."""

    def __init__(
        self,
        read_available: Callable[[], int] = available_bytes,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._read_available = read_available
        self._clock = clock
        self._spare_bytes = 0
        """The estimate of the memory above the reserve; negative if the machine is full."""
        self._expires_at = 0.0

    def check(self) -> None:
        """Raise InsufficientMemory if less than the reserve is available."""
        reserve = _reserve_bytes()
        if self._clock() >= self._expires_at or 0 <= self._spare_bytes < _BYTES_PER_CHECK:
            self._spare_bytes = self._read_available() - reserve
            self._expires_at = self._clock() + _READING_LIFETIME_S
        if self._spare_bytes >= 0:
            self._spare_bytes = max(0, self._spare_bytes - _BYTES_PER_CHECK)
            return
        # The text omits the current reading: each new text would be a write to the store.
        raise InsufficientMemory(
            f"insufficient memory: waiting until the machine has {reserve >> 20} MiB available; "
            "scale down or stop other containers"
        )


def _reserve_bytes() -> int:
    setting = os.getenv("LABKIT_MEMORY_RESERVE")
    if not setting:
        return min(_DEFAULT_BYTES, os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 8)
    try:
        return parse_bytes(setting)
    except InvalidParameter:
        raise InvalidParameter(
            f"LABKIT_MEMORY_RESERVE is {setting!r}, not a size such as 512m"
        ) from None
