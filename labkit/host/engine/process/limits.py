"""Conversion of a HostConfig's resource limits to the core's ResourceLimits."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence

from labkit.host.engine.model.host_config import HostConfig, UpdateConfig
from labkit.host.isolation.cgroups.driver import PARENT_PREFIX
from labkit.host.isolation.spec import ResourceLimits, ThrottleDevice


def pod_cgroup_of(host: HostConfig) -> str:
    """Return the CgroupParent if it names a pod's cgroup, the only kind that has an effect."""
    return host.cgroup_parent if host.cgroup_parent.startswith(PARENT_PREFIX) else ""


def limits_of(host: HostConfig | UpdateConfig) -> ResourceLimits:
    """Return the resource limits of a HostConfig or an UpdateConfig."""
    base = ResourceLimits(
        memory_bytes=host.memory,
        memory_swap_bytes=host.memory_swap,
        memory_reservation_bytes=host.memory_reservation,
        nano_cpus=host.nano_cpus,
        cpu_quota_us=host.cpu_quota,
        cpu_period_us=host.cpu_period,
        cpu_shares=host.cpu_shares,
        cpuset_cpus=host.cpuset_cpus,
        cpuset_mems=host.cpuset_mems,
        pids=max(host.pids_limit or 0, 0),
        blkio_weight=host.blkio_weight,
    )
    if isinstance(host, UpdateConfig):
        return base

    def devices(rows: Sequence[object] | None) -> tuple[ThrottleDevice, ...]:
        return tuple(
            ThrottleDevice(str(getattr(row, "path", "")), int(getattr(row, "rate", 0)))
            for row in rows or ()
        )

    values = {name: getattr(base, name) for name in base.__slots__}
    values |= {
        "read_bps": devices(host.blkio_read_bps),
        "write_bps": devices(host.blkio_write_bps),
        "read_iops": devices(host.blkio_read_iops),
        "write_iops": devices(host.blkio_write_iops),
        "blkio_weight_devices": tuple(
            ThrottleDevice(row.path, row.weight) for row in host.blkio_weight_device or ()
        ),
        "memory_swappiness": -1 if host.memory_swappiness is None else host.memory_swappiness,
        "oom_kill_disable": bool(host.oom_kill_disable),
        "device_rules": _device_rules(host),
    }
    return ResourceLimits(**values)


def _device_rules(host: HostConfig) -> tuple[str, ...]:
    rules = list(host.device_cgroup_rules or ())
    if host.privileged:
        # The device cgroup's rule for all devices: read, write and mknod.
        rules.append("a *:* rwm")
    for device in host.devices or ():
        with contextlib.suppress(OSError):
            device_stat = os.stat(device.path_on_host)
            kind = "b" if (device_stat.st_mode & 0o170000) == 0o060000 else "c"
            major, minor = os.major(device_stat.st_rdev), os.minor(device_stat.st_rdev)
            rules.append(f"{kind} {major}:{minor} {device.permissions or 'rwm'}")
    return tuple(rules)
