"""The resource usage of a node's pods, from two readings of the kernel's counters."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from typing import Any, Protocol

from labkit.base.errors import LabkitError
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.eviction import storage_limits
from labkit.daemon.workloads.containers import Containers


class StatsPort(Protocol):
    """The part of an engine's container API that Meter needs."""

    async def inspect(self, reference: str, *, size: bool = False) -> Json: ...
    async def stats(self, reference: str) -> dict[str, Any]: ...


class Meter:
    """The usage meter of one node's containers. A container's first reading gives no rate."""

    def __init__(self, containers: Containers, engine: StatsPort) -> None:
        self._containers = containers
        self._engine = engine
        self._before: dict[str, tuple[float, int]] = {}
        self.is_partial = False
        """True if any container was read for the first time and has no rate yet."""

    async def read(self) -> dict[str, dict[str, list[int]]]:
        """Return each container's CPU in nanocores and memory in bytes, by pod uid."""
        usage: dict[str, dict[str, list[int]]] = {}
        readings: dict[str, tuple[float, int]] = {}
        try:
            containers = await self._containers.find("io.kubernetes.pod.uid")
        except LabkitError:
            return usage
        for container in containers:
            name = container.labels.get("io.kubernetes.container.name", "POD")
            if container.status != "running" or name == "POD":
                continue
            with contextlib.suppress(LabkitError, OSError):  # the container may have exited
                sample = await self._engine.stats(container.id)
                if not (sample.get("memory_stats") or {}).get("usage"):
                    continue  # it has no cgroup, or has just exited
                read_at, used_ns = time.monotonic(), _cpu_ns(sample)
                readings[container.id] = read_at, used_ns
                if container.id in self._before:
                    since, before_ns = self._before[container.id]
                    rate = int(max(0, used_ns - before_ns) / max(read_at - since, 0.001))
                    pod = usage.setdefault(container.labels["io.kubernetes.pod.uid"], {})
                    pod[name] = [rate, working_set_bytes(sample)]
        self.is_partial = not readings.keys() <= self._before.keys()
        self._before = readings
        return usage

    async def written_bytes(self, pods: Sequence[Json]) -> dict[str, dict[str, int]]:
        """Return the size of each writable layer, by pod uid, for the pods with a limit on it."""
        written: dict[str, dict[str, int]] = {}
        for pod in filter(storage_limits, pods):
            uid = pod["metadata"]["uid"]
            with contextlib.suppress(LabkitError, OSError):  # a container may have been removed
                for container in await self._containers.find(f"io.kubernetes.pod.uid={uid}"):
                    name = container.labels.get("io.kubernetes.container.name", "POD")
                    if container.status == "running" and name != "POD":
                        details = await self._engine.inspect(container.id, size=True)
                        written.setdefault(uid, {})[name] = details["SizeRw"]
        return written


def _cpu_ns(sample: Json) -> int:
    return int(((sample.get("cpu_stats") or {}).get("cpu_usage") or {}).get("total_usage") or 0)


def working_set_bytes(sample: Json) -> int:
    """Return the working set: the usage without the page cache that can be reclaimed at once."""
    memory = sample.get("memory_stats") or {}
    detail = memory.get("stats") or {}
    # The first name is cgroup v2's. Cgroup v1 has both; the second includes child groups.
    cache = detail.get("inactive_file", detail.get("total_inactive_file", 0))
    return max(0, int(memory.get("usage") or 0) - int(cache))
