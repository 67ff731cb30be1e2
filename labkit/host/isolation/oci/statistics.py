"""A sample of a container's cgroup counters, in the format of runc's `events --stats`.

CgroupStats provides the counters that `docker stats` needs; those that only an OCI runtime reports
(cpusets, swap, kernel memory, huge pages) are read here. Counters that the kernel does not provide
are omitted.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.host.isolation.cgroups import Cgroup
from labkit.host.isolation.cgroups.stats import CgroupStats

_CPUSET_FLAGS = (
    "cpu_exclusive",
    "mem_hardwall",
    "mem_exclusive",
    "memory_migrate",
    "memory_spread_page",
    "memory_spread_slab",
    "memory_pressure",
    "sched_load_balance",
    "sched_relax_domain_level",
)
_UNLIMITED = (1 << 64) - 1
_V1_COUNTS = {
    "limit": "limit_in_bytes",
    "usage": "usage_in_bytes",
    "max": "max_usage_in_bytes",
    "failcnt": "failcnt",
}


def _text(file: Path) -> str:
    with contextlib.suppress(OSError):
        return file.read_text(encoding="ascii").strip()
    return ""


def _number(file: Path) -> int | None:
    text = _text(file)
    if text == "max":
        return _UNLIMITED
    return int(text) if text.lstrip("-").isdecimal() else None


def _numbers(directory: Path, files: Mapping[str, str]) -> dict[str, int]:
    values = {name: _number(directory / file) for name, file in files.items()}
    return {name: value for name, value in values.items() if value is not None}


def _parse_cpu_list(text: str) -> list[int]:
    """Parse `0-2,5` into [0, 1, 2, 5] (cpuset(7), "List format")."""
    numbers: list[int] = []
    for span in filter(None, text.split(",")):
        first, _, last = span.partition("-")
        numbers += range(int(first), int(last or first) + 1)
    return numbers


def _cpuset(directory: Path, effective: str) -> dict[str, Any]:
    if not (directory / f"cpuset.cpus{effective}").exists():  # no such controller
        return {}
    lists = {
        kind: _parse_cpu_list(_text(directory / f"cpuset.{kind}{effective}"))
        for kind in ("cpus", "mems")
    }
    return {**lists, **_numbers(directory, {name: f"cpuset.{name}" for name in _CPUSET_FLAGS})}


def _memory(group: Cgroup, stats: CgroupStats) -> dict[str, Any]:
    memory: dict[str, Any] = {"raw": dict(stats.memory_detail)}
    if "memory" in group.v1:
        directory = group.v1["memory"]
        for name, prefix in (
            ("usage", "memory."),
            ("swap", "memory.memsw."),
            ("kernel", "memory.kmem."),
            ("kernelTCP", "memory.kmem.tcp."),
        ):
            memory[name] = _numbers(
                directory, {key: prefix + file for key, file in _V1_COUNTS.items()}
            )
        memory["cache"] = stats.memory_detail.get("cache", 0)
    elif group.unified is not None:
        files = {"limit": "max", "usage": "current", "max": "peak"}
        for name, prefix in (("usage", "memory."), ("swap", "memory.swap.")):
            memory[name] = _numbers(
                group.unified, {key: prefix + suffix for key, suffix in files.items()}
            )
            memory[name]["failcnt"] = 0
        memory["cache"] = stats.memory_detail.get("file", 0)
    return memory


def _huge_pages(group: Cgroup) -> dict[str, Any]:
    """Return huge page counters by page size, from hugetlb.2MB.usage_in_bytes or
    hugetlb.2MB.current.
    """
    directory = group.v1.get("hugetlb", group.unified)
    if directory is None:
        return {}
    v1 = "hugetlb" in group.v1
    files = (
        {"usage": "usage_in_bytes", "max": "max_usage_in_bytes", "failcnt": "failcnt"}
        if v1
        else {"usage": "current"}
    )
    sizes = {path.name.split(".")[1] for path in directory.glob(f"hugetlb.*.{files['usage']}")}
    return {
        size: _numbers(
            directory, {key: f"hugetlb.{size}.{suffix}" for key, suffix in files.items()}
        )
        for size in sorted(sizes - {"rsvd"})
    }


def _cpu(stats: CgroupStats) -> dict[str, Any]:
    return {
        "usage": {
            "total": stats.cpu_total_ns,
            "percpu": list(stats.cpu_percpu_ns),
            "kernel": stats.cpu_system_ns,
            "user": stats.cpu_user_ns,
        },
        "throttling": {
            "periods": stats.throttling_periods,
            "throttledPeriods": stats.throttled_periods,
            "throttledTime": stats.throttled_time_ns,
        },
    }


def statistics(group: Cgroup) -> dict[str, Any]:
    """Return the statistics that `labkit-oci events` prints as `data`."""
    stats = group.stats()
    blocks = {
        "ioServiceBytesRecursive": stats.block_bytes,
        "ioServicedRecursive": stats.block_operations,
    }
    cpuset = _cpuset(group.v1["cpuset"], "") if "cpuset" in group.v1 else {}
    if not cpuset and group.unified is not None:
        cpuset = _cpuset(group.unified, ".effective")
    return {
        "cpu": _cpu(stats),
        "cpuset": cpuset,
        "memory": _memory(group, stats),
        "pids": {"current": stats.pids_current, "limit": stats.pids_limit},
        "blkio": {
            name: [
                {"major": c.major, "minor": c.minor, "op": c.operation.title(), "value": c.value}
                for c in counters
            ]
            for name, counters in blocks.items()
        },
        "hugetlb": _huge_pages(group),
    }
