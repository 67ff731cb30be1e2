"""Background sampling of running containers while a client is requesting stats.

`docker stats` shows rates, which need two samples. dockerd takes them a second apart on request.
Here the first request starts a sampler that runs for a while, so that the next request finds its
first sample ready. The kernel's counters never reset, so any interval between samples is equally
exact.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.reports.processes import Processes


_PERIOD_S = 1.0
_IDLE_TIMEOUT_S = 20.0
_FIRST_GAP_S = 0.25
"""The interval between two samples when no earlier sample is available."""
_MIN_GAP_S = 0.2
_FRESH_S = 1.2
_STALE_S = 3.0
_CONCURRENCY = 8


@dataclass(frozen=True, slots=True)
class _Samples:
    """The newest sample of one container, its time, and the previous sample."""

    at_s: float
    newest: JsonDict
    older: JsonDict | None = None


class StatsSampler:
    """The stats sampler of one host, like dockerd's stats collector."""

    def __init__(self, containers: ContainerTable, tasks: Tasks, processes: Processes) -> None:
        self._containers = containers
        self._tasks = tasks
        self._processes = processes
        self._latest: dict[str, _Samples] = {}
        self._last_request_s = 0.0
        self._task: asyncio.Task[None] | None = None

    async def pair(self, reference: str) -> tuple[JsonDict, JsonDict]:
        """Return two samples, the older first. They are equal for a stopped container."""
        container = self._containers.find(reference)
        self._last_request_s = time.monotonic()
        if self._task is None or self._task.done():
            self._task = self._tasks.spawn(self._run(), "sample containers")
        samples = self._latest.get(container.id)
        age_s = time.monotonic() - samples.at_s if samples else 0.0
        if samples is not None and samples.older is not None and age_s <= _FRESH_S:
            return samples.older, samples.newest
        if samples is None or age_s > _STALE_S:
            samples = await self._take_sample(container.id)
            if container.state.is_live:
                await asyncio.sleep(_FIRST_GAP_S)
        elif age_s < _MIN_GAP_S:
            await asyncio.sleep(_MIN_GAP_S - age_s)
        # If the container was removed in the meantime, this raises NotFound like any other call.
        return samples.newest, await self._processes.stats(container.id)

    async def _take_sample(self, identifier: str) -> _Samples:
        sample = await self._processes.stats(identifier)
        previous = self._latest.get(identifier)
        samples = _Samples(time.monotonic(), sample, previous.newest if previous else None)
        self._latest[identifier] = samples
        return samples

    async def _run(self) -> None:
        try:
            while time.monotonic() - self._last_request_s < _IDLE_TIMEOUT_S:
                await self._sample_all()
                await asyncio.sleep(_PERIOD_S)
        finally:
            self._latest.clear()

    async def _sample_all(self) -> None:
        semaphore = asyncio.Semaphore(_CONCURRENCY)
        live = [
            container.id for container in self._containers.by_id.values() if container.state.is_live
        ]

        async def sample_container(identifier: str) -> None:
            async with semaphore:
                with contextlib.suppress(LabkitError, OSError):
                    await self._take_sample(identifier)

        await asyncio.gather(*(sample_container(identifier) for identifier in live))
        for stale_id in self._latest.keys() - set(live):
            del self._latest[stale_id]
