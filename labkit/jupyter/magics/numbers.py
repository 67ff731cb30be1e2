"""The sizes, times and percentages of a listing as numbers, each under a name with its unit.

The column decides what a text means: `5m` is five minutes as an AGE, and 0.005 as CPU(cores). A
number has the precision that the listing prints, and is None where the text has none.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

_NUMBER = r"\d+(?:\.\d+)?(?:e[+-]?\d+)?"
_SECONDS = {
    "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86_400, "y": 31_536_000,
    "second": 1, "minute": 60, "hour": 3600, "day": 86_400, "week": 604_800, "month": 2_592_000,
    "year": 31_536_000,
}  # fmt: skip


def _bytes(text: str) -> float | None:
    match = re.fullmatch(rf"({_NUMBER}) ?([kKMGTP]?)(i?)B?", text)
    if match is None:
        return None
    power = " KMGTP".index(match[2].upper() or " ")
    return round(float(match[1]) * int((1024 if match[3] else 1000) ** power))


def _seconds(text: str) -> float | None:
    """Read `0.25`, `12 ms`, `2d3h`, ps's `1-02:03:04`, or Docker's `About a minute ago`."""
    if re.fullmatch(_NUMBER, text):
        return float(text)
    if match := re.fullmatch(r"(?:(\d+)-)?(?:(\d+):)?(\d+):(\d\d)", text):
        days, hours, minutes, seconds = map(int, match.groups("0"))
        return ((days * 24 + hours) * 60 + minutes) * 60 + seconds
    if "less than a second" in text.lower():
        return 0
    if match := re.search(r"\b(\d+|an?) (second|minute|hour|day|week|month|year)", text):
        return (int(match[1]) if match[1].isdecimal() else 1) * _SECONDS[match[2]]
    parts = re.findall(rf"({_NUMBER}) ?(µs|ms|[smhdy])(?![a-z])", text)
    return sum(float(count) * _SECONDS[unit] for count, unit in parts) if parts else None


def _percent(text: str) -> float | None:
    match = re.fullmatch(rf"({_NUMBER}) ?%?", text)
    return float(match[1]) if match else None


def _cores(text: str) -> float | None:
    match = re.fullmatch(rf"({_NUMBER})(m?)", text)
    return float(match[1]) / (1000 if match[2] else 1) if match else None


def _count(text: str) -> float | None:
    return int(text) if text.isdecimal() else None


_READERS: dict[str, Callable[[str], float | None]] = {
    "bytes": _bytes, "seconds": _seconds, "percent": _percent, "cores": _cores, "count": _count,
}  # fmt: skip

_COLUMNS = {
    "SIZE": "size_bytes",
    "DISK USAGE": "size_bytes",
    "CONTENT SIZE": "content_size_bytes",
    "SHARED SIZE": "shared_size_bytes",
    "UNIQUE SIZE": "unique_size_bytes",
    "RECLAIMABLE": "reclaimable_bytes reclaimable_percent",
    "CAPACITY": "capacity_bytes",
    "LENGTH": "length_bytes",
    "MEM USAGE / LIMIT": "memory_bytes memory_limit_bytes",
    "MEMORY(bytes)": "memory_bytes",
    "NET I/O": "net_in_bytes net_out_bytes",
    "BLOCK I/O": "block_in_bytes block_out_bytes",
    "CPU %": "cpu_percent",
    "CPU(%)": "cpu_percent",
    "%CPU": "cpu_percent",
    "MEM %": "memory_percent",
    "MEMORY(%)": "memory_percent",
    "%MEM": "memory_percent",
    "CPU(cores)": "cpu_cores",
    "AGE": "age_seconds",
    "CREATED": "age_seconds",
    "UPDATED": "updated_seconds",
    "CURRENT STATE": "state_seconds",
    "LAST SEEN": "last_seen_seconds",
    "LAST SCHEDULE": "last_schedule_seconds",
    "DURATION": "duration_seconds",
    "TIME": "time_seconds",
    "P50": "p50_seconds",
    "P99": "p99_seconds",
    "MEDIAN": "median_seconds",
    "SLOWEST": "slowest_seconds",
    "PIDS": "pids_count",
    "RESTARTS": "restarts_count",
}
"""The names of the numbers in each column. A cell with two is `A / B` or `A (B)`."""


def numbers_of(row: Mapping[str, Any], columns: tuple[str, ...]) -> dict[str, float | None]:
    """Return the numbers in the texts of a row, except those whose names it has already."""
    numbers: dict[str, float | None] = {}
    for column in filter(_COLUMNS.__contains__, columns):
        texts = [*re.split(r" / | \(|\)", str(row.get(column, ""))), ""]
        for name, text in zip(_COLUMNS[column].split(), texts, strict=False):
            numbers[name] = _READERS[name.rpartition("_")[2]](text.strip())
    # Docker's records also have the time of creation, which is more exact than "2 weeks ago".
    if stamp := re.match(r"(\d{4}-[\d-]+[ T][\d:.]+) ?(Z|[+-][\d:]+)", str(row.get("CreatedAt"))):
        numbers["age_seconds"] = round(
            time.time() - datetime.fromisoformat(stamp[1] + stamp[2]).timestamp()
        )
    return {name: value for name, value in numbers.items() if name not in row}
