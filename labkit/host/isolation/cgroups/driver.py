"""The cgroup driver, which creates, finds and removes labkit/<instance>/<id> in each hierarchy."""

from __future__ import annotations

import contextlib
import errno
import os
import time
from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.host.isolation.cgroups import devices
from labkit.host.isolation.cgroups.creation_plan import CgroupPlan, split_shim_warnings
from labkit.host.isolation.cgroups.directories import (
    has_processes,
    inherit_cpuset,
    initial_user_namespace,
    move_processes,
    rmdir,
)
from labkit.host.isolation.cgroups.group import BFQ_FILE_NAMES, Cgroup, write_file
from labkit.host.isolation.cgroups.layout import WANTED_V2, Layout, find_layout
from labkit.host.isolation.cgroups.limits import (
    Setting,
    device_rules,
    device_settings,
    settings_v1,
    settings_v2,
    unenforceable,
)
from labkit.host.isolation.findings import CgroupKind
from labkit.host.isolation.spec import ResourceLimits

if TYPE_CHECKING:
    from labkit.host.isolation.findings import Probe


_TOP = "labkit"
_ORDERS_MAX = 256
_PRECREATED_PREFIX = "~"  # native/groups.c
PARENT_PREFIX = "kubepods-pod"
"""The start of the name of a cgroup that holds the cgroups of a pod's containers."""
DAEMON_LEAF = "labkit.daemon"
"""The leaf cgroup for the processes of a delegated v2 cgroup: only leaves may have processes."""


def usable_unified_base(layout: Layout) -> Path | None:
    """Return the v2 directory in which to create cgroups: the root, else this process's cgroup."""
    if layout.unified is None:
        return None
    current = layout.unified / layout.own_unified.lstrip("/")
    if current.name == DAEMON_LEAF:
        current = current.parent
    for base in (layout.unified, current):
        if all(
            os.access(base / name, os.W_OK)
            for name in ("cgroup.procs", "cgroup.subtree_control", ".")
        ):
            return base
    return None


def vacate(base: Path) -> None:
    """Move the processes of a v2 cgroup to a leaf, so that it can enable controllers."""
    if has_processes(base):
        move_processes(base, base / DAEMON_LEAF)


