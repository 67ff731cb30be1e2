"""The memory, cores and processes available to this one, given the host and its cgroups."""

from __future__ import annotations

import contextlib
import os
import resource
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

_COMPILER_BYTES = 256 << 20
"""The memory to allow for each compiler; the largest in a build of Linux takes 171 MB."""
_FILES = {
    "": (("memory.max", "memory.high"), "memory.current", ""),
    "memory": (("memory.limit_in_bytes",), "memory.usage_in_bytes", "total_"),
}
"""For cgroup v2 and v1, by directory: the limit files, usage file and memory.stat prefix.

Above memory.high, which is systemd's MemoryHigh, the kernel slows a cgroup almost to a halt.
"""


def available_bytes(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> int:
    """Return the smallest of MemAvailable and the headroom of each readable ancestor cgroup."""
    limits = [1 << 40]
    with contextlib.suppress(OSError, ValueError):
        for line in (proc / "meminfo").read_text().splitlines():
            if line.startswith("MemAvailable:"):
                limits.append(int(line.split()[1]) << 10)
                break
    for hierarchy, group in _ancestor_cgroups(proc, "memory"):
        with contextlib.suppress(OSError, ValueError):  # not visible here, or unlimited
            limits.append(_headroom_bytes(groups / hierarchy / group, *_FILES[hierarchy]))
    return max(0, min(limits))


def total_bytes(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> int:
    """Return the machine's memory, or the lowest limit of an ancestor cgroup."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for hierarchy, group in _ancestor_cgroups(proc, "memory"):
        limits += _read_limits(groups / hierarchy / group, *_FILES[hierarchy][0])
    return min(limits)


def total_cores(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> float:
    """Return the cores that this process may run on, or the lowest quota of an ancestor cgroup."""
    has_affinity = hasattr(os, "sched_getaffinity")  # macOS runs only the clients
    limits = [float(len(os.sched_getaffinity(0)) if has_affinity else os.cpu_count() or 1)]
    for hierarchy, group in _ancestor_cgroups(proc, "cpu"):
        names = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if hierarchy else ("cpu.max",)
        with contextlib.suppress(OSError, ValueError):
            text = " ".join((groups / hierarchy / group / name).read_text() for name in names)
            quota, period = map(int, text.split())
            if quota > 0:
                limits.append(quota / period)
    return min(limits)


def total_processes(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> int:
    """Return the lowest limit on processes and threads: the kernel's, the user's or a cgroup's."""
    limits = [1 << 22, *_read_limits(proc / "sys/kernel", "pid_max", "threads-max")]
    if (user_limit := resource.getrlimit(resource.RLIMIT_NPROC)[0]) != resource.RLIM_INFINITY:
        limits.append(user_limit)
    for hierarchy, group in _ancestor_cgroups(proc, "pids"):
        limits += _read_limits(groups / hierarchy / group, "pids.max")
    return min(limits)


def compiler_jobs(proc: Path = Path("/proc"), groups: Path = Path("/sys/fs/cgroup")) -> int:
    """Return how many compilers can run at once within the limits on CPU and memory."""
    cores = round(total_cores(proc, groups))
    return max(1, min(cores, available_bytes(proc, groups) // _COMPILER_BYTES))


def _ancestor_cgroups(proc: Path, controller: str) -> Iterator[tuple[str, PurePosixPath]]:
    """Yield the hierarchy and path of this process's cgroup and of each ancestor.

    A pod sees its own cgroup as the root; under systemd the limit may be on any ancestor.
    """
    with contextlib.suppress(OSError):
        for line in (proc / "self" / "cgroup").read_text().splitlines():
            _, controllers, name = line.split(":", 2)
            if not controllers or controller in controllers.split(","):
                hierarchy = controller if controllers else ""
                cgroup = PurePosixPath(name.lstrip("/"))
                yield from ((hierarchy, group) for group in (cgroup, *cgroup.parents))


def _read_limits(directory: Path, *names: str) -> list[int]:
    """Return the numbers in those of the files that exist and do not say `max`."""
    limits = []
    for name in names:
        with contextlib.suppress(OSError, ValueError):
            limits.append(int((directory / name).read_text()))
    return limits


def _headroom_bytes(
    directory: Path, limit_files: tuple[str, ...], usage_file: str, prefix: str
) -> int:
    unused = min(_read_limits(directory, *limit_files)) - int((directory / usage_file).read_text())
    # The page cache counts as used, but the kernel reclaims it on demand.
    cached = (f"{prefix}inactive_file", f"{prefix}active_file")
    lines = map(str.split, (directory / "memory.stat").read_text().splitlines())
    return unused + sum(int(line[1]) for line in lines if line[0] in cached)
