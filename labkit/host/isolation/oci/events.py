"""`labkit-oci events`: a container's counters and out-of-memory kills, in runc's JSON."""

from __future__ import annotations

import json
import re
import select
import sys
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.cgroups import Cgroup
from labkit.host.isolation.oci.cgroups import group_of
from labkit.host.isolation.oci.state import STOPPED, ContainerRecord
from labkit.host.isolation.oci.statistics import statistics

_OOM_POLL_S = 0.5
_UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0}


def _seconds(text: str) -> float:
    parts = re.findall(r"(\d+(?:\.\d+)?)(ms|s|m|h)", text)
    total = sum(float(number) * _UNITS[unit] for number, unit in parts)
    if not parts or "".join(f"{n}{u}" for n, u in parts) != text or total <= 0:
        raise InvalidParameter("duration interval must be greater than 0")
    return total


def follow(record: ContainerRecord, *, interval: str, once: bool) -> int:
    """Print events until the container exits. Raises Conflict if it is not running."""
    import os

    interval_s = _seconds(interval)
    if record.status() == STOPPED:
        raise Conflict(f"container with id {record.name} is not running")
    group = group_of(record.name, record.data.get("groups") or {})
    if once:
        _print(record, "stats", statistics(group))
        return 0
    handle = pidfd_open(record.pid)
    try:
        kills, elapsed_s = group.oom_kills(), 0.0
        while not select.select([handle], [], [], min(_OOM_POLL_S, interval_s))[0]:
            elapsed_s += min(_OOM_POLL_S, interval_s)
            kills = _print_oom_events(record, group, kills)
            if elapsed_s >= interval_s:
                elapsed_s = 0.0
                _print(record, "stats", statistics(group))
        _print_oom_events(record, group, kills)
    finally:
        os.close(handle)
    return 0


def _print_oom_events(record: ContainerRecord, group: Cgroup, previous_kills: int) -> int:
    kills = group.oom_kills()
    for _ in range(kills - previous_kills):
        _print(record, "oom", None)
    return max(kills, previous_kills)


def _print(record: ContainerRecord, kind: str, data: Any) -> None:
    line: dict[str, Any] = {"type": kind, "id": record.name}
    if data is not None:
        line["data"] = data
    sys.stdout.write(json.dumps(line, separators=(",", ":")) + "\n")
    sys.stdout.flush()
