"""The record of what the index has served from its cache, because no server answered.

pip and apt then report a missing package exactly as they report a misspelt one.
"""

from __future__ import annotations

import time

_CURRENT_S = 600
"""Once the network is back, an official image bypasses the index, which then learns nothing."""
_offline_until: dict[str, float] = {}


def record_source(manager: str, *, is_offline: bool) -> None:
    """Record where the latest list for apk, apt, npm or pip came from."""
    _offline_until[manager] = time.time() + _CURRENT_S if is_offline else 0


def offline_managers() -> list[str]:
    """Return the package managers whose latest list has just come from the cache."""
    return [manager for manager, until in _offline_until.copy().items() if time.time() < until]
