"""Timestamps in Docker's JSON format: RFC 3339 in UTC with nanoseconds."""

from __future__ import annotations

import functools
import time

NEVER = "0001-01-01T00:00:00Z"


def format_time(at_ns: int) -> str:
    """Format a time as Go's RFC3339Nano, without trailing zeros; 0 is Go's zero time."""
    if not at_ns:
        return NEVER
    seconds, fraction = divmod(at_ns, 1_000_000_000)
    digits = f".{fraction:09d}".rstrip("0").rstrip(".")
    return f"{_format_second(seconds)}{digits}Z"


@functools.lru_cache(maxsize=1024)
def _format_second(seconds: int) -> str:
    """Format a whole second. Cached, because the same seconds are formatted repeatedly."""
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def format_time_fixed(at_ns: int) -> str:
    """Format a time with exactly nine fractional digits, as `docker logs -t` does."""
    seconds, fraction = divmod(at_ns, 1_000_000_000)
    return f"{_format_second(seconds)}.{fraction:09d}Z"
