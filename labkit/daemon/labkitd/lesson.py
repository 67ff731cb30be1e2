"""What a lesson's lab does beyond any other: it resumes, gives way, and stops to make room.

Clients tell each lab its rank: 0 for the lesson in use, and more for the others. Each lab
publishes what it uses (demand.py), and all apply the same rule to those figures.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.usage import USAGE
from labkit.base.linux.available_memory import available_bytes
from labkit.base.tasks import supervise
from labkit.daemon.common.request_usage import last_request_file
from labkit.daemon.labkitd import demand
from labkit.daemon.uml.kernel_selection import inside
from labkit.host.engine.containers.suspension import workload_of
from labkit.host.engine.reports.startup import is_starting
from labkit.records.labs.budget import Budget, Demand, labs_to_stop, shared_budget

if TYPE_CHECKING:
    from labkit.base.types import JsonDict
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.nodes.kubernetes import KubernetesManager
    from labkit.host.engine.engine import Engine
    from labkit.host.engine.model.container import Container

_LOG = logging.getLogger("labkit.daemon")
_AFTER_SWITCH_S = 3.0
"""How long the end of a lesson's last command may take to be noticed."""
_CLIENT_PAUSE_S = 60.0
"""How long a client, such as a script, may pause between two requests and still be at work."""
_ABANDONED_AFTER_S = 1800.0
"""How long a learner must be away before their open lesson gives way to other learners."""
_POLL_S = 0.05
_RESUME_TIMEOUT_S = 20.0
_SERVICES_TIMEOUT_S = 3.0
_HEALTH_WAIT_NS = 3 * 10**9


class _Lab(Protocol):
    """The part of a lab that its lifecycle needs."""

    paths: LabPaths
    boot: str
    engine: Engine
    controls: ControlProcesses

    @property
    def engines(self) -> dict[str, Engine]: ...
    @property
    def is_stopping(self) -> bool: ...
    @property
    def is_sending_load(self) -> bool: ...
    async def kubernetes(self) -> KubernetesManager: ...
    async def shut_down(self, *, stop_containers: bool, remove_data: bool) -> int: ...


