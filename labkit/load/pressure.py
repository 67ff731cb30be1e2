"""The periods in which this machine was overloaded, or a replica was held at its CPU limit.

Linux's pressure stall information counts a throttled process as one that waits for a processor.
A replica at its own limit therefore raises the pressure of an idle machine.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from labkit.load.record import LoadRecord, Replica

_INTERVAL_S = 1.0
_LIMITS = {"cpu": ("some", 0.8), "memory": ("full", 0.3), "io": ("full", 0.5)}
"""The share of the time for which some or all processes may wait for a resource."""
_CPU_PERIOD_S = 0.1
_THROTTLED_SHARE = 0.5
"""A replica is at its limit if it reaches it in this share of the scheduler's periods."""
_IDLE_SHARE = 0.1


class Sample(NamedTuple):
    """The kernel's counters at one moment."""

    at: float
    waited_s: Mapping[str, float]
    idle_ticks: int
    all_ticks: int
    throttled_periods: Mapping[str, int]
    """By the replica's name."""


async def watch_pressure(record: LoadRecord, throttled_periods: Callable[[Replica], int]) -> None:
    """Record each second of overload and of throttling, until cancelled."""

    def sample() -> Sample:
        waited_s = {resource: _waited_s(resource, _LIMITS[resource][0]) for resource in _LIMITS}
        periods = {replica.name: throttled_periods(replica) for replica in record.current()}
        return Sample(time.time(), waited_s, *_cpu_ticks(), periods)

    before = sample()
    while True:
        await asyncio.sleep(_INTERVAL_S)
        after = sample()
        add_period(record, before, after)
        before = after


def overload_meter() -> Callable[[], bool]:
    """Return a function that tells whether the machine was overloaded, on average, since now."""
    started = time.monotonic()
    before = {resource: _waited_s(resource, scope) for resource, (scope, _) in _LIMITS.items()}
    return lambda: any(
        _waited_s(resource, scope) - before[resource] > limit * (time.monotonic() - started)
        for resource, (scope, limit) in _LIMITS.items()
    )


def add_period(record: LoadRecord, before: Sample, after: Sample) -> None:
    """Record whether the machine was overloaded, or a replica throttled, between two samples."""
    period, elapsed_s = (before.at, after.at), after.at - before.at
    is_any_throttled = False
    for name, count in after.throttled_periods.items():
        increase = count - before.throttled_periods.get(name, count)
        if increase * _CPU_PERIOD_S >= _THROTTLED_SHARE * elapsed_s:
            record.throttled.setdefault(name, []).append(period)
            is_any_throttled = True
    idle_ticks, all_ticks = after.idle_ticks - before.idle_ticks, after.all_ticks - before.all_ticks
    for resource, (_, limit) in _LIMITS.items():
        if resource == "cpu" and is_any_throttled and idle_ticks > _IDLE_SHARE * all_ticks:
            continue
        if after.waited_s[resource] - before.waited_s[resource] > limit * elapsed_s:
            record.overloads.append(period)
            return


def _waited_s(resource: str, scope: str) -> float:
    try:
        lines = Path("/proc/pressure", resource).read_text().splitlines()
    except OSError:  # only the sender's delays then show an overload
        return 0.0
    return sum(int(line.rpartition("=")[2]) for line in lines if line.startswith(scope)) / 1e6


def _cpu_ticks() -> tuple[int, int]:
    """Return for how long the processors have been idle or waited for I/O, and their whole time."""
    try:
        ticks = [int(field) for field in Path("/proc/stat").read_text().split(maxsplit=9)[1:9]]
    except OSError:
        return 0, 0
    return ticks[3] + ticks[4], sum(ticks)
