"""Processes and their namespaces, read from /proc.

Only the lab's processes (containers, boxes, shims, the anchor, the daemon) and the machine's first
process are described. All others are private and only counted. A process that exits between two
reads is omitted.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

KINDS = ("mnt", "pid", "ipc", "uts", "net", "cgroup", "user")
_ARGUMENTS_MAX = 64
_ARGUMENT_CHARS_MAX = 200


@dataclass(frozen=True, slots=True)
class ProcessOwner:
    """A process's owner. `kind` is host, anchor, labkit, shim, container, exec, box or testbed."""

    kind: str
    id: str = ""
    name: str = ""
    image: str = ""

    def to_json(self) -> dict[str, str]:
        """Return the owner in the lab API's format."""
        return {"kind": self.kind, "id": self.id, "name": self.name, "image": self.image}


@dataclass(slots=True)
class ProcessTable:
    """The parent of every visible process, from one scan of /proc."""

    parents: dict[int, int] = field(default_factory=dict)

    def children(self) -> dict[int, list[int]]:
        """Return the child pids of each parent pid."""
        by_parent: dict[int, list[int]] = {}
        for pid, parent in self.parents.items():
            by_parent.setdefault(parent, []).append(pid)
        return by_parent


def read_proc(pid: int, name: str) -> str:
    """Return the text of /proc/PID/NAME, or "" if it cannot be read."""
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read().decode("utf-8", "replace")
    except OSError:
        return ""


def namespaces_of(pid: int | str) -> dict[str, int]:
    """Return the inode numbers of /proc/PID/ns/* by kind; {} if they cannot be read."""
    inodes = {}
    for kind in KINDS:
        try:
            link = os.readlink(f"/proc/{pid}/ns/{kind}")
        except OSError:
            continue
        inodes[kind] = int(link.partition("[")[2].rstrip("]"))
    return inodes


def process_table() -> ProcessTable:
    """Scan /proc for every process that this daemon can see."""
    table = ProcessTable()
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            # The state and the parent's pid follow the command name, which may contain ")".
            tail = read_proc(int(entry), "stat").rpartition(")")[2].split()
            if len(tail) > 1 and tail[0] not in ("Z", "X"):
                table.parents[int(entry)] = int(tail[1])
    return table


def owners_with_descendants(
    table: ProcessTable, owners: Mapping[int, ProcessOwner]
) -> dict[int, ProcessOwner]:
    """Extend `owners` to descendants: a process belongs to its nearest owned ancestor.

    Container processes are already identified by their cgroup; this finds the children of boxes and
    of commands run on the lab host. Children of the daemon and of the machine stay unowned.
    """
    children = table.children()
    all_owners = dict(owners)
    pending = [
        pid for pid, owner in owners.items() if owner.kind not in ("host", "labkit", "anchor")
    ]
    while pending:
        pid = pending.pop()
        owner = all_owners[pid]
        for child in children.get(pid, ()):
            if child not in all_owners:
                kind = "container" if owner.kind == "shim" else owner.kind
                all_owners[child] = ProcessOwner(kind, owner.id, owner.name, owner.image)
                pending.append(child)
    return all_owners


def proc_field(status: str, name: str) -> list[str]:
    """Return the values of one line of /proc/PID/status."""
    for line in status.splitlines():
        if line.startswith(name + ":"):
            return line.partition(":")[2].split()
    return []


def _user(uid: int, owner: ProcessOwner) -> str:
    if uid and owner.kind in ("container", "exec"):
        return str(uid)  # this machine's name for that number is not the image's
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def describe(pid: int, owner: ProcessOwner) -> dict[str, Any] | None:
    """Describe one process for the namespaces view, or return None if it has exited."""
    status = read_proc(pid, "status")
    if not status:
        return None
    argv = read_proc(pid, "cmdline").rstrip("\0").split("\0")
    args = [arg[:_ARGUMENT_CHARS_MAX] for arg in argv[:_ARGUMENTS_MAX] if argv != [""]]
    name = " ".join(proc_field(status, "Name"))
    if owner.kind == "host":
        args = []  # its command line may contain private data
    namespaces = namespaces_of(pid)
    # The outermost number first. Where pids are those of a nested /proc, NSpid starts there.
    pids = [int(number) for number in proc_field(status, "NSpid")] or [pid]
    uids = proc_field(status, "Uid")
    parents = proc_field(status, "PPid")
    if not uids or not parents:
        return None
    return {
        "pid": pid,
        "ppid": int(parents[0]),
        "command": name,
        "args": args,
        # The second id is the effective one, which ps shows too.
        "user": _user(int(uids[1]), owner),
        "owner": owner.to_json(),
        "pids": pids,
        "namespaces": namespaces,
    }


def describe_all(owners: Mapping[int, ProcessOwner]) -> tuple[list[dict[str, Any]], int]:
    """Describe all owned processes and their descendants in pid order, and count the others."""
    table = process_table()
    owned = owners_with_descendants(
        table, {pid: owner for pid, owner in owners.items() if pid in table.parents}
    )
    entries = [entry for pid in sorted(owned) if (entry := describe(pid, owned[pid])) is not None]
    return entries, len(table.parents) - len(entries)
