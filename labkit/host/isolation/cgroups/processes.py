"""Signal delivery that is safe against PID reuse, and process trees for hosts without cgroups."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterable

from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal


def kill_all(pids: Iterable[int], members: Callable[[], Iterable[int]], number: int) -> None:
    """Signal each of `pids` that is still a member after its pidfd has been opened.

    Between reading a PID and kill(2), the process may exit and its PID be reused. Opening a pidfd
    first and then reading the membership again closes that race.
    """
    handles: dict[int, int] = {}
    try:
        for pid in pids:
            with contextlib.suppress(OSError):
                handles[pid] = pidfd_open(pid)
        current_members = set(members())
        for pid, handle in handles.items():
            if pid in current_members:
                with contextlib.suppress(OSError):
                    pidfd_send_signal(handle, number)
    finally:
        for handle in handles.values():
            os.close(handle)


def _parents() -> dict[int, int]:
    """Return the parent PID of every visible process, by PID."""
    parents: dict[int, int] = {}
    for name in os.listdir("/proc"):
        if not name.isdecimal():
            continue
        try:
            with open(f"/proc/{name}/stat", "rb") as file:
                # The command name may contain spaces and parentheses: parse from the last one.
                fields = file.read().rpartition(b")")[2].split()
        except OSError:
            continue
        if fields[0] not in (b"Z", b"X"):
            parents[int(name)] = int(fields[1])
    return parents


def descendants(leader: int) -> list[int]:
    """Return the sorted PIDs of `leader` and its descendants; empty if it has exited.

    The list is complete for the init process of a PID namespace, which adopts orphans
    (pid_namespaces(7)).
    """
    parents = _parents()
    if leader not in parents:
        return []
    children: dict[int, list[int]] = {}
    for pid, parent in parents.items():
        children.setdefault(parent, []).append(pid)
    pids, queue = {leader}, [leader]
    while queue:
        for child in children.get(queue.pop(), ()):
            if child not in pids:
                pids.add(child)
                queue.append(child)
    return sorted(pids)


def process_start_time(pid: int) -> int:
    """Return a process's start time in clock ticks since boot; with the PID it identifies the
    process.

    Raises OSError if the process does not exist or is a zombie.
    """
    with open(f"/proc/{pid}/stat", "rb") as file:
        fields = file.read().rpartition(b")")[2].split()
    if fields[0] in (b"Z", b"X"):
        raise ProcessLookupError(pid)
    # Field 22 of proc_pid_stat(5); this list starts at field 3, the state.
    return int(fields[19])
