"""What a lesson's lab uses of the machine, and the file through which the other labs learn it."""

from __future__ import annotations

import json
import os
import time
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.available_memory import available_bytes, total_bytes
from labkit.daemon.common.sockets import bound_name
from labkit.daemon.uml.kernel_selection import MACHINE, inside
from labkit.records.labs.budget import Demand

MEASURE_EVERY_S = 10.0
_CPU_WINDOW_S = 60.0
_FILE = "demand.json"
_PROC = Path("/proc")


class CpuAverage:
    """The cores that were used over the last minute, so that a short burst stops no lab."""

    def __init__(self) -> None:
        self._total_s = 0.0
        self._spent: deque[tuple[float, float]] = deque()

    def update(self, total_s: float, now: float, *, counts: bool) -> float:
        """Add a reading of the CPU time. Unless it `counts`, the average starts again."""
        self._spent.append((now, max(0.0, total_s - self._total_s)))  # a process may have ended
        self._total_s = total_s
        while self._spent and (not counts or self._spent[0][0] <= now - _CPU_WINDOW_S):
            self._spent.popleft()
        return sum(seconds for _, seconds in self._spent) / _CPU_WINDOW_S


def measure(roots: Iterable[int]) -> tuple[int, float]:
    """Return the memory in bytes and the CPU seconds of processes and their descendants.

    Cgroups would be cheaper, but most labs without root have none.
    """
    ticks_per_s = os.sysconf("SC_CLK_TCK")
    if inside():  # the whole kernel is the lab
        pages = os.sysconf("SC_PHYS_PAGES") - os.sysconf("SC_AVPHYS_PAGES")
        busy = (_PROC / "stat").read_text().split()[1:4]
        return pages * os.sysconf("SC_PAGE_SIZE"), sum(map(int, busy)) / ticks_per_s
    memory_kib = ticks = 0
    pending, seen = set(map(str, roots)), set()
    while pending:
        seen.add(pid := pending.pop())
        with suppress(OSError, IndexError):  # it has exited
            for thread in os.listdir(f"/proc/{pid}/task"):
                with suppress(OSError):
                    pending |= set(_read(f"{pid}/task/{thread}/children").split()) - seen
            ticks += sum(map(int, _read(f"{pid}/stat").rpartition(")")[2].split()[11:15]))
            memory_kib += int(_read(f"{pid}/smaps_rollup").split("Pss:")[1].split()[0])
    return memory_kib << 10, ticks / ticks_per_s


def _read(name: str) -> str:
    with open(f"/proc/{name}", "rb", buffering=0) as file:
        return file.read().decode(errors="replace")


def control_pids(paths: LabPaths) -> list[int]:
    """Return the lab's control processes, which may be older than its daemon."""
    pids = []
    for lock in paths.home.glob("*/control.lock"):
        with suppress(OSError, ValueError, TypeError, LookupError):
            pids.append(int(json.loads(lock.read_bytes())[0]))
    return pids


def missing_bytes() -> int:
    """Return how much the machine lacks to have a twentieth of its memory available."""
    return 0 if inside() else max(0, total_bytes() // 20 - available_bytes())


def count_foreign_labs(paths: LabPaths, sockets: Path = _PROC / "net/unix") -> int:
    """Return how many labs of other learners run on this machine.

    Their processes may be hidden, but the kernel lists every listening socket by its bound name.
    """
    own = paths.own
    labs = [own, own.separate, *(own.lesson(home.name) for home in own.lessons.glob("[!.]*"))]
    directories = set()
    with suppress(OSError):
        for line in sockets.read_text(errors="replace").splitlines():
            name = line.split(maxsplit=7)[-1]
            if name.endswith(f"/{bound_name(paths.lab_socket).name}"):
                directories.add(Path(name).parent)
    return 0 if inside() else len(directories - {lab.run for lab in labs})


def publish(paths: LabPaths, demand: Demand | None) -> None:
    """Write the lab's demand, or withdraw it. It is not synced, because it is soon out of date."""
    path = paths.run / (MACHINE if inside() else "") / _FILE
    with suppress(OSError):  # on a full disk, the other labs do not count this one
        if demand is None:
            path.unlink()
        else:
            replace_file(path, json.dumps(demand), mode=0o644, durable=False, follow_symlinks=False)


def demands_of_others(paths: LabPaths) -> list[Demand]:
    """Return the demands of the learner's other running lessons."""
    own, demands = paths.own, []
    for home in own.lessons.glob("[!.]*"):
        path = own.lesson(home.name).run / _FILE
        with suppress(OSError, ValueError, TypeError):
            # A lab that was killed has left its file.
            if home != paths.home and time.time() - path.stat().st_mtime < 3 * MEASURE_EVERY_S:
                demands.append(Demand(*json.loads(path.read_bytes())))
    return demands
