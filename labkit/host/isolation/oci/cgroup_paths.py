"""Cgroups at a given path in every hierarchy, outside the lab's own cgroup directory."""

from __future__ import annotations

import contextlib
import errno
import os
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.host.isolation.cgroups import Cgroup, devices
from labkit.host.isolation.cgroups.directories import has_processes
from labkit.host.isolation.cgroups.driver import usable_unified_base
from labkit.host.isolation.cgroups.group import write_file
from labkit.host.isolation.cgroups.layout import WANTED_V2, Layout, find_layout
from labkit.host.isolation.cgroups.limits import device_rules, unenforceable
from labkit.host.isolation.spec import ResourceLimits


def group_at(place: str, limits: ResourceLimits) -> Cgroup:
    """Create the cgroup at the path `place` and set `limits`.

    The path is relative to each hierarchy's root or, in a v2 tree owned by another user, to the
    directory where this process may create cgroups. Hierarchies that are not writable are skipped;
    a limit that cannot be enforced becomes a warning of the cgroup. Raises InvalidParameter for a
    value that the kernel rejects and SystemFailure if a directory cannot be created.
    """
    layout = find_layout()
    v1: dict[str, Path] = {}
    unified: Path | None = None
    enabled: frozenset[str] = frozenset()
    try:
        if layout.uses_unified:
            base = usable_unified_base(layout)
            if base is not None:
                enabled = _enable_controllers(layout, base, place)
                unified = base / place
                unified.mkdir(exist_ok=True)
        else:
            v1 = dict(_create_v1_directories(layout, place))
    except OSError as error:
        raise SystemFailure(f"cannot create cgroup {place}: {error.strerror}") from error
    group = Cgroup(place.rpartition("/")[2], v1, unified)
    try:
        group.warnings = _warnings(group, limits, enabled)
        group.warnings += [
            warning for warning in group.update(limits) if warning not in group.warnings
        ]
        _restrict_devices(group, limits)
    except BaseException:
        group.remove(timeout_s=0.2)
        raise
    return group


def _create_v1_directories(layout: Layout, path: str) -> Iterator[tuple[str, Path]]:
    for controller, mount in layout.v1.items():
        directory = mount / path
        with contextlib.suppress(OSError):
            directory.mkdir(parents=True, exist_ok=True)
        if not os.access(directory, os.W_OK):
            continue
        if controller == "cpuset":
            _fill_cpusets(mount, path)
        yield controller, directory


def _fill_cpusets(mount: Path, path: str) -> None:
    """Copy CPUs and memory nodes from the parents: a new v1 cpuset is empty and cannot be
    joined.
    """
    level = mount
    for component in Path(path).parts:
        level /= component
        for name in ("cpuset.cpus", "cpuset.mems"):
            with contextlib.suppress(OSError):
                if not (level / name).read_text().strip():
                    write_file(level / name, (level.parent / name).read_text().strip())


def _enable_controllers(layout: Layout, base: Path, path: str) -> frozenset[str]:
    """Enable the available controllers from the base down to the cgroup's parent, and return them.

    They are written one by one, because one rejected controller fails a whole write.
    """
    directory, enabled = base, set[str]()
    for component in Path(path).parts:
        enabled = set()
        if has_processes(directory):
            # Enabling a controller here would make the subtree threaded and unable to take
            # processes.
            directory /= component
            directory.mkdir(exist_ok=True)
            continue
        for controller in layout.unified_controllers & set(WANTED_V2):
            with contextlib.suppress(OSError):
                write_file(directory / "cgroup.subtree_control", f"+{controller}")
                enabled.add(controller)
        directory /= component
        directory.mkdir(exist_ok=True)
    return frozenset(enabled)


def _warnings(group: Cgroup, limits: ResourceLimits, enabled: frozenset[str]) -> list[str]:
    if group.v1:
        usable = frozenset("io" if name == "blkio" else name for name in group.v1)
        memory, block = group.v1.get("memory"), group.v1.get("blkio")
        swap = memory is not None and (memory / "memory.memsw.limit_in_bytes").exists()
        weight = block is not None and any(
            (block / name).exists() for name in ("blkio.bfq.weight", "blkio.weight")
        )
        return unenforceable(limits, usable, version=1, swap=swap, weight=weight)
    if group.unified is None:
        return unenforceable(limits, frozenset(), version=None, swap=False, weight=False)
    swap = (group.unified / "memory.swap.max").exists()
    weight = any((group.unified / name).exists() for name in ("io.weight", "io.bfq.weight"))
    return unenforceable(limits, enabled | {"freezer"}, version=2, swap=swap, weight=weight)


def _restrict_devices(group: Cgroup, limits: ResourceLimits) -> None:
    """Allow only the devices that the rules name.

    An unprivileged user cannot set this and does not need to, because mknod is denied.
    """
    rules = device_rules(limits)
    if rules is None or not group.folders:
        return
    try:
        if "devices" in group.v1:
            write_file(group.v1["devices"] / "devices.deny", "a")
            for rule in rules:
                devices.parse_device_rule(rule)
                write_file(group.v1["devices"] / "devices.allow", rule)
        elif group.unified is not None:
            handle = os.open(group.unified, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            try:
                devices.attach_device_program(handle, rules)
            finally:
                os.close(handle)
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.EACCES):
            group.warnings.append(f"Devices cannot be restricted here: {error.strerror}.")
