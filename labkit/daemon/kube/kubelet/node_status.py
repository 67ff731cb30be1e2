"""The Node status that a kubelet reports: capacity, versions, images and conditions."""

from __future__ import annotations

import platform
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json

# The defaults of the kubelet's maxPods and nodeStatusMaxImages.
_PODS_MAX = 110
_IMAGES_MAX = 50
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_SUFFICIENT = "kubelet has sufficient {} available"
_CONDITIONS = (
    ("MemoryPressure", "False", "KubeletHasSufficientMemory", _SUFFICIENT.format("memory")),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", _SUFFICIENT.format("PID")),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
)  # fmt: skip


_PRESSURE_CONDITIONS = {
    "memory": ("MemoryPressure", "KubeletHasInsufficientMemory",
               "kubelet has insufficient memory available"),
    "ephemeral-storage": ("DiskPressure", "KubeletHasDiskPressure", "kubelet has disk pressure"),
}  # fmt: skip


def pressures(conditions: Sequence[Json]) -> set[str]:
    """Return the types of the pressure conditions that are true."""
    return {
        item["type"]
        for item in conditions
        if item["type"].endswith("Pressure") and item["status"] == "True"
    }


def conditions(
    now: float, known: Sequence[Json] = (), lacking: Sequence[str] = ()
) -> list[dict[str, Any]]:
    """Return the conditions of a live node. Unchanged ones keep their lastTransitionTime."""
    under_pressure = {
        type_: ("True", *details)
        for type_, *details in (_PRESSURE_CONDITIONS[resource] for resource in lacking)
    }
    before = {item["type"]: item for item in known}
    node_conditions = []
    for type_, *healthy in _CONDITIONS:
        status, reason, message = under_pressure.get(type_, healthy)
        old = before.get(type_) or {}
        transition_time = old.get("lastTransitionTime") if old.get("status") == status else None
        node_conditions.append(
            {
                "type": type_,
                "status": status,
                "lastHeartbeatTime": stamp(now),
                "lastTransitionTime": transition_time or stamp(now),
                "reason": reason,
                "message": message,
            }
        )
    return node_conditions


def node_status(
    name: str, address: str, info: Json, images: Sequence[Json], disk_bytes: int, version: str
) -> dict[str, Any]:
    """Build a node's status, without conditions, from its engine's information."""
    capacity = {
        "cpu": str(info["NCPU"]),
        "ephemeral-storage": f"{disk_bytes // 1024}Ki",
        "hugepages-1Gi": "0",
        "hugepages-2Mi": "0",
        "memory": f"{info['MemTotal'] // 1024}Ki",
        "pods": str(_PODS_MAX),
    }
    image_list = [
        {
            "names": [*(item.get("RepoDigests") or ()), *(item.get("RepoTags") or ())],
            "sizeBytes": item["Size"],
        }
        for item in images
        if item.get("RepoTags")
    ]
    image_list.sort(key=lambda item: -item["sizeBytes"])
    return {
        "capacity": capacity,
        "allocatable": capacity,
        "addresses": [
            {"type": "InternalIP", "address": address},
            {"type": "Hostname", "address": name},
        ],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
        "features": {"supplementalGroupsPolicy": True},
        "images": image_list[:_IMAGES_MAX],
        "nodeInfo": {
            "architecture": architecture(),
            "bootID": _read_line("/proc/sys/kernel/random/boot_id"),
            "containerRuntimeVersion": f"docker://{info['ServerVersion']}",
            "kernelVersion": info["KernelVersion"],
            "kubeProxyVersion": version,
            "kubeletVersion": version,
            "machineID": str(info["ID"]).replace("-", "").replace(":", "").lower()[:32],
            "operatingSystem": "linux",
            "osImage": info["OperatingSystem"],
            "systemUUID": str(info["ID"]),
        },
    }


def architecture() -> str:
    """Return the machine's architecture under its Go name (GOARCH)."""
    return _ARCHITECTURES.get(platform.machine(), platform.machine())


def _read_line(path: str) -> str:
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""
