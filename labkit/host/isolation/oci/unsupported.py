"""Detection of config.json settings that this runtime does not support; each is reported by name.

Unsupported settings that a container depends on are rejected where they are parsed (bundle.py).
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from labkit.host.isolation.oci.mounts import SUPERBLOCK_OPTIONS

_PRIORITIES = "the process inherits the priorities of its parent"
_REMOVED_FROM_KERNEL = "the kernel no longer has this limit"
UNSUPPORTED: Mapping[str, str] = {
    "process.commandLine": "it applies only to Windows",
    "process.user.username": "it applies only to Windows; use uid",
    "process.scheduler": _PRIORITIES,
    "process.ioPriority": _PRIORITIES,
    "process.execCPUAffinity": "use linux.resources.cpu.cpus",
    "linux.memoryPolicy": "use linux.resources.cpu.mems",
    "linux.netDevices": "interfaces are moved by a hook",
    "linux.rootfsPropagation": "mounts in the container do not propagate to the host",
    "linux.seccomp.flags": "the filter is loaded without them",
    "linux.seccomp.listenerPath": "seccomp notifications are not supported",
    "linux.seccomp.listenerMetadata": "seccomp notifications are not supported",
    "linux.resources.blockIO.leafWeight": _REMOVED_FROM_KERNEL,
    "linux.resources.blockIO.weightDevice": "use blockIO.weight, which applies to every device",
    "linux.resources.cpu.burst": "use linux.resources.unified with cpu.max.burst",
    "linux.resources.cpu.idle": "use linux.resources.unified with cpu.idle",
    "linux.resources.cpu.realtimePeriod": "there are no real-time processes in a container",
    "linux.resources.cpu.realtimeRuntime": "there are no real-time processes in a container",
    "linux.resources.hugepageLimits": "use linux.resources.unified with hugetlb.SIZE.max",
    "linux.resources.memory.checkBeforeUpdate": "the kernel decides how much memory it can reclaim",
    "linux.resources.memory.kernel": _REMOVED_FROM_KERNEL,
    "linux.resources.memory.kernelTCP": _REMOVED_FROM_KERNEL,
    "linux.resources.memory.swappiness": "the host's value applies",
    "linux.resources.memory.useHierarchy": "cgroups are always hierarchical",
    "linux.resources.network": "packets are not marked by cgroup",
    "linux.resources.rdma": "use linux.resources.unified with rdma.max",
}
"""The reason that each field has no effect, or an alternative, by its path in config.json."""

_DEFAULT_VALUES = {
    "linux.rootfsPropagation": ("private", "rprivate", "slave", "rslave"),
    "linux.resources.memory.useHierarchy": (True,),
}
"""Values that request the default behaviour and need no warning."""


def _value(config: Mapping[str, Any], path: str) -> Any:
    value: Any = config
    for key in path.split("."):
        value = value.get(key) if isinstance(value, Mapping) else None
    return value


def unsupported(config: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each unsupported field that is set."""
    for path, reason in UNSUPPORTED.items():
        value = _value(config, path)
        if value and value not in _DEFAULT_VALUES.get(path, ()):
            yield f"{path} has no effect: {reason}"
    yield from _mounts(config.get("mounts") or ())
    yield from _devices(_value(config, "linux.devices") or ())


def _mounts(entries: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for entry in entries:
        options = set(entry.get("options") or ())
        ignored: tuple[str, ...]
        if not options.isdisjoint({"bind", "rbind"}) or entry.get("type") == "bind":
            values = (option for option in options if "=" in option)
            ignored = (*SUPERBLOCK_OPTIONS, *values)
            reason = "a bind mount has the settings of its file system"
        else:
            ignored, reason = ("iversion", "mand"), "the kernel no longer supports it"
        for ignored_option in sorted(options.intersection(ignored)):
            yield f"mounts: {entry.get('destination')}: {ignored_option} has no effect: {reason}"


def _devices(entries: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield a warning for each device whose requested mode or owner differs from the
    host's node.
    """
    for entry in entries:
        path = str(entry.get("path"))
        try:
            node_stat = os.stat(path)
        except OSError:
            continue
        host_attributes = {
            "fileMode": stat.S_IMODE(node_stat.st_mode),
            "uid": node_stat.st_uid,
            "gid": node_stat.st_gid,
        }
        for key, value in host_attributes.items():
            requested = entry.get(key)
            # Some callers include the file type bits in fileMode.
            if requested is not None and requested != value and requested != value | stat.S_IFCHR:
                yield f"linux.devices: {path} keeps the {key} that it has on the host"
