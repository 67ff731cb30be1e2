"""The number of replays that a machine can run at once.

A replay mostly waits for its lab, so that number can exceed the number of CPUs.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable
from pathlib import Path

from labkit.base.linux.available_memory import available_bytes, total_cores

_PROC = Path("/proc")
_JOBS_PER_CPU = 4
_SAMPLE_S = 2.0
_MIN_IDLE_SHARE = 0.35
_LAB_BYTES = 512 << 20


class Capacity:
    """The admission rule: one replay per CPU, and more while CPU time and memory are free."""

    def __init__(self, memory_bytes: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._cpus = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        self._clock = clock
        self._sampled_at, self._ticks = clock(), self._read_ticks()
        self._cores = min(math.ceil(total_cores(_PROC)), len(self._cpus))
        fitting = available_bytes(_PROC) // (memory_bytes + _LAB_BYTES)
        # Under a CPU quota, the machine's idle time is not ours to use.
        jobs_per_core = _JOBS_PER_CPU if self._cores == len(self._cpus) else 1
        self.max_jobs = max(self._cores, min(fitting, jobs_per_core * self._cores))

    def has_room(self, running: int) -> bool:
        """Return whether another replay may start.

        Beyond one per CPU, at most one starts per sample, so that the next sample shows its load.
        """
        has_own_cpu, age_s = running < self._cores, self._clock() - self._sampled_at
        if not has_own_cpu and age_s < _SAMPLE_S:
            return False
        idle_before, total_before = self._ticks
        idle, total = self._ticks = self._read_ticks()
        self._sampled_at = self._clock()
        return has_own_cpu or idle - idle_before > _MIN_IDLE_SHARE * (total - total_before)

    def _read_ticks(self) -> tuple[int, int]:
        """Return the idle and the total time of the CPUs that this process may use."""
        idle = total = 0
        for line in (_PROC / "stat").read_text().splitlines():
            name, *ticks = line.split()
            if name in self._cpus:
                idle += int(ticks[3])
                total += sum(map(int, ticks[:8]))
        return idle, total
