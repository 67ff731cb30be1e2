"""Helpers for CgroupDriver that operate on cgroup directories."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable
from pathlib import Path

from labkit.host.isolation.cgroups.group import write_file


def rmdir(folder: Path) -> bool:
    """Remove a directory and return whether it is gone."""
    try:
        folder.rmdir()
    except FileNotFoundError:
        return True
    except OSError:
        return False
    return True


def inherit_cpuset(folder: Path, *, levels: int) -> None:
    """Copy CPUs and memory nodes from the parents: a new v1 cpuset is empty and cannot be
    joined.
    """
    chain: Iterable[Path] = reversed([folder, *folder.parents][:levels])
    for level in chain:
        for name in ("cpuset.cpus", "cpuset.mems"):
            with contextlib.suppress(OSError):
                if not (level / name).read_text().strip():
                    write_file(level / name, (level.parent / name).read_text().strip())


def has_processes(cgroup: Path) -> bool:
    """Return whether processes in a v2 cgroup keep it from giving controllers to its children.

    Only the machine's root cgroup, which has no cgroup.type, may have both. The root of a
    container's cgroup namespace may not.
    """
    if not (cgroup / "cgroup.type").exists():
        return False
    return bool((cgroup / "cgroup.procs").read_text().strip())


def move_processes(source: Path, leaf: Path) -> None:
    """Move every process of `source` into `leaf`, retrying a limited number of times for
    new ones.
    """
    with contextlib.suppress(OSError):
        leaf.mkdir(exist_ok=True)
    for _ in range(20):
        try:
            pids = (source / "cgroup.procs").read_text().split()
        except OSError:
            return
        if not pids:
            return
        for pid in pids:
            with contextlib.suppress(OSError):  # it has exited, or belongs to another user
                write_file(leaf / "cgroup.procs", pid)
        time.sleep(0.001)


def initial_user_namespace() -> bool:
    """Return whether this process is in the initial user namespace (its UID map is the
    identity).
    """
    try:
        with open("/proc/self/uid_map", encoding="ascii") as file:
            return file.read().split() == ["0", "0", "4294967295"]
    except OSError:
        return True
