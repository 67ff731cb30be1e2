"""The cgroups (v1 or v2) that limit one submission, where the host allows creating them.

    labkit/grade-XXXX/N          everything of one submission, with the total limits
    labkit/grade-XXXX/N/lab      the lab's daemon and its containers (delegated)
    labkit/grade-XXXX/N/shell    the student's cells
    labkit/grade-XXXX/N/outside  v2: processes that wait for the lab but are not part of it

An ordinary user's tree is below a scope that systemd delegates.
Limits are set above the cgroups that the sandbox can write to.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.host.isolation.cgroups.delegation import delegate_process
from labkit.host.isolation.cgroups.directories import has_processes
from labkit.host.isolation.cgroups.driver import vacate
from labkit.lessons.checks.exercise import Limits

_ROOT = Path("/sys/fs/cgroup")
_V1_CONTROLLERS = ("memory", "pids", "cpu", "freezer", "cpuacct", "cpuset", "devices", "blkio")
_LAB_SHARE_BYTES = 512 << 20
_CPU_PERIOD_US = 100_000


@dataclass(frozen=True)
class CgroupHierarchies:
    """The writable cgroup hierarchies. `tops` holds the v1 controllers' roots, or the v2 tree."""

    version: str
    tops: dict[str, Path]
    name: str = field(default_factory=lambda: f"labkit/grade-{secrets.token_hex(4)}")

    @classmethod
    def find(cls, pid: int | None = None) -> CgroupHierarchies:
        """Detect the hierarchies that this process can write to.

        An ordinary user has one only on cgroup v2: a scope that systemd delegates. `pid` is the
        process that forks the sandboxes. It is moved into that scope, because a user can move
        processes only within it. In a container, the root cgroup's processes move to a leaf.
        """
        if (_ROOT / "cgroup.controllers").is_file():
            top: Path | None = _ROOT
            if not os.access(_ROOT / "cgroup.subtree_control", os.W_OK):
                top = delegate_process(f"grade-{secrets.token_hex(4)}", pid) if pid else None
            if top is None or not {"memory", "pids"} <= _v2_controllers(top):
                return cls("none", {})
            vacate(top)
            return cls("none", {}) if has_processes(top) else cls("v2", {"cgroup2": top})
        tops = {
            name: _ROOT / name
            for name in _V1_CONTROLLERS
            if (_ROOT / name / "tasks").is_file() and os.access(_ROOT / name, os.W_OK)
        }
        return cls("v1" if tops else "none", tops)

    @property
    def controllers(self) -> frozenset[str]:
        """Return the controllers that can enforce limits, such as memory, pids and cpu."""
        if self.version == "v2":
            return _v2_controllers(self.tops["cgroup2"])
        return frozenset(self.tops)

    def make(self, number: int, limits: Limits, owner: int | None) -> SubmissionCgroup:
        """Create the cgroups of one submission and delegate the lab's cgroup to the uid `owner`.

        Raises SystemFailure.
        """
        group = SubmissionCgroup(self, f"{self.name}/{number}")
        try:
            self._create(group, limits, owner)
        except OSError as error:
            group.remove(wait_s=0)
            raise SystemFailure(
                f"cannot create the cgroup {group.path} in {_ROOT}: {error.strerror}",
                hint="`labkit doctor` shows what this machine allows",
            ) from error
        return group

    def _create(self, group: SubmissionCgroup, limits: Limits, owner: int | None) -> None:
        if self.version == "v2":
            self._enable_controllers(Path(group.path))
        for name, root in self.tops.items():
            directory = root
            outside = ("../outside",) if self.version == "v2" else ()
            for component in (*Path(group.path).parts, "lab", "../shell", *outside):
                directory = Path(os.path.normpath(directory / component))
                directory.mkdir(exist_ok=True)
                if name == "cpuset":
                    _inherit_cpuset(directory)
        _write_limits(self, group, limits)
        if owner is not None:
            for root in self.tops.values():
                _delegate(root / group.path / "lab", owner)

    def close(self) -> None:
        """Remove the parent cgroups of the submissions' cgroups."""
        for root in self.tops.values():
            for directory in (root / self.name, (root / self.name).parent):
                with contextlib.suppress(OSError):  # another lab may still use the upper one
                    directory.rmdir()

    def _enable_controllers(self, path: Path) -> None:
        """Enable the controllers in every ancestor of `path`, as cgroup v2 requires."""
        controllers = " ".join(
            f"+{name}" for name in ("memory", "pids", "cpu") if name in self.controllers
        )
        directory = self.tops["cgroup2"]
        for component in ("", *path.parts):
            directory = directory / component
            directory.mkdir(exist_ok=True)
            (directory / "cgroup.subtree_control").write_text(controllers)


