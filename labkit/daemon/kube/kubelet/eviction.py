"""Node-pressure eviction: measures free memory and disk, and selects the pods to evict."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TypeAlias

from labkit.base.types import Json
from labkit.cluster.kube.kubelet.eviction import (
    Shortage,
    empty_dir_eviction_message,
    select_victim,
    shortages,
    storage_eviction_message,
)
from labkit.daemon.kube.kubelet.volumes import Volumes

Used: TypeAlias = Mapping[str, Mapping[str, Sequence[int]]]


class NodePressure:
    """The eviction manager of one node. `folder` is on the node's disk. All methods block."""

    def __init__(self, folder: Path, volumes: Volumes) -> None:
        self._data_dir = folder
        self._volumes = volumes

    def shortages(self, rules: str | None) -> list[Shortage]:
        """Return the eviction thresholds that are crossed now."""
        disk = os.statvfs(self._data_dir)
        free, total = disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize
        return list(shortages(rules, {"memory": _memory(), "nodefs": (free, total)}))

    def pods_to_evict(
        self,
        lacking: Sequence[Shortage],
        pods: Sequence[Json],
        used: Used,
        written: Mapping[str, Mapping[str, int]],
    ) -> dict[str, str]:
        """Return the eviction message for each pod to evict, by uid. A shortage evicts one pod.

        `written` has the sizes of the writable layers of the pods that limit them.
        """
        evictions = {}
        for pod in pods:
            uid, volumes = pod["metadata"]["uid"], pod["spec"].get("volumes") or ()
            has_limit = any((volume.get("emptyDir") or {}).get("sizeLimit") for volume in volumes)
            if has_limit or uid in written:
                sizes = self._volumes.sizes(pod)
                reason = empty_dir_eviction_message(pod, sizes)
                if reason := reason or storage_eviction_message(pod, written.get(uid, {}), sizes):
                    evictions[uid] = reason
        if lacking and not evictions and (selected := select_victim(lacking[0], pods, used)):
            evictions[selected[0]] = selected[1]
        return evictions


def _memory() -> tuple[int, int]:
    """Return the machine's available and total memory in bytes."""
    meminfo = {}
    for line in Path("/proc/meminfo").read_text().splitlines():
        name, _, rest = line.partition(":")
        meminfo[name] = int(rest.split()[0]) * 1024
    return meminfo["MemAvailable"], meminfo["MemTotal"]