class Lesson:
    """The lifecycle of a lesson's lab."""

    def __init__(self, lab: _Lab) -> None:
        self._lab = lab
        self.rank = 0
        self.budget: Budget | None = None
        self.has_default_share = False
        """Whether the budget shrinks when other learners need the memory."""
        self.is_finished = False
        """Whether this is a chapter that the learner has left between two parts."""
        self.is_protected = False
        """Whether this is the open lesson, or holds a drill or an exam's task."""
        self._left_at = 0.0
        self._cpu = demand.CpuAverage()
        self._rank_changed = asyncio.Event()
        self._record = lab.paths.host_data().with_name("last-boot.json")
        self._first_starts: dict[str, int] = {}
        """For each start by which a container was resumed, the time of the learner's start."""
        self._restarted: JsonDict | None = None
        self.resume: JsonDict | None = None
        """The `time` at which this run followed a stop, and what it `restarted`."""
        self._has_notified_terminal = False
        self._is_resumed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def _engines(self) -> list[Engine]:
        return [self._lab.engine, *self._lab.engines.values()]

    async def open(self) -> None:
        """Start the containers that ran, and begin to watch the budget."""
        earlier: JsonDict = {}
        with suppress(OSError, ValueError, TypeError, KeyError):
            earlier = dict(json.loads(self._record.read_bytes()))
            self._first_starts = dict(earlier["first_starts"])
        first_starts = self.first_starts()
        restarted = self._interrupted()
        if any(restarted.values()) or earlier.get("boot", self._lab.boot) != self._lab.boot:
            self._restarted = restarted
            self.resume = {"time": time.time(), "restarted": restarted}
        await asyncio.gather(*(engine.suspension.resume() for engine in self._engines))
        self._first_starts = {
            str(container.state.started_at_ns): first_starts[container.id]
            for container in self._lab.engine.table.by_id.values()
            if container.id in first_starts
        }
        record = json.dumps({"boot": self._lab.boot, "first_starts": self._first_starts})
        with suppress(OSError):  # a lab on a full disk must still start
            await asyncio.to_thread(replace_file, self._record, record)
        self._task = supervise("stop the lab when the machine needs the room", self._run)

    def first_starts(self) -> dict[str, int]:
        """Return when each container of the lab host was last started, other than by a resume."""
        starts = {c.id: c.state.started_at_ns for c in self._lab.engine.table.by_id.values()}
        return {key: self._first_starts.get(str(at_ns), at_ns) for key, at_ns in starts.items()}

    def _interrupted(self) -> JsonDict:
        containers, pods, tasks = set(), set(), set()
        for engine in self._engines:
            containers |= {c.name for c in engine.table.by_id.values() if c.state.resume_as}
            for container in engine.suspension.replaced:
                if pod := (container.config.labels or {}).get("io.kubernetes.pod.name"):
                    pods.add(pod)
                else:
                    tasks.add(container.name.rpartition(".")[0])
        return {"containers": sorted(containers), "pods": sorted(pods), "tasks": sorted(tasks)}

    def take_restarted(self, reader: object) -> JsonDict | None:
        """Return what the resume restarted, to the first `cell` and to one `terminal` before it."""
        restarted = None
        if reader == "cell":
            restarted, self._restarted = self._restarted, None
        elif reader == "terminal" and not self._has_notified_terminal:
            restarted, self._has_notified_terminal = self._restarted, True
        return restarted

    async def suspend(self) -> None:
        """Record what runs, before the lab stops."""
        if self._task is not None:
            self._task.cancel()
        demand.publish(self._lab.paths, None)
        await asyncio.gather(*(engine.suspension.record() for engine in self._engines))

    async def set_rank(self, rank: int) -> None:
        """Change the rank. For 0, wait until the lab is usable; raises Unavailable if it stops."""
        if rank and not self.rank:
            self._left_at = time.monotonic()
        has_changed = bool(rank) != bool(self.rank)
        self.rank = rank
        if rank or has_changed:
            self._rank_changed.set()
        # A controller in the background must not take a port from the lesson in use.
        MACHINE_PORTS.has_priority = rank == 0
        if rank == 0:
            with USAGE.busy():
                await self._is_resumed.wait()
                if self._lab.is_stopping:
                    raise Unavailable("the lab is stopping", hint="repeat the command")
                await MACHINE_PORTS.take_back()
        elif inside():  # a lab in its own kernel cannot ask another for a port
            MACHINE_PORTS.give_up(MACHINE_PORTS.published)
        if has_changed and (uplink := self._lab.engine.way_out.uplink):
            await uplink.enable_node_routes(is_enabled=rank == 0)

    async def _run(self) -> None:
        try:
            await self._finish_resuming()
        finally:
            self._is_resumed.set()
        while not (reason := await self._reason_to_stop()):
            with suppress(TimeoutError):
                async with asyncio.timeout(demand.MEASURE_EVERY_S):
                    await self._rank_changed.wait()
                # A finished chapter that is idle makes room before the next lesson has filled it.
                if self.is_finished and (reason := await self._reason_to_stop()):
                    break
                await asyncio.sleep(_AFTER_SWITCH_S)
            self._rank_changed.clear()
        _LOG.info("stopping: %s", reason)
        await self._lab.shut_down(stop_containers=True, remove_data=False)

    async def _reason_to_stop(self) -> str:
        """Publish the lab's demand, and return why it must stop, or ""."""
        paths = self._lab.paths
        # After a restart of the daemon alone, the other processes are not its descendants.
        roots = [os.getpid(), *demand.control_pids(paths)]
        for engine in self._engines:
            roots += [c.shim.pid for c in engine.table.by_id.values() if c.shim]
        memory_bytes, cpu_s = await asyncio.to_thread(demand.measure, roots)
        now = time.monotonic()
        unused_s = now - USAGE.last_at
        with suppress(OSError):
            unused_s = min(unused_s, time.time() - last_request_file(paths).stat().st_mtime)
        is_busy = bool(USAGE.active) or self._lab.is_sending_load
        is_needed = self.rank == 0 or self.is_protected or is_busy
        counts = not is_needed and unused_s > demand.MEASURE_EVERY_S
        cores = self._cpu.update(cpu_s, now, counts=counts)
        left_s = now - self._left_at - _AFTER_SWITCH_S
        has_client = unused_s < max(_AFTER_SWITCH_S, min(_CLIENT_PAUSE_S, left_s))
        used_at = time.time() - unused_s
        own = Demand(paths.home.name, memory_bytes, cores, used_at, is_needed or has_client)
        demand.publish(paths, own)
        if own.is_needed:
            is_away = not is_busy and unused_s > _ABANDONED_AFTER_S
            return "other learners need the memory" if is_away and self._is_in_the_way() else ""
        if self.is_finished:
            return "the learner has finished here, and has gone on to another lesson"
        return "the lessons need more than their share" if self._is_over_budget(own) else ""

    def _is_in_the_way(self) -> bool:
        """Return whether this is a chapter or an exercise on a shared machine that is full."""
        paths = self._lab.paths
        is_lesson = paths.home.name.startswith(("chapter-", "exercise-"))
        return is_lesson and demand.missing_bytes() > 0 and demand.count_foreign_labs(paths) > 0

    def _is_over_budget(self, own: Demand) -> bool:
        if self.budget is None:
            return False
        paths, budget = self._lab.paths, self.budget
        demands = [own, *demand.demands_of_others(paths)]
        if self.has_default_share and (foreign_labs := demand.count_foreign_labs(paths)):
            budget = shared_budget(budget, demands, available_bytes(), foreign_labs)
        return own.name in labs_to_stop(demands, budget, demand.missing_bytes())

    # -- resuming ----------------------------------------------------------------------------------

    async def _finish_resuming(self) -> None:
        """Wait for the clusters and their workloads, but not forever: a lesson may break them."""
        try:
            async with asyncio.timeout(_RESUME_TIMEOUT_S):
                await self._wait_for_pods()
                while not all(map(_has_resumed, self._engines)):  # noqa: ASYNC110
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            _LOG.warning("not everything that ran is back after %.0f s", _RESUME_TIMEOUT_S)
        for engine in self._engines:
            await engine.suspension.retry_failed()

    async def _wait_for_pods(self) -> None:
        """Wait until the interrupted containers that were ready have ready successors."""
        if "kube" not in self._lab.controls.all:
            return
        interrupted = {name for engine in self._engines for name in engine.suspension.workloads}
        expected = interrupted & (await self._ready_containers()).keys()
        while expected:
            await asyncio.sleep(_POLL_S)
            for workload, container_id in (await self._ready_containers()).items():
                if any(container_id in engine.table.by_id for engine in self._engines):
                    expected.discard(workload)
        with suppress(TimeoutError):  # a partitioned node never learns the new addresses
            async with asyncio.timeout(_SERVICES_TIMEOUT_S):
                await self._wait_for_services()

    async def _wait_for_services(self) -> None:
        """Wait for the nodes' rules, which follow a pod's readiness with a delay."""
        from labkit.base.kubeapi.pods import is_ready_for_traffic

        cluster = await self._lab.kubernetes()
        while True:
            ready = [pod for pod in await self._pods() if is_ready_for_traffic(pod)]
            if not ready or cluster.routes_to(ready):
                return
            await asyncio.sleep(_POLL_S)

    async def _pods(self) -> list[JsonDict]:
        """Return the pods, once the API server responds."""
        while True:
            with suppress(LabkitError):
                return await (await self._lab.kubernetes()).objects("pods")
            await asyncio.sleep(_POLL_S)

    async def _ready_containers(self) -> dict[str, str]:
        """Return the IDs of the pods' ready containers, by workload."""
        ready = {}
        for pod in await self._pods():
            metadata = pod["metadata"]
            for status in pod.get("status", {}).get("containerStatuses") or ():
                if status.get("ready") and not metadata.get("deletionTimestamp"):
                    container_id = status.get("containerID", "").rpartition("/")[2]
                    ready[f"{metadata['uid']}/{status['name']}"] = container_id
        return ready


def _has_resumed(engine: Engine) -> bool:
    """Return whether the interrupted Swarm tasks have started, and no server is still loading."""
    containers = engine.table.by_id.values()
    started = {workload_of(container) for container in containers if container.state.started_at_ns}
    tasks = {workload for workload in engine.suspension.workloads if "/" not in workload}
    return tasks <= started and not any(map(_is_loading, containers))


def _is_loading(container: Container) -> bool:
    state = container.state
    if state.status == "running" and (state.health or {}).get("Status") == "starting":
        # Only a task depends on its first health check, which may be half a minute away.
        is_new = time.time_ns() - state.started_at_ns < _HEALTH_WAIT_NS
        if is_new or workload_of(container):
            return True
    return is_starting(container)
