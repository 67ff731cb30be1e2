"""Timestamps in the format of Kubernetes: `2026-12-24T06:30:00Z`."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache

_ZERO_TIME = "0001-01-01T00:00:00Z"


def stamp(at: float) -> str:
    """Format Unix seconds as RFC 3339 in UTC, truncating fractions as metav1.Time does."""
    return _format_second(int(at))


@lru_cache(maxsize=64)  # thousands of objects change in the same second
def _format_second(at: int) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def micro_stamp(at: float) -> str:
    """Format Unix seconds with microseconds, like metav1.MicroTime in leases and events."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def seconds_of(text: str | None, otherwise: float = 0.0) -> float:
    """Parse a timestamp to Unix seconds, or return `otherwise` if it is missing or invalid.

    Go's zero time counts as missing: Docker reports it for a container that has never started.
    """
    if not text or text == _ZERO_TIME:
        return otherwise
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError:
        return otherwise
