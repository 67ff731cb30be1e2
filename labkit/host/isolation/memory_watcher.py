"""Memory limits on a host without a memory cgroup.

The watcher does what the kernel's OOM killer would: it measures a container's processes, and kills
the largest while they hold more than the limit. It counts anonymous and shared memory, and no page
cache, which the kernel would reclaim. Unlike the kernel it samples, so it can miss a short peak.
Nothing runs while no container has a limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import signal
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.tasks import supervise
from labkit.host.isolation.cgroups.processes import ProcessTable, descendants, kill_all, read_status

WATCH_FILE = "memory.json"
"""The file in a shim's directory with the limits and the kills, which outlast the daemon."""
_SAVED_FIELDS = ("limit_bytes", "kills", "pod_limit_bytes")
_PERIOD_MIN_S = 0.02
_PERIOD_MAX_S = 0.5
_SLOWDOWN = 1.3
_GROWTH_SHARE = 1 / 16
"""Growth by this share of a limit between two samples makes the next sample come soon."""


@dataclass(eq=False)
class MemoryWatch:
    """One container's limit, and the number of its processes that the watcher has killed."""

    directory: Path
    roots: set[int]
    """The PIDs of its init process and of its execs, which are not descendants of that."""
    pod: str = ""
    """The name of the parent cgroup that it would share with the other containers of its pod."""
    limit_bytes: int = 0
    kills: int = 0
    pod_limit_bytes: int = 0
    """A copy of its pod's limit, from which the next daemon learns that."""

    def save(self) -> None:
        with contextlib.suppress(OSError):  # on a full disk, the limit still holds until a restart
            record = {name: getattr(self, name) for name in _SAVED_FIELDS}
            replace_file(self.directory / WATCH_FILE, json.dumps(record), durable=False)

    def load(self) -> None:
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
            record = json.loads((self.directory / WATCH_FILE).read_bytes())
            for name in _SAVED_FIELDS:
                setattr(self, name, int(record[name]))


class MemoryWatcher:
    """The enforcer of one runtime's memory limits. `pod_limits` has those of whole pods."""

    def __init__(self, processes: ProcessTable, pod_limits: dict[str, int]) -> None:
        self._processes = processes
        self._pod_limits = pod_limits
        self._watches: set[MemoryWatch] = set()
        self._used_bytes: dict[MemoryWatch | str, int] = {}
        self._wakeup = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def watch(self, watch: MemoryWatch) -> None:
        """Enforce a container's limit, if it or its pod has one, and sample often for a moment."""
        if watch.limit_bytes <= 0 and not watch.pod:
            return
        if watch.pod:
            self._pod_limits.setdefault(watch.pod, watch.pod_limit_bytes)
            self._save_pod_limit(watch)
        self._watches.add(watch)
        self._wakeup.set()
        if self._task is None or self._task.done():
            self._task = supervise("watch memory limits", self._run)

    def forget(self, watch: MemoryWatch) -> None:
        self._watches.discard(watch)
        if not self._watches:
            self.close()

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    def _save_pod_limit(self, watch: MemoryWatch) -> None:
        limit = self._pod_limits.get(watch.pod, 0)
        if limit != watch.pod_limit_bytes:
            watch.pod_limit_bytes = limit
            watch.save()

    async def _run(self) -> None:
        period_s = _PERIOD_MIN_S
        while True:
            self._wakeup.clear()
            await asyncio.sleep(_PERIOD_MIN_S)
            for watch in self._watches:
                self._save_pod_limit(watch)  # a resize may have changed it
            roots = {watch: tuple(watch.roots) for watch in self._watches}
            is_growing = await asyncio.to_thread(self._enforce, roots)
            period_s = _PERIOD_MIN_S if is_growing else min(period_s * _SLOWDOWN, _PERIOD_MAX_S)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._wakeup.wait(), period_s - _PERIOD_MIN_S)
                period_s = _PERIOD_MIN_S

    def _enforce(self, roots: Mapping[MemoryWatch, Sequence[int]]) -> bool:
        """Take one sample and kill where a limit is exceeded. Return whether usage grows fast."""
        members = self._processes.trees(roots)
        groups: dict[MemoryWatch | str, dict[int, MemoryWatch]] = {}
        for watch, pids in members.items():
            for key in (watch, watch.pod):
                groups.setdefault(key, {}).update(dict.fromkeys(pids, watch))
        previous, self._used_bytes, is_growing = self._used_bytes, {}, False
        for key, owners in groups.items():
            limit = self._pod_limits.get(key, 0) if isinstance(key, str) else key.limit_bytes
            if limit <= 0:
                continue
            sizes = {pid: _resident_bytes(pid) for pid in owners}
            if sum(sizes.values()) > limit:
                sizes = {pid: _proportional_bytes(pid) for pid in owners}
            used = self._used_bytes[key] = sum(sizes.values())
            is_growing |= used > limit or used - previous.get(key, 0) > limit * _GROWTH_SHARE
            # One sample can count pages twice, while a process forks or exits.
            if used > limit and previous.get(key, 0) > limit:
                victim = max(sizes, key=sizes.__getitem__)
                _kill(victim, owners[victim], roots[owners[victim]])
                del self._used_bytes[key]
        return is_growing


def _kill(pid: int, watch: MemoryWatch, roots: Sequence[int]) -> None:
    # Counted first, because the container's exit is reported at once.
    watch.kills += 1
    watch.save()
    kill_all([pid], partial(descendants, *roots), signal.SIGKILL)


def _resident_bytes(pid: int) -> int:
    """Return a cheap upper bound: a page that several processes share counts for each."""
    status = read_status(pid)
    return (status.get("RssAnon", 0) + status.get("RssShmem", 0)) << 10


def _proportional_bytes(pid: int) -> int:
    """Return a process's share of the pages that it maps. The kernel walks its page tables."""
    rollup = read_status(pid, "smaps_rollup")
    if "Pss_Anon" not in rollup:
        return _resident_bytes(pid)
    # Between vfork and exec, a child reports all of its parent's memory.
    if rollup == read_status(read_status(pid).get("PPid", 0), "smaps_rollup"):
        return 0
    return (rollup["Pss_Anon"] + rollup.get("Pss_Shmem", 0)) << 10
