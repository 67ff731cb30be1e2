"""The plan that the shim follows to create a cgroup, computed before it starts
(native/groups.c).
"""

from __future__ import annotations

import errno
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from labkit.host.isolation.cgroups.limits import NO_DEVICES, Setting

# The shim reports a refusal as "\x01INDEX ERRNO", with "p" as the index of the device program.
_REFUSED = "\x01"
_PROGRAM = "p"


@dataclass(frozen=True, slots=True)
class CgroupPlan:
    """A plan to create a cgroup (or join it, if `make` is false) in each of the lab's base
    directories.

    `folders` are indexes into CgroupDriver.bases; each write refers to its directory by position in
    `folders`. `device_rules` are for v2, where a BPF program replaces the devices controller.
    """

    name: str
    folders: tuple[int, ...] = ()
    unified: bool = False
    writes: tuple[tuple[int, Setting], ...] = ()
    device_rules: tuple[str, ...] | None = None
    warnings: tuple[str, ...] = ()
    make: bool = True

    def named(self, name: str) -> CgroupPlan:
        return replace(self, name=name)


def split_shim_warnings(
    order: CgroupPlan, lines: Iterable[str], *, unprivileged: bool
) -> tuple[list[str], list[str]]:
    """Split a shim's warnings into messages about the cgroup and the unrelated lines."""
    warnings: list[str] = []
    others: list[str] = []
    for line in lines:
        if not line.startswith(_REFUSED):
            others.append(line)
            continue
        write_index, _, error_number = line[1:].partition(" ")
        missing = (
            NO_DEVICES if write_index == _PROGRAM else _warning_for_write(order.writes, write_index)
        )
        # In a user namespace devices can be neither restricted nor created: mknod(2) is denied.
        if (
            missing == NO_DEVICES
            and unprivileged
            and int(error_number) in (errno.EPERM, errno.EACCES)
        ):
            continue
        if missing and missing not in warnings:
            warnings.append(missing)
    return warnings, others


def _warning_for_write(writes: Sequence[tuple[int, Setting]], index: str) -> str:
    return writes[int(index)][1].missing if index.isdigit() and int(index) < len(writes) else ""
