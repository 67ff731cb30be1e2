"""Translation of Docker's resource limits into cgroup v1 and v2 file contents.

Pure functions: they return settings, and warnings for limits that the host cannot enforce.
v1 files: Documentation/admin-guide/cgroup-v1 of the kernel; v2: admin-guide/cgroup-v2.rst.
"""

from __future__ import annotations

import math
import os
import stat
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.cgroups.devices import parse_device_rule
from labkit.host.isolation.defaults import DEFAULT_DEVICE_RULES
from labkit.host.isolation.spec import ResourceLimits, ThrottleDevice

DEFAULT_CPU_PERIOD_US = 100_000
_DISCARDED = "or the cgroup is not mounted."


@dataclass(frozen=True, slots=True)
class Setting:
    """One write of `value` to `file` in the cgroup's directory for `controller`.

    `missing` is the warning for when the file does not exist or the write is denied; if it is
    empty, that is an error.
    """

    controller: str
    file: str
    value: str
    missing: str = ""
    bfq_value: str = field(default="", compare=False)
    """The weight for the bfq scheduler's file, whose scale ends at 1000 like Docker's."""


def _unsupported_warning(feature: str, consequence: str) -> str:
    return f"Your kernel does not support {feature} {_DISCARDED} {consequence}"


NO_MEMORY = _unsupported_warning("memory limit capabilities", "Limitation discarded.")
NO_SWAP = _unsupported_warning("swap limit capabilities", "Memory limited without swap.")
NO_RESERVATION = _unsupported_warning("memory soft limit capabilities", "Limitation discarded.")
NO_SWAPPINESS = _unsupported_warning(
    "memory swappiness capabilities", "Memory swappiness discarded."
)
NO_OOM_DISABLE = "Your kernel does not support OomKillDisable. OomKillDisable discarded."
OOM_DISABLE_UNLIMITED = (
    "OOM killer is disabled for the container, but no memory limit is set, "
    "this can result in the system running out of resources."
)
NO_SHARES = _unsupported_warning("CPU shares", "Shares discarded.")
NO_QUOTA = _unsupported_warning("CPU CFS scheduler", "Quota discarded.")
NO_CPUSET = _unsupported_warning("cpuset", "Cpuset discarded.")
NO_PIDS = _unsupported_warning("PIDs limit capabilities", "PIDs limit discarded.")
NO_DEVICES = "Devices cannot be restricted on this host: the operation is not permitted."
NO_WEIGHT = _unsupported_warning("Block I/O weight", "Weight discarded.")
NO_DEVICE_WEIGHT = _unsupported_warning("Block I/O weight_device", "Weight-device discarded.")
_NO_THROTTLE = {
    "read_bps": _unsupported_warning(
        "BPS Block I/O read limit", "Block I/O BPS read limit discarded."
    ),
    "write_bps": _unsupported_warning(
        "BPS Block I/O write limit", "Block I/O BPS write limit discarded."
    ),
    "read_iops": _unsupported_warning(
        "IOPS Block read limit", "Block I/O IOPS read limit discarded."
    ),
    "write_iops": _unsupported_warning(
        "IOPS Block write limit", "Block I/O IOPS write limit discarded."
    ),
}
_THROTTLE_V2 = {
    "read_bps": "rbps",
    "write_bps": "wbps",
    "read_iops": "riops",
    "write_iops": "wiops",
}


def without_memory_warnings(warnings: Iterable[str]) -> list[str]:
    """Return the warnings that remain where the memory watcher enforces the memory limit."""
    return [warning for warning in warnings if warning not in (NO_MEMORY, NO_SWAP)]


def swap_total(limits: ResourceLimits) -> int | None:
    """Return the limit on memory plus swap: -1 for unlimited, None to leave it unchanged.

    Docker doubles the memory limit if no swap limit is given.
    """
    if limits.memory_swap_bytes:
        return limits.memory_swap_bytes
    return limits.memory_bytes * 2 if limits.memory_bytes > 0 else None