@dataclass
class SubmissionCgroup:
    """The cgroups of one submission. `path` is relative to each hierarchy."""

    groups: CgroupHierarchies
    path: str

    @property
    def join_lab(self) -> list[str]:
        return [str(folder / "lab" / self._file) for folder in self._directories()]

    @property
    def join_shell(self) -> list[str]:
        return [str(folder / "shell" / self._file) for folder in self._directories()]

    @property
    def join_outside(self) -> list[str]:
        """Return the files that join the `outside` cgroup.

        cgroup v2 enables controllers for children only if the parent has no processes.
        """
        if self.groups.version != "v2":
            return []
        return [str(folder / "outside" / self._file) for folder in self._directories()]

    @property
    def mounts(self) -> list[list[str]]:
        """Return the mounts that the lab makes under its /sys/fs/cgroup."""
        if self.groups.version == "v2":
            return [["cgroup2", "", ""]]
        return [["cgroup", name, name] for name in self.groups.tops]

    def events(self) -> dict[str, int]:
        """Return the shell's counts of OOM kills (`oom`) and refused forks (`pids`)."""
        counts = {"oom": 0, "pids": 0}
        for kind, controller, name, key in (
            ("oom", "memory", "memory.oom_control", "oom_kill"),
            ("oom", "cgroup2", "memory.events", "oom_kill"),
            ("pids", "pids", "pids.events", "max"),
            ("pids", "cgroup2", "pids.events", "max"),
        ):
            top = self.groups.tops.get(controller)
            if top is not None:
                counts[kind] += _counter(top / self.path / "shell" / name, key)
        return counts

    def remove(self, *, wait_s: float = 5.0) -> list[str]:
        """Remove the cgroups once they are empty, and return those that could not be removed."""
        remaining = []
        deadline = time.monotonic() + wait_s
        for directory in self._directories():
            for cgroup in _deepest_first(directory):
                while True:
                    try:
                        cgroup.rmdir()
                        break
                    except FileNotFoundError:
                        break
                    except OSError:
                        if time.monotonic() > deadline:
                            remaining.append(str(cgroup))
                            break
                        time.sleep(0.01)
        return remaining

    @property
    def _file(self) -> str:
        return "cgroup.procs" if self.groups.version == "v2" else "tasks"

    def _directories(self) -> Iterator[Path]:
        for top in self.groups.tops.values():
            yield top / self.path


def _v2_controllers(cgroup: Path) -> frozenset[str]:
    return frozenset((cgroup / "cgroup.controllers").read_text().split())


def _write_limits(groups: CgroupHierarchies, group: SubmissionCgroup, limits: Limits) -> None:
    total_memory = limits.memory_bytes + _LAB_SHARE_BYTES
    table: list[tuple[str, str, str, str]] = [
        ("memory", "", "memory.limit_in_bytes", str(total_memory)),
        ("memory", "shell", "memory.limit_in_bytes", str(limits.memory_bytes)),
        ("pids", "", "pids.max", str(limits.pids * 3)),
        ("pids", "shell", "pids.max", str(limits.pids)),
        ("cpu", "", "cpu.cfs_period_us", str(_CPU_PERIOD_US)),
        ("cpu", "", "cpu.cfs_quota_us", str(_CPU_PERIOD_US)),
        ("cgroup2", "", "memory.max", str(total_memory)),
        ("cgroup2", "shell", "memory.max", str(limits.memory_bytes)),
        ("cgroup2", "", "memory.swap.max", "0"),
        ("cgroup2", "", "pids.max", str(limits.pids * 3)),
        ("cgroup2", "shell", "pids.max", str(limits.pids)),
        ("cgroup2", "", "cpu.max", f"{_CPU_PERIOD_US} {_CPU_PERIOD_US}"),
    ]
    for controller, child, name, value in table:
        top = groups.tops.get(controller)
        # Swap accounting may be off, and systemd may not delegate the cpu controller.
        if top is not None and (file := top / group.path / child / name).exists():
            file.write_text(value)


def _delegate(cgroup: Path, owner: int) -> None:
    """Delegate a cgroup to `owner`, who may join and subdivide it but not change its limits."""
    os.chown(cgroup, owner, owner)
    for name in ("tasks", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"):
        if (cgroup / name).exists():
            os.chown(cgroup / name, owner, owner)


def _inherit_cpuset(cgroup: Path) -> None:
    """Copy the parent's CPUs and memory nodes: nothing can join an empty v1 cpuset."""
    for name in ("cpuset.cpus", "cpuset.mems"):
        (cgroup / name).write_text((cgroup.parent / name).read_text())


def _counter(path: Path, key: str) -> int:
    try:
        lines = path.read_text().split("\n")
    except OSError:
        return 0
    return next((int(line.split()[1]) for line in lines if line.split()[:1] == [key]), 0)


def _deepest_first(root: Path) -> list[Path]:
    cgroups = [Path(top) for top, _, _ in os.walk(root)]
    return sorted(cgroups, key=lambda path: len(path.parts), reverse=True)
