"""The host's cgroup hierarchies, read from /proc/self/mountinfo (cgroups(7)).

Three arrangements exist: v1 (each controller mounted by itself), v2 (one tree) and hybrid (v1
controllers beside a v2 tree that has few or none). A controller lives in exactly one of them, so
a layout is a table from controller to its mount point.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from labkit.host.isolation.findings import CgroupKind

_V1_CONTROLLERS = frozenset(
    [
        "blkio",
        "cpu",
        "cpuacct",
        "cpuset",
        "devices",
        "freezer",
        "hugetlb",
        "memory",
        "net_cls",
        "net_prio",
        "perf_event",
        "pids",
        "rdma",
        "misc",
    ]
)
WANTED_V1 = ("memory", "cpu", "cpuacct", "cpuset", "pids", "blkio", "devices", "freezer")
WANTED_V2 = ("memory", "cpu", "cpuset", "pids", "io")
# mountinfo writes a space, tab, newline or backslash in a path as an octal escape.
_OCTAL = re.compile(r"\\([0-7]{3})")


@dataclass(frozen=True, slots=True)
class Layout:
    """The mount points of the host's cgroup hierarchies.

    `v1` maps a controller to its mount point; `unified` is the v2 mount point, if any.
    `unified_controllers` are those available in the v2 root. `own_unified` is this process's cgroup
    according to /proc/self/cgroup, relative to the mount point.
    """

    v1: Mapping[str, Path]
    unified: Path | None
    unified_controllers: frozenset[str]
    own_unified: str = "/"

    @property
    def kind(self) -> CgroupKind:
        if self.v1:
            return "v1" if self.unified is None else "hybrid"
        return "none" if self.unified is None else "v2"

    @property
    def uses_unified(self) -> bool:
        """True if limits go to the v2 tree. A hybrid layout uses the v1 controllers."""
        return self.unified is not None and not self.v1

    @property
    def controllers(self) -> frozenset[str]:
        """Controllers that labkit can use, by their v2 names (`io` for blkio)."""
        if self.uses_unified:
            names = set(self.unified_controllers & set(WANTED_V2))
            names |= {"freezer", "devices"}  # part of the v2 core, and a BPF program
            return frozenset(names)
        return frozenset("io" if name == "blkio" else name for name in self.v1)


def parse_mountinfo(text: str) -> tuple[dict[str, Path], Path | None]:
    """Return the v1 controllers' mount points and the v2 mount point from the text of mountinfo.

    The last mount wins where one hides another, except that a controller's first mount is kept:
    later ones are usually bind mounts into a container.
    """
    v1: dict[str, Path] = {}
    unified: Path | None = None
    for line in text.splitlines():
        # The number of fields before " - " varies. The fifth is the mount point; the type, source
        # and superblock options follow the separator (proc_pid_mountinfo(5)).
        front, _, back = line.partition(" - ")
        fields, tail = front.split(" "), back.split(" ")
        if len(fields) < 5 or len(tail) < 3:
            continue
        mount_point = Path(_OCTAL.sub(lambda match: chr(int(match[1], 8)), fields[4]))
        if tail[0] == "cgroup2" and unified is None:
            unified = mount_point
        elif tail[0] == "cgroup":
            for option in tail[2].split(","):
                if option in _V1_CONTROLLERS:
                    v1.setdefault(option, mount_point)
    return v1, unified


def parse_mount_targets(text: str) -> list[str]:
    """Return the mount points in the text of mountinfo, in order."""
    targets = []
    for line in text.splitlines():
        fields = line.split(" ")
        if len(fields) > 4:
            targets.append(_OCTAL.sub(lambda match: chr(int(match[1], 8)), fields[4]))
    return targets


def _available_controllers(unified: Path | None) -> frozenset[str]:
    if unified is None:
        return frozenset()
    try:
        return frozenset((unified / "cgroup.controllers").read_text().split())
    except OSError:
        return frozenset()


def _current_unified_cgroup() -> str:
    try:
        with open("/proc/self/cgroup", encoding="utf-8") as lines:
            for line in lines:
                if line.startswith("0::"):
                    return line[3:].strip()
    except OSError:
        pass
    return "/"


def _build_layout(v1: Mapping[str, Path], unified: Path | None) -> Layout:
    used_mounts = {name: v1[name] for name in WANTED_V1 if name in v1}
    return Layout(used_mounts, unified, _available_controllers(unified), _current_unified_cgroup())


def layout_below(root: Path) -> Layout:
    """Return the layout of a delegated tree mounted at `root` (LABKIT_CGROUP_ROOT).

    A directory with cgroup.controllers is a v2 tree; otherwise each subdirectory named after a
    controller is that v1 controller's hierarchy.
    """
    if (root / "cgroup.controllers").exists():
        return _build_layout({}, root)
    v1 = {name: root / name for name in WANTED_V1 if (root / name / "tasks").exists()}
    unified = root / "unified"
    return _build_layout(v1, unified if (unified / "cgroup.procs").exists() else None)


def find_layout(root: Path | None = None) -> Layout:
    """Return the cgroup layout below `root` or LABKIT_CGROUP_ROOT if given, else the
    mounted one.
    """
    explicit_root = root or (Path(value) if (value := os.getenv("LABKIT_CGROUP_ROOT")) else None)
    if explicit_root is not None:
        return layout_below(explicit_root)
    try:
        with open("/proc/self/mountinfo", encoding="utf-8", errors="surrogateescape") as file:
            v1, unified = parse_mountinfo(file.read())
    except OSError:
        return Layout({}, None, frozenset())
    return _build_layout(v1, unified)