def cpu_quota_and_period(limits: ResourceLimits) -> tuple[int, int] | None:
    """Return the CPU quota (-1 for unlimited) and period in microseconds, or None if neither is
    set.
    """
    if limits.nano_cpus:
        period = limits.cpu_period_us or DEFAULT_CPU_PERIOD_US
        # The kernel rejects a quota below one millisecond (scheduler/sched-bwc.rst).
        return max(limits.nano_cpus * period // 1_000_000_000, 1000), period
    if limits.cpu_quota_us or limits.cpu_period_us:
        return limits.cpu_quota_us or -1, limits.cpu_period_us or DEFAULT_CPU_PERIOD_US
    return None


def shares_to_weight(shares: int) -> int:
    """Convert cpu.shares (2 to 262144) to cpu.weight (1 to 10000); the default 1024 maps to 100.

    The curve that OCI runtimes agreed on in 2025: quadratic in log2(shares), through (2, 1),
    (1024, 100) and (262144, 10000). The older linear one gave the default container 39.
    """
    if shares <= 2:
        return 1
    if shares >= 262_144:
        return 10_000
    power = math.log2(shares)
    return min(math.ceil(10 ** ((power * power + 125 * power) / 612 - 7 / 34)), 10_000)


def _block_weight_v2(weight: int) -> int:
    """Scale Docker's block I/O weight (10 to 1000) to io.weight (1 to 10000)."""
    return 1 + (weight - 10) * 9999 // 990


def _device_number(path: str) -> tuple[int, int]:
    try:
        device_stat = os.stat(path)
    except OSError as error:
        raise InvalidParameter(
            f'error setting device throttle: stat "{path}": {(error.strerror or "").lower()}'
        ) from None
    if not stat.S_ISBLK(device_stat.st_mode):
        raise InvalidParameter(f"error setting device throttle: {path} is not a block device")
    return os.major(device_stat.st_rdev), os.minor(device_stat.st_rdev)


DeviceNumber = Callable[[str], tuple[int, int]]


def _throttles(limits: ResourceLimits) -> Iterable[tuple[str, tuple[ThrottleDevice, ...]]]:
    yield "read_bps", limits.read_bps
    yield "write_bps", limits.write_bps
    yield "read_iops", limits.read_iops
    yield "write_iops", limits.write_iops


def device_rules(limits: ResourceLimits) -> tuple[str, ...] | None:
    """Return the device allow list, or None if all devices are allowed (`a *:* rwm`,
    privileged).
    """
    if any(rule.split()[:1] == ["a"] for rule in limits.device_rules):
        return None
    return DEFAULT_DEVICE_RULES + tuple(limits.device_rules)


def device_settings(limits: ResourceLimits) -> list[Setting]:
    """Return the writes for the v1 devices controller. Raises InvalidParameter for a bad rule."""
    rules = device_rules(limits)
    if rules is None:
        return []
    for rule in rules:
        parse_device_rule(rule)
    return [
        Setting("devices", "devices.deny", "a", NO_DEVICES),
        *(Setting("devices", "devices.allow", rule, NO_DEVICES) for rule in rules),
    ]


def settings_v1(
    limits: ResourceLimits, *, device_number: DeviceNumber = _device_number
) -> list[Setting]:
    """Return the v1 writes, in the order in which the kernel accepts them for a new cgroup."""
    settings: list[Setting] = []
    if limits.memory_bytes:
        settings.append(
            Setting("memory", "memory.limit_in_bytes", str(limits.memory_bytes), NO_MEMORY)
        )
    total = swap_total(limits)
    if total is not None:
        settings.append(Setting("memory", "memory.memsw.limit_in_bytes", str(total), NO_SWAP))
    if limits.memory_reservation_bytes:
        value = str(limits.memory_reservation_bytes)
        settings.append(Setting("memory", "memory.soft_limit_in_bytes", value, NO_RESERVATION))
    if limits.memory_swappiness >= 0:
        value = str(limits.memory_swappiness)
        settings.append(Setting("memory", "memory.swappiness", value, NO_SWAPPINESS))
    if limits.oom_kill_disable:
        settings.append(Setting("memory", "memory.oom_control", "1", NO_OOM_DISABLE))
    bandwidth = cpu_quota_and_period(limits)
    if bandwidth is not None:
        settings.append(Setting("cpu", "cpu.cfs_period_us", str(bandwidth[1]), NO_QUOTA))
        settings.append(Setting("cpu", "cpu.cfs_quota_us", str(bandwidth[0]), NO_QUOTA))
    if limits.cpu_shares:
        settings.append(Setting("cpu", "cpu.shares", str(limits.cpu_shares), NO_SHARES))
    settings.extend(_cpuset(limits))
    if limits.pids:
        settings.append(Setting("pids", "pids.max", _or_max(limits.pids), NO_PIDS))
    if limits.blkio_weight:
        settings.append(Setting("blkio", "blkio.weight", str(limits.blkio_weight), NO_WEIGHT))
    for device in limits.blkio_weight_devices:
        major, minor = device_number(device.path)
        value = f"{major}:{minor} {device.rate}"
        settings.append(Setting("blkio", "blkio.weight_device", value, NO_DEVICE_WEIGHT))
    for kind, devices in _throttles(limits):
        direction, unit = kind.split("_")
        for device in devices:
            major, minor = device_number(device.path)
            name = f"blkio.throttle.{direction}_{unit}_device"
            value = f"{major}:{minor} {device.rate}"
            settings.append(Setting("blkio", name, value, _NO_THROTTLE[kind]))
    return settings


def settings_v2(
    limits: ResourceLimits, *, device_number: DeviceNumber = _device_number
) -> list[Setting]:
    """Return the v2 writes. memory.swap.max counts swap alone, unlike the sum in Docker and v1."""
    settings: list[Setting] = []
    if limits.memory_bytes:
        settings.append(Setting("memory", "memory.max", _or_max(limits.memory_bytes), NO_MEMORY))
    total = swap_total(limits)
    if total is not None:
        swap = "max" if total < 0 else str(max(total - max(limits.memory_bytes, 0), 0))
        settings.append(Setting("memory", "memory.swap.max", swap, NO_SWAP))
    if limits.memory_reservation_bytes:
        value = _or_max(limits.memory_reservation_bytes)
        settings.append(Setting("memory", "memory.low", value, NO_RESERVATION))
    bandwidth = cpu_quota_and_period(limits)
    if bandwidth is not None:
        quota = "max" if bandwidth[0] < 0 else str(bandwidth[0])
        settings.append(Setting("cpu", "cpu.max", f"{quota} {bandwidth[1]}", NO_QUOTA))
    if limits.cpu_shares:
        weight = str(shares_to_weight(limits.cpu_shares))
        settings.append(Setting("cpu", "cpu.weight", weight, NO_SHARES))
    settings.extend(_cpuset(limits))
    if limits.pids:
        settings.append(Setting("pids", "pids.max", _or_max(limits.pids), NO_PIDS))
    if limits.blkio_weight:
        value = str(_block_weight_v2(limits.blkio_weight))
        settings.append(Setting("io", "io.weight", value, NO_WEIGHT, str(limits.blkio_weight)))
    for device in limits.blkio_weight_devices:
        major, minor = device_number(device.path)
        value = f"{major}:{minor} {_block_weight_v2(device.rate)}"
        bfq_value = f"{major}:{minor} {device.rate}"
        settings.append(Setting("io", "io.weight", value, NO_DEVICE_WEIGHT, bfq_value))
    for kind, devices in _throttles(limits):
        for device in devices:
            major, minor = device_number(device.path)
            value = f"{major}:{minor} {_THROTTLE_V2[kind]}={device.rate or 'max'}"
            settings.append(Setting("io", "io.max", value, _NO_THROTTLE[kind]))
    return settings


def _cpuset(limits: ResourceLimits) -> Iterable[Setting]:
    if limits.cpuset_cpus:
        yield Setting("cpuset", "cpuset.cpus", limits.cpuset_cpus, NO_CPUSET)
    if limits.cpuset_mems:
        yield Setting("cpuset", "cpuset.mems", limits.cpuset_mems, NO_CPUSET)


def _or_max(value: int) -> str:
    return "max" if value < 0 else str(value)


def unenforceable(
    limits: ResourceLimits,
    controllers: Collection[str],
    *,
    version: int | None,
    swap: bool = True,
    weight: bool = True,
) -> list[str]:
    """Return Docker's warning for each requested limit that these controllers cannot enforce.

    `version` is None if there are no cgroups; `swap` and `weight` indicate whether the kernel
    accounts swap and has a proportional block I/O scheduler.
    """
    checks: tuple[tuple[object, bool, str], ...] = (
        (limits.memory_bytes > 0, "memory" in controllers, NO_MEMORY),
        (limits.memory_swap_bytes > 0, "memory" in controllers and swap, NO_SWAP),
        (limits.memory_reservation_bytes, "memory" in controllers, NO_RESERVATION),
        (limits.memory_swappiness >= 0, "memory" in controllers and version == 1, NO_SWAPPINESS),
        (limits.oom_kill_disable, "memory" in controllers and version == 1, NO_OOM_DISABLE),
        (limits.cpu_shares, "cpu" in controllers, NO_SHARES),
        (cpu_quota_and_period(limits), "cpu" in controllers, NO_QUOTA),
        (limits.cpuset_cpus or limits.cpuset_mems, "cpuset" in controllers, NO_CPUSET),
        (limits.pids > 0, "pids" in controllers, NO_PIDS),
        (limits.blkio_weight, "io" in controllers and weight, NO_WEIGHT),
        (limits.blkio_weight_devices, "io" in controllers and weight, NO_DEVICE_WEIGHT),
        *(
            (devices, "io" in controllers, _NO_THROTTLE[kind])
            for kind, devices in _throttles(limits)
        ),
    )
    warnings = [warning for requested, supported, warning in checks if requested and not supported]
    if limits.oom_kill_disable and limits.memory_bytes <= 0 and NO_OOM_DISABLE not in warnings:
        warnings.append(OOM_DISABLE_UNLIMITED)
    return warnings