class CgroupDriver:
    """The manager of the cgroups of one lab (`instance`), in whichever hierarchies the host has.

    `root` (or LABKIT_CGROUP_ROOT) names a delegated tree: a v2 directory, or one directory per v1
    controller. Without a usable hierarchy, cgroups exist in name only.
    """

    def __init__(
        self, instance: str, probe: Probe | None = None, *, root: Path | None = None
    ) -> None:
        del probe  # the layout is read afresh: delegation may have changed since the probe
        if "/" in instance or instance in ("", ".", ".."):
            raise InvalidParameter(f"invalid instance name {instance!r}")
        self.instance = instance
        self.layout = find_layout(root)
        self._v1: dict[str, Path] = {}
        self._unified: Path | None = None
        self._v2_controllers: frozenset[str] = frozenset()
        self._orders: dict[ResourceLimits, CgroupPlan] = {}
        self._warnings: dict[ResourceLimits, list[str]] = {}
        self._programs: dict[tuple[str, ...], int] = {}
        self.parent_memory_bytes: dict[str, int] = {}
        """The memory limits of `ensure_parent` by name, if there is no controller to hold them."""
        if self.layout.uses_unified:
            base = usable_unified_base(self.layout)
            if base is not None:
                self._unified = base / _TOP / instance
                self._v2_controllers = self._enable_controllers(base)
        else:
            for controller, mount in self.layout.v1.items():
                if os.access(mount, os.W_OK) or os.access(mount / _TOP / instance, os.W_OK):
                    self._v1[controller] = mount / _TOP / instance

    @property
    def kind(self) -> CgroupKind:
        """The cgroup mode in use, which may be less than is mounted: `none` if nothing is
        writable.
        """
        if self._v1:
            return self.layout.kind
        return "v2" if self._unified is not None else "none"

    @property
    def controllers(self) -> frozenset[str]:
        """Usable controllers by their v2 names."""
        if self._v1:
            return frozenset("io" if name == "blkio" else name for name in self._v1)
        if self._unified is not None:
            return self._v2_controllers | {"freezer"}
        return frozenset()

    @cached_property
    def version(self) -> int:
        """The cgroup version: 1, 2, or 0 if no cgroup file system can be mounted in a container."""
        return 1 if self._v1 else 2 if self._unified is not None else 0

    @cached_property
    def hierarchies(self) -> tuple[str, ...]:
        """The names of the v1 mounts in use, such as `cpu,cpuacct`."""
        return tuple(sorted({base.parents[1].name for base in self._v1.values()}))

    @property
    def bases(self) -> tuple[Path, ...]:
        """The lab's base directories, one per hierarchy, which contain all its cgroups."""
        directories = list(dict.fromkeys(self._v1.values()))
        return (*directories, self._unified) if self._unified is not None else tuple(directories)

    def _enable_controllers(self, base: Path) -> frozenset[str]:
        """Enable controllers down to the lab's directory and return those that were enabled.

        They are written one by one, because one rejected controller fails a whole write. The
        processes of a delegated cgroup move to a leaf first. Unrelated processes are not moved: in
        a terminal's scope or another service nothing is enabled. The kernel would accept cpu and
        pids there, but make the cgroup threaded, and its children would accept no processes
        (cgroups(7), thread mode).
        """
        with contextlib.suppress(OSError):
            (base / _TOP / self.instance).mkdir(parents=True, exist_ok=True)
        if base.name.startswith(f"{_TOP}-") or base == self.layout.unified:
            vacate(base)
        if has_processes(base):
            return frozenset()
        enabled: set[str] = set()
        for directory in (base, base / _TOP, base / _TOP / self.instance):
            enabled = set()
            for controller in self.layout.unified_controllers & set(WANTED_V2):
                try:
                    write_file(directory / "cgroup.subtree_control", f"+{controller}")
                except OSError:
                    continue
                enabled.add(controller)
        return frozenset(enabled)

    # Groups ------------------------------------------------------------------------------

    def _group(self, name: str) -> Cgroup:
        leaf = name.partition("/")[2] if name.startswith(PARENT_PREFIX) and "/" in name else name
        if "/" in leaf or leaf in ("", ".", ".."):
            raise InvalidParameter(f"invalid cgroup name {name!r}")
        return Cgroup(name, self._v1, self._unified, leaf=name)

    def prepare(self) -> None:
        """Create the lab's base directories. Raises SystemFailure on failure."""
        try:
            for base in self.bases:
                base.mkdir(parents=True, exist_ok=True)
            if "cpuset" in self._v1:
                # A new v1 cpuset is empty and cannot be joined; make children inherit its values.
                inherit_cpuset(self._v1["cpuset"], levels=2)
                write_file(self._v1["cpuset"] / "cgroup.clone_children", "1")
        except OSError as error:
            raise SystemFailure(
                f"cannot create cgroup {self.instance}: {error.filename}: {error.strerror}"
            ) from error

    def open_bases(self, stack: contextlib.ExitStack) -> list[int]:
        """Create and open the lab's base directories, in the order of `bases`; `stack`
        closes them.
        """
        self.prepare()
        self._remove_precreated()
        fds = []
        for base in self.bases:
            fds.append(os.open(base, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC))
            stack.callback(os.close, fds[-1])
        return fds

    def _remove_precreated(self) -> None:
        """Remove cgroups that killed shims created in advance. A live shim tolerates losing its
        own.
        """
        for name in self._all_names():
            if name.startswith(_PRECREATED_PREFIX):
                self._group(name).remove_nowait()

    def order(self, name: str, limits: ResourceLimits | None = None) -> CgroupPlan:
        """Return the plan for creating a cgroup with `limits`. Raises InvalidParameter for a bad
        value.

        A host's controllers do not change, so plans are cached by limits. Block devices can change
        and are looked up each time.
        """
        limits = limits or ResourceLimits()
        plan = self._orders.get(limits)
        if plan is None:
            plan = self._build_plan(limits)
            throttled = limits.read_bps or limits.write_bps or limits.read_iops or limits.write_iops
            if not throttled:
                if len(self._orders) >= _ORDERS_MAX:
                    self._orders.clear()
                self._orders[limits] = plan
        return plan.named(name)

    def entry(self, name: str) -> CgroupPlan:
        """Return the plan for joining an existing cgroup."""
        base_indexes = tuple(range(len(self.bases)))
        return CgroupPlan(name, base_indexes, unified=self._unified is not None, make=False)

    def _build_plan(self, limits: ResourceLimits) -> CgroupPlan:
        self.prepare()
        warnings = self.warnings_for(limits)
        bases = self.bases
        rules = device_rules(limits)
        settings: list[Setting] = []
        program: tuple[str, ...] | None = None
        if self._v1:
            settings = settings_v1(limits)
            if "devices" in self._v1:
                settings += device_settings(limits)
            elif rules is not None:
                warnings.append("Devices cannot be restricted: no device cgroup is mounted.")
        elif self._unified is not None:
            settings, program = settings_v2(limits), rules
        writes: list[tuple[int, Setting]] = []
        for setting in settings:
            base = self._v1.get(setting.controller, self._unified)
            if base is None:
                if setting.missing not in warnings:
                    warnings.append(setting.missing)
            else:
                writes.append((bases.index(base), self._with_present_file(base, setting)))
        return CgroupPlan(
            "",
            tuple(range(len(bases))),
            self._unified is not None,
            tuple(writes),
            program,
            tuple(warnings),
        )

    def _with_present_file(self, base: Path, setting: Setting) -> Setting:
        """Return the setting adapted to the bfq scheduler's weight file, if only that file
        exists.
        """
        bfq_file = BFQ_FILE_NAMES.get(setting.file)
        if bfq_file is None or (base / setting.file).exists() or not (base / bfq_file).exists():
            return setting
        return replace(setting, file=bfq_file, value=setting.bfq_value or setting.value)

    def device_program(self, order: CgroupPlan) -> int | None:
        """Return the cached descriptor of a plan's v2 device program; None if not needed or
        permitted.
        """
        if order.device_rules is None:
            return None
        program_fd = self._programs.get(order.device_rules)
        if program_fd is None:
            try:
                program_fd = devices.load_device_program(order.device_rules)
            except OSError as error:
                if error.errno not in (errno.EPERM, errno.EACCES):
                    raise SystemFailure(f"cannot restrict devices: {error.strerror}") from error
                program_fd = -1
            self._programs[order.device_rules] = program_fd
        return program_fd if program_fd >= 0 else None

    def translate_warnings(
        self, order: CgroupPlan, lines: Iterable[str]
    ) -> tuple[list[str], list[str]]:
        """Split a shim's warnings into messages about the cgroup and the unchanged
        remaining lines.
        """
        unprivileged = os.geteuid() != 0 or not initial_user_namespace()
        return split_shim_warnings(order, lines, unprivileged=unprivileged)

    def create(self, name: str, limits: ResourceLimits | None = None) -> Cgroup:
        """Create a cgroup with `limits`; its `warnings` list the limits that could not be set.

        The shim creates the cgroups of containers (see `order`); this method is for boxes and for
        moving processes. Raises InvalidParameter for a value that the kernel rejects and
        SystemFailure if the directories cannot be created; nothing is left behind then.
        """
        group = self._group(name)
        order = self.order(name, limits)
        group.warnings = list(order.warnings)
        try:
            self.prepare()
            for directory in group.folders:
                directory.mkdir(exist_ok=True)
                directory.chmod(0o755)  # regardless of umask: any user inside may read its limits
            refused = []
            for index, (_, setting) in enumerate(order.writes):
                if group.apply(setting):
                    refused.append(f"\x01{index} {errno.EACCES}")
            program = self.device_program(order)
            if program is not None and group.unified is not None:
                with group.join() as handles:
                    assert handles.directory is not None
                    devices.attach_loaded_program(handles.directory, program)
            warnings = self.translate_warnings(order, refused)[0]
            group.warnings += [warning for warning in warnings if warning not in group.warnings]
        except OSError as error:
            group.remove(timeout_s=0.2)
            raise SystemFailure(
                f"cannot create cgroup {name}: {error.filename}: {error.strerror}"
            ) from error
        except BaseException:
            group.remove(timeout_s=0.2)
            raise
        return group

    def ensure_parent(self, name: str, limits: ResourceLimits) -> None:
        """Create or update a cgroup whose limits hold for the cgroups `name/…` together.

        It is removed with the last of them. Raises InvalidParameter and SystemFailure.
        """
        group = self._group(name)
        self.prepare()
        try:
            for directory in group.folders:
                directory.mkdir(exist_ok=True)
            if group.unified is not None:
                for controller in self._v2_controllers:
                    write_file(group.unified / "cgroup.subtree_control", f"+{controller}")
        except OSError as error:
            raise SystemFailure(
                f"cannot create cgroup {name}: {error.filename}: {error.strerror}"
            ) from error
        group.update(limits)
        if "memory" not in self.controllers:
            self.parent_memory_bytes[name] = limits.memory_bytes

    def open(self, name: str, *, leader: int | None = None) -> Cgroup:
        """Return an existing cgroup, for example one that a previous daemon created."""
        group = self._group(name)
        group.leader = leader
        return group

    def warnings_for(self, limits: ResourceLimits) -> list[str]:
        """Return Docker's warning for every limit that this host cannot enforce."""
        warnings = self._warnings.get(limits)
        if warnings is None:
            if len(self._warnings) >= _ORDERS_MAX:
                self._warnings.clear()
            warnings = self._warnings[limits] = self._find_warnings(limits)
        return list(warnings)

    def _find_warnings(self, limits: ResourceLimits) -> list[str]:
        version = 1 if self._v1 else 2 if self._unified is not None else None
        if self._v1:
            memory = self._v1.get("memory", Path("/")).parent.parent
            swap = (memory / "memory.memsw.limit_in_bytes").exists()
            weight = not limits.blkio_weight or self._has_block_weight()
        else:
            base = self._unified or Path("/nonexistent")
            swap = "memory" in self._v2_controllers and (base / "memory.swap.max").exists()
            weight = (base / "io.weight").exists() or (base / "io.bfq.weight").exists()
        return unenforceable(limits, self.controllers, version=version, swap=swap, weight=weight)

    def _has_block_weight(self) -> bool:
        """Return whether blkio weights are supported. The root cgroup lacks the file, so check the
        lab's.
        """
        directory = self._v1.get("blkio")
        if directory is None:
            return False
        with contextlib.suppress(OSError):
            directory.mkdir(parents=True, exist_ok=True)
        return any((directory / name).exists() for name in ("blkio.bfq.weight", "blkio.weight"))

    # All of a lab's groups ---------------------------------------------------------------

    def names(self) -> list[str]:
        """Return the names of the cgroups in any hierarchy, except those created in
        advance (`~`).
        """
        return [name for name in self._all_names() if not name.startswith(_PRECREATED_PREFIX)]

    def _all_names(self) -> list[str]:
        names: set[str] = set()
        for base in self.bases:
            with contextlib.suppress(OSError), os.scandir(base) as entries:
                names.update(entry.name for entry in entries if entry.is_dir(follow_symlinks=False))
        return sorted(names)

    def clean(self, keep: Collection[str] = (), *, timeout_s: float = 5.0) -> list[str]:
        """Kill and remove this lab's groups except those in `keep`; returns the removed names."""
        removed = [name for name in self._all_names() if name not in keep]
        for name in removed:
            self._group(name).remove(timeout_s=timeout_s)
        return removed

    def close(self, *, timeout_s: float = 2.0) -> bool:
        """Remove the lab's base directories if they contain no cgroups; return whether they are
        gone.

        The kernel releases a removed cgroup with a short delay, and returns EBUSY until then.
        """
        for program in self._programs.values():
            if program >= 0:
                os.close(program)
        self._programs.clear()
        deadline = time.monotonic() + timeout_s
        while True:
            self._remove_precreated()
            gone = [rmdir(base) for base in self.bases]
            if all(gone) or self.names() or time.monotonic() > deadline:
                break
            time.sleep(0.005)
        for base in self.bases:
            rmdir(base.parent)  # another lab may still use it
        return all(gone)
