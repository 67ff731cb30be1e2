"""A single cgroup, with operations to join, limit, freeze, read, kill and remove it.

The same class serves v1, v2 and hybrid hosts: a cgroup is one directory per hierarchy, and each
operation uses the hierarchy that has the controller. Without cgroups it falls back on the process
tree, so that `docker top` and `docker kill` still work.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

from labkit.base.errors import InvalidParameter, SystemFailure, Unsupported
from labkit.host.isolation.cgroups.limits import Setting, settings_v1, settings_v2
from labkit.host.isolation.cgroups.processes import descendants, kill_all
from labkit.host.isolation.spec import ResourceLimits

if TYPE_CHECKING:
    from labkit.host.isolation.cgroups.stats import CgroupStats


BFQ_FILE_NAMES = {"blkio.weight": "blkio.bfq.weight", "io.weight": "io.bfq.weight"}
"""The names that the weight files have under the bfq scheduler."""

_REFUSED = {errno.ENOENT, errno.EACCES, errno.EPERM, errno.EROFS, errno.ENODEV, errno.EOPNOTSUPP}


@dataclass
class JoinHandles:
    """The descriptors needed to start a process in a cgroup; close them once the process exists.

    `tasks`: v1 files into each of which the single-threaded child writes `0` for itself (a parent
    writing the pid would wait for an RCU grace period). `directory`: the v2 directory for
    CLONE_INTO_CGROUP. All are close-on-exec.
    """

    tasks: tuple[int, ...] = ()
    directory: int | None = None

    def close(self) -> None:
        for handle in (*self.tasks, *(() if self.directory is None else (self.directory,))):
            os.close(handle)
        self.tasks, self.directory = (), None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        value: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


def write_file(path: Path, value: str) -> None:
    """Write a cgroup file with a single write(2), as the kernel requires. Raises OSError."""
    handle = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(handle, value.encode())
    finally:
        os.close(handle)


class Cgroup:
    """An existing cgroup. CgroupDriver creates it; several objects may refer to the same
    directories.

    `v1` maps controllers to the cgroup's directories and `unified` is its directory in the v2 tree;
    with `leaf`, they are the parents of directories with that name. If both are empty the host has
    no usable cgroups, and pids() walks the process tree from `leader` (the first process).
    """

    def __init__(
        self, name: str, v1: Mapping[str, Path], unified: Path | None, *, leaf: str = ""
    ) -> None:
        self.name = name
        self._bases, self._leaf = v1, leaf
        self.unified = unified / leaf if unified is not None and leaf else unified
        self.warnings: list[str] = []
        self.leader: int | None = None

    @cached_property
    def v1(self) -> dict[str, Path]:
        """The cgroup's directory for each controller. Lazy: starting and stopping do not
        need it.
        """
        return {key: base / self._leaf for key, base in self._bases.items()}

    @property
    def folders(self) -> tuple[Path, ...]:
        """The cgroup's distinct directories (v1 controllers may be mounted together)."""
        directories = list(dict.fromkeys(self.v1.values()))
        return (*directories, self.unified) if self.unified is not None else tuple(directories)

    @property
    def exists(self) -> bool:
        return any(directory.is_dir() for directory in self.folders)

    def join(self) -> JoinHandles:
        """Open the descriptors that a child needs to join this cgroup; the caller closes them."""
        handles = JoinHandles()
        try:
            for directory in dict.fromkeys(self.v1.values()):
                handle = os.open(directory / "tasks", os.O_WRONLY | os.O_CLOEXEC)
                handles.tasks = (*handles.tasks, handle)
            if self.unified is not None:
                handles.directory = os.open(
                    self.unified, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
                )
        except OSError as error:
            handles.close()
            raise SystemFailure(f"cannot open cgroup {self.name}: {error.strerror}") from error
        return handles

    def add(self, pid: int) -> None:
        """Move a running process into this cgroup; slower than starting it there with
        JoinHandles.
        """
        try:
            for directory in self.folders:
                write_file(directory / "cgroup.procs", str(pid))
        except OSError as error:
            raise SystemFailure(
                f"cannot move process {pid} to cgroup {self.name}: {error.strerror}"
            ) from error
        if self.leader is None:
            self.leader = pid

    # Limits ------------------------------------------------------------------------------

    def update(self, limits: ResourceLimits) -> list[str]:
        """Apply limits to the live cgroup and return a warning for each that cannot be enforced.

        Raises InvalidParameter if the kernel rejects a value. Limits that were already set remain.
        """
        warnings: list[str] = []
        for setting in self.settings(limits):
            warning = self.apply(setting)
            if warning and warning not in warnings:
                warnings.append(warning)
        return warnings

    def settings(self, limits: ResourceLimits) -> list[Setting]:
        """Return the writes that `update` would perform, in order."""
        if self.v1:
            return self._order_memory_writes(settings_v1(limits))
        return settings_v2(limits) if self.unified is not None else []

    def _order_memory_writes(self, settings: list[Setting]) -> list[Setting]:
        """Order the memory writes for v1, which rejects a memory limit above memory+swap.

        The sum is raised first and lowered last.
        """
        files = [setting.file for setting in settings]
        if "memory.limit_in_bytes" not in files or "memory.memsw.limit_in_bytes" not in files:
            return settings
        limit_index = files.index("memory.limit_in_bytes")
        total_index = files.index("memory.memsw.limit_in_bytes")
        try:
            current_total = int((self.v1["memory"] / "memory.memsw.limit_in_bytes").read_text())
        except (KeyError, OSError, ValueError):
            return settings
        new_total = int(settings[total_index].value)
        if 0 <= new_total <= current_total:
            return settings
        settings[limit_index], settings[total_index] = settings[total_index], settings[limit_index]
        return settings

    def apply(self, setting: Setting) -> str:
        """Write one setting; return a warning if it cannot be enforced, else an empty string."""
        directory = self.v1.get(setting.controller, self.unified)
        if directory is None:
            return setting.missing
        name, value = setting.file, setting.value
        if name in BFQ_FILE_NAMES and not (directory / name).exists():
            name, value = BFQ_FILE_NAMES[name], setting.bfq_value or value
        try:
            write_file(directory / name, value)
        except OSError as error:
            if error.errno in _REFUSED and setting.missing:
                return setting.missing
            raise self.rejected_value_error(setting, error) from error
        return ""

    def rejected_value_error(self, setting: Setting, error: OSError) -> InvalidParameter:
        """Return the error for a value that the kernel rejected."""
        directory = self.v1.get(setting.controller, self.unified) or Path("/")
        if setting.controller == "cpuset":
            resource = "CPUs" if setting.file.endswith("cpus") else "memory nodes"
            available = _read_first(directory.parent, f"{setting.file}.effective", setting.file)
            return InvalidParameter(
                f"Requested {resource} are not available - requested {setting.value}, "
                f"available: {available}"
            )
        if error.errno == errno.EBUSY and setting.controller == "memory":
            usage = self.stats().memory_usage_bytes
            return InvalidParameter(
                f"unable to set memory limit to {setting.value} (current usage: {usage})",
                hint="a limit cannot go below what is in use and cannot be reclaimed",
            )
        return InvalidParameter(
            f"cannot set {setting.file} of cgroup {self.name} to {setting.value!r}: "
            f"{(error.strerror or '').lower()}"
        )

    # Processes ---------------------------------------------------------------------------

    def pids(self) -> list[int]:
        """Return the sorted host PIDs of all processes in the cgroup, including nested cgroups."""
        directory = self._procs_directory()
        if directory is None:
            return descendants(self.leader) if self.leader is not None else []
        pids: set[int] = set()
        for path, _, _ in os.walk(directory):
            with contextlib.suppress(OSError), open(f"{path}/cgroup.procs") as file:
                pids.update(int(line) for line in file)
        # cgroup v2 lists a process outside the reader's PID namespace as 0.
        return sorted(pids - {0})

    def _procs_directory(self) -> Path | None:
        if self.unified is not None:
            return self.unified
        for controller in ("pids", "freezer", "memory"):
            if controller in self.v1:
                return self.v1[controller]
        return next(iter(self.v1.values()), None)

    def kill(self, *, timeout_s: float = 5.0) -> bool:
        """Send SIGKILL to all processes in the cgroup and wait; return whether all have exited."""
        if self.unified is not None:
            with contextlib.suppress(OSError):
                write_file(self.unified / "cgroup.kill", "1")
        deadline = time.monotonic() + timeout_s
        delay_s = 0.001
        while True:
            remaining = self.pids()
            if not remaining:
                return True
            kill_all(remaining, self.pids, signal.SIGKILL)
            if "freezer" in self.v1:  # a frozen v1 task does not die before it is thawed
                with contextlib.suppress(OSError):
                    write_file(self.v1["freezer"] / "freezer.state", "THAWED")
            if time.monotonic() > deadline:
                return False
            time.sleep(delay_s)
            delay_s = min(delay_s * 2, 0.05)

    def freeze(self, *, timeout_s: float = 5.0) -> None:
        """Freeze all processes in the cgroup (`docker pause`) and wait until they have stopped."""
        self._set_frozen(frozen=True, timeout_s=timeout_s)

    def thaw(self, *, timeout_s: float = 5.0) -> None:
        """Undo `freeze`."""
        self._set_frozen(frozen=False, timeout_s=timeout_s)

    def is_frozen(self) -> bool:
        if self.unified is not None:
            return "frozen 1" in _read_first(self.unified, "cgroup.events")
        if "freezer" in self.v1:
            return _read_first(self.v1["freezer"], "freezer.state") == "FROZEN"
        return False

    def _set_frozen(self, *, frozen: bool, timeout_s: float) -> None:
        if self.unified is not None:
            path, value = self.unified / "cgroup.freeze", "1" if frozen else "0"
        elif "freezer" in self.v1:
            path = self.v1["freezer"] / "freezer.state"
            value = "FROZEN" if frozen else "THAWED"
        else:
            raise Unsupported(
                "cannot pause: this host has no cgroup freezer",
                hint="run `labkit doctor` to see which cgroup controllers are available",
            )
        deadline = time.monotonic() + timeout_s
        delay_s = 0.0005
        while True:
            try:
                # v1 may stay FREEZING when a task forks meanwhile: writing again continues.
                write_file(path, value)
            except OSError as error:
                raise SystemFailure(
                    f"cannot {'freeze' if frozen else 'thaw'} {self.name}: {error.strerror}"
                ) from error
            if self.is_frozen() == frozen:
                return
            if time.monotonic() > deadline:
                if frozen:
                    with contextlib.suppress(OSError):
                        write_file(path, "0" if self.unified is not None else "THAWED")
                raise SystemFailure(f"cgroup {self.name} did not {value.lower()} in {timeout_s} s")
            time.sleep(delay_s)
            delay_s = min(delay_s * 2, 0.02)

    # Reading -----------------------------------------------------------------------------

    def stats(self) -> CgroupStats:
        """Return the current counters; all are zero if there are no cgroups or this one is gone."""
        from labkit.host.isolation.cgroups.stats import CgroupStats, read_v1, read_v2

        if self.v1:
            return read_v1(self.v1)
        if self.unified is not None:
            return read_v2(self.unified)
        return CgroupStats(read_at_ns=time.time_ns())

    def oom_kills(self) -> int:
        """Return the number of processes in this cgroup that the OOM killer has killed."""
        if "memory" in self._bases:
            text = _read_first(self._bases["memory"], f"{self._leaf}/memory.oom_control")
        elif self.unified is not None:
            text = _read_first(self.unified, "memory.events")
        else:
            return 0
        for line in text.splitlines():
            if line.startswith("oom_kill "):
                return int(line.split()[1])
        return 0

    def has_reached_memory_limit(self) -> bool:
        """Return whether its own limit has refused memory, and not only one of an ancestor."""
        return self.stats().memory_failcnt > 0

    def read(self, file: str) -> str:
        """Return the text of a control file such as `memory.failcnt`; empty if it does
        not exist.
        """
        controller = file.partition(".")[0]
        directory = self.v1.get(controller, self.unified or self._procs_directory())
        return "" if directory is None else _read_first(directory, file)

    def write(self, file: str, value: str) -> None:
        """Write a control file by name. Raises the kernel's OSError."""
        controller = file.partition(".")[0]
        directory = self.v1.get(controller, self.unified or self._procs_directory())
        if directory is None:
            raise FileNotFoundError(errno.ENOENT, "this host has no cgroups", file)
        if "/" in file:
            raise PermissionError(errno.EPERM, "not a file of this cgroup", file)
        write_file(directory / file, value)

    # End ---------------------------------------------------------------------------------

    def remove(self, *, timeout_s: float = 5.0) -> bool:
        """Kill the remaining processes and remove the directories; return whether all are gone.

        rmdir(2) fails with EBUSY while a killed process is being reaped, so it is retried with
        back-off until `timeout_s`.
        """
        deadline = time.monotonic() + timeout_s
        delay_s = 0.0005
        while not self.remove_nowait():
            remaining = self.pids()
            if remaining:
                self.kill(timeout_s=max(deadline - time.monotonic(), 0.05))
            if time.monotonic() > deadline:
                return False
            time.sleep(delay_s)
            delay_s = min(delay_s * 2, 0.05)
        return True

    def remove_nowait(self) -> bool:
        """Try once to remove the directories; return whether all are gone."""
        gone = True
        for directory in self.folders:
            gone = _remove_tree(directory) and gone
            if "/" in self._leaf:
                with contextlib.suppress(OSError):  # other containers of the pod are still there
                    os.rmdir(directory.parent)
        return gone


def _read_first(directory: Path, *names: str) -> str:
    """Read the first readable file of `names`, with raw system calls: this runs at every process
    exit.
    """
    for name in names:
        with contextlib.suppress(OSError):
            handle = os.open(f"{directory}/{name}", os.O_RDONLY | os.O_CLOEXEC)
            try:
                return os.read(handle, 1 << 16).decode().strip()
            finally:
                os.close(handle)
    return ""


def _remove_tree(directory: Path) -> bool:
    """Remove a cgroup directory depth first, because a container may have created nested
    cgroups.
    """
    for attempt in (0, 1):
        try:
            os.rmdir(directory)
        except FileNotFoundError:
            return True
        except OSError:
            if attempt:
                return False
            children: Sequence[os.DirEntry[str]] = ()
            with contextlib.suppress(OSError), os.scandir(directory) as entries:
                children = [entry for entry in entries if entry.is_dir(follow_symlinks=False)]
            if not children:
                return False
            for child in children:
                _remove_tree(Path(child.path))
        else:
            return True
    return False
