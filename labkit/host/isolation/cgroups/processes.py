"""Signal delivery that is safe against PID reuse, and process trees for hosts without cgroups."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import TypeVar

from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal

_Key = TypeVar("_Key")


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


class ProcessTable:
    """The parent of each visible process. Asking again reads only the processes that are new."""

    def __init__(self) -> None:
        self._parents: dict[int, int] = {}
        self._lock = threading.Lock()

    def trees(self, roots: Mapping[_Key, Iterable[int]]) -> dict[_Key, list[int]]:
        """Return, for each key, the sorted PIDs of its roots that exist and of their descendants.

        A tree is complete for the init process of a PID namespace, which adopts orphans
        (pid_namespaces(7)).
        """
        with self._lock:
            parents = self._parents = self._read_parents()
        children: dict[int, list[int]] = {}
        for pid, parent in parents.items():
            children.setdefault(parent, []).append(pid)
        trees = {}
        for key, leaders in roots.items():
            queue = [leader for leader in leaders if leader in parents]
            pids = set(queue)
            while queue:
                for child in children.get(queue.pop(), ()):
                    if child not in pids:
                        pids.add(child)
                        queue.append(child)
            trees[key] = sorted(pids)
        return trees

    def _read_parents(self) -> dict[int, int]:
        pids = {int(name) for name in os.listdir("/proc") if name.isdecimal()}
        parents: dict[int, int] = {}
        for pid in pids:
            parent = self._parents.get(pid)
            if parent is None or (parent and parent not in pids):  # it is new, or was orphaned
                try:
                    with open(f"/proc/{pid}/stat", "rb") as file:
                        # The command name may contain spaces and parentheses.
                        fields = file.read().rpartition(b")")[2].split()
                except OSError:
                    continue
                if fields[0] in (b"Z", b"X"):
                    continue
                parent = int(fields[1])
            parents[pid] = parent
        return parents


def descendants(*leaders: int) -> list[int]:
    """Return the sorted PIDs of the leaders that are running, and of their descendants."""
    return ProcessTable().trees({"": leaders})[""]


def read_status(pid: int, name: str = "status") -> dict[str, int]:
    """Return the numbers in a file of /proc/PID with `Key: 12 kB` lines; none if it has exited."""
    numbers = {}
    with contextlib.suppress(OSError), open(f"/proc/{pid}/{name}", errors="replace") as file:
        for line in file:
            key, _, rest = line.partition(":")
            value = rest.strip().removesuffix(" kB")
            if value.isdecimal():
                numbers[key] = int(value)
    return numbers


def process_rlimit(pid: int) -> int:
    """Return a process's RLIMIT_NPROC, or 0 if it has none or has exited."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/limits", encoding="ascii") as file:
        for line in file:
            if line.startswith("Max processes") and (soft := line.split()[2]).isdecimal():
                return int(soft)
    return 0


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
