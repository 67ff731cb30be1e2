"""Conversion of linux.resources in config.json to labkit's limits (config-linux.md, control
groups).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.spec import ResourceLimits, ThrottleDevice


def _number(data: Mapping[str, Any], key: str) -> int:
    value = data.get(key)
    if value is None:
        return 0
    if not isinstance(value, int) or isinstance(value, bool):
        raise InvalidParameter(f"invalid resources: {key} is not a number: {value!r}")
    return value


def _throttles(block: Mapping[str, Any], key: str) -> tuple[ThrottleDevice, ...]:
    return tuple(
        ThrottleDevice(f"/dev/block/{device['major']}:{device['minor']}", int(device["rate"]))
        for device in block.get(key) or ()
    )


def device_rules_from(rules: Sequence[Mapping[str, Any]] | None) -> tuple[str, ...]:
    """Return the device rules allowed in addition to the defaults; `a *:* rwm` allows all devices.

    Rules are applied in order: a deny-all rule cancels all earlier ones.
    """
    allowed: list[str] = []
    for rule in rules or ():
        kind = str(rule.get("type") or "a")
        numbers = [rule.get(name) for name in ("major", "minor")]
        texts = ["*" if number is None or number < 0 else str(number) for number in numbers]
        line = f"{kind} {':'.join(texts)} {rule.get('access') or 'rwm'}"
        matches_all = kind == "a"
        if not rule.get("allow"):
            allowed = (
                []
                if matches_all
                else [allowed_rule for allowed_rule in allowed if allowed_rule != line]
            )
        elif matches_all:
            allowed = ["a *:* rwm"]
        else:
            allowed.append(line)
    return tuple(allowed)


def limits_from(resources: Mapping[str, Any] | None, *, devices: bool = True) -> ResourceLimits:
    """Return the limits of a new container. Without device rules all devices are allowed, as in
    runc.
    """
    data = resources or {}
    memory, cpu = data.get("memory") or {}, data.get("cpu") or {}
    block, pids = data.get("blockIO") or {}, data.get("pids") or {}
    limit = _number(memory, "limit")
    swap = _number(memory, "swap")
    rules = data.get("devices")
    return ResourceLimits(
        memory_bytes=limit,
        # The specification has no default; runc leaves swap unchanged.
        memory_swap_bytes=swap or (-1 if limit > 0 else 0),
        memory_reservation_bytes=_number(memory, "reservation"),
        oom_kill_disable=bool(memory.get("disableOOMKiller")),
        cpu_quota_us=_number(cpu, "quota"),
        cpu_period_us=_number(cpu, "period"),
        cpu_shares=_number(cpu, "shares"),
        cpuset_cpus=str(cpu.get("cpus") or ""),
        cpuset_mems=str(cpu.get("mems") or ""),
        pids=_number(pids, "limit"),
        blkio_weight=_number(block, "weight"),
        read_bps=_throttles(block, "throttleReadBpsDevice"),
        write_bps=_throttles(block, "throttleWriteBpsDevice"),
        read_iops=_throttles(block, "throttleReadIOPSDevice"),
        write_iops=_throttles(block, "throttleWriteIOPSDevice"),
        device_rules=device_rules_from(rules) if devices and rules else ("a *:* rwm",),
    )


def merge_resources(
    old: Mapping[str, Any], change: Mapping[str, Any]
) -> tuple[dict[str, Any], ResourceLimits]:
    """Return the merged resources after `update`, and the limits that must be written."""
    merged: dict[str, Any] = {key: dict(value) for key, value in old.items() if key != "devices"}
    if "devices" in old:
        merged["devices"] = old["devices"]
    for group, values in change.items():
        if group == "devices":
            continue
        if isinstance(values, Mapping):
            merged.setdefault(group, {}).update(values)
    limits = limits_from(change, devices=False)
    if "memory" in change and "swap" not in change["memory"]:
        limits = replace(limits, memory_swap_bytes=_number(merged["memory"], "swap") or -1)
    return merged, limits
