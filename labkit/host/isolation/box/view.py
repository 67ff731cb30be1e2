"""The state of a box, read from /proc and its cgroup, for checks and views."""

from __future__ import annotations

import contextlib
import os
from typing import Protocol

from labkit.host.isolation.cgroups import Cgroup
from labkit.host.isolation.cgroups.layout import parse_mount_targets
from labkit.host.isolation.spec import NAMESPACE_KINDS, HostNamespaces


class BoxLike(Protocol):
    """The attributes of a box that `describe` reads."""

    id: str
    pid: int
    pivoted: bool
    hostname: str

    @property
    def alive(self) -> bool: ...
    @property
    def group(self) -> Cgroup | None: ...
    @property
    def has_cgroup(self) -> bool: ...
    def pids(self) -> list[int]: ...


def namespaces_of(pid: int) -> dict[str, int]:
    """Return the inode of each namespace of a process, by kind, omitting unreadable ones."""
    inodes: dict[str, int] = {}
    for kind in NAMESPACE_KINDS:
        with contextlib.suppress(OSError):
            inodes[kind] = os.stat(f"/proc/{pid}/ns/{kind}").st_ino
    return inodes


def counters(group: Cgroup) -> dict[str, object]:
    """Return the cgroup counters that the chapters use. A limit of 0 means unlimited."""
    stats = group.stats()
    return {
        "version": stats.version,
        "memory_limit_bytes": stats.memory_limit_bytes,
        "memory_usage_bytes": stats.memory_usage_bytes,
        "memory_failcnt": stats.memory_failcnt,
        "oom_kills": group.oom_kills(),
        "pids_limit": stats.pids_limit,
        "pids_current": stats.pids_current,
        "cpu_total_ns": stats.cpu_total_ns,
        "throttled_periods": stats.throttled_periods,
    }


def _read(path: str) -> str:
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def _interfaces(pid: int) -> list[str]:
    lines = _read(f"/proc/{pid}/net/dev").splitlines()[2:]
    return [line.partition(":")[0].strip() for line in lines]


def _mount_types(pid: int) -> dict[str, str]:
    """Return the filesystem type at each mount point, or "bind" for a part of another mount."""
    types = {}
    for line in _read(f"/proc/{pid}/mountinfo").splitlines():
        fields, _, filesystem = line.partition(" - ")
        root, target = fields.split(" ")[3:5]
        types[target] = filesystem.partition(" ")[0] if root == "/" else "bind"
    return types


def _processes(pids: list[int]) -> list[dict[str, object]]:
    processes: list[dict[str, object]] = []
    for pid in pids:
        argv = _read(f"/proc/{pid}/cmdline").rstrip("\0").split("\0")
        status = _read(f"/proc/{pid}/status")
        nspid_line = next((line for line in status.splitlines() if line.startswith("NSpid:")), "")
        if status:
            namespace_pids = [int(number) for number in nspid_line.split()[1:]]
            processes.append({"pid": pid, "pids": namespace_pids, "args": argv})
    return processes


def describe(box: BoxLike, host: HostNamespaces | None) -> dict[str, object]:
    """Return the body of GET /v1/boxes/ID.

    For a box that has exited, it contains only `id`, `pid` and `alive`.
    """
    pid = box.pid
    description: dict[str, object] = {"id": box.id, "pid": pid, "alive": box.alive}
    if not box.alive:
        return description
    root = ""
    with contextlib.suppress(OSError):
        root = os.readlink(f"/proc/{pid}/root")
    maps = {
        kind: [[int(n) for n in line.split()] for line in _read(f"/proc/{pid}/{kind}").splitlines()]
        for kind in ("uid_map", "gid_map")
    }
    group = box.group
    description |= {
        "namespaces": namespaces_of(pid),
        "host_namespaces": namespaces_of(host.anchor_pid) if host is not None else {},
        "hostname": box.hostname,
        "root": root,
        "pivoted": box.pivoted,
        "mounts": parse_mount_targets(_read(f"/proc/{pid}/mountinfo")),
        "mount_types": _mount_types(pid),
        "interfaces": _interfaces(pid),
        "uid_map": maps["uid_map"],
        "gid_map": maps["gid_map"],
        "cgroup": counters(group) if group is not None and group.folders else {},
        "own_cgroup": box.has_cgroup,
        "processes": _processes(box.pids()),
    }
    return description
