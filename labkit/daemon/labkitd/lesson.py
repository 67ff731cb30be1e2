"""What a lesson's lab does beyond any other: it resumes, gives way, and stops when it is idle.

Clients tell each lab its rank: 0 for the lesson in use, 1 for the one used before, and so on.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.lesson_labs import all_labs
from labkit.base.machine_ports import MACHINE_PORTS, Port
from labkit.base.paths import LabPaths
from labkit.base.tasks import supervise
from labkit.base.usage import USAGE
from labkit.daemon.uml.kernel_selection import inside
from labkit.host.engine.containers.suspension import workload_of
from labkit.host.engine.reports.startup import is_starting

if TYPE_CHECKING:
    from labkit.base.types import JsonDict
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.labkitd.boxes import BoxRegistry
    from labkit.daemon.nodes.kubernetes import KubernetesManager
    from labkit.host.engine.engine import Engine
    from labkit.host.engine.model.container import Container

_LOG = logging.getLogger("labkit.daemon")
_CHECK_EVERY_S = 1.0
_POLL_S = 0.05
_RESUME_TIMEOUT_S = 20.0
_SERVICES_TIMEOUT_S = 3.0
_HEALTH_WAIT_NS = 3 * 10**9
_SIBLING_TIMEOUT_S = 5.0


def idle_limit_s(rank: int, *, has_volatile_state: bool, is_used_in_background: bool) -> float:
    """Return how long a lab may be idle. Two lessons stay, for a chapter beside its exercise."""
    if has_volatile_state and rank < 4:
        return 12 * 3600
    if rank < 2:
        return 30 * 60
    return 60 if is_used_in_background else 0


async def ask_lessons_for_ports(paths: LabPaths, ports: Sequence[Port]) -> None:
    """Make the other lessons' labs give up these ports. One that does not respond keeps them."""
    import aiohttp

    for lab in all_labs(paths):
        if lab.paths.home == paths.home or not lab.paths.lab_socket.exists():
            continue
        connector = aiohttp.UnixConnector(str(lab.paths.lab_socket))
        with suppress(aiohttp.ClientError, OSError):
            async with (
                asyncio.timeout(_SIBLING_TIMEOUT_S),
                aiohttp.ClientSession(connector=connector) as session,
            ):
                await session.post("http://lab/v1/ports/give-up", json={"ports": ports})


class _Lab(Protocol):
    """The part of a lab that its lifecycle needs."""

    engine: Engine
    boxes: BoxRegistry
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
        self.has_manual_links = False
        """Whether a notebook has configured links by hand, which a stop would lose."""
        self._left_at = 0.0
        self._is_resumed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def _engines(self) -> list[Engine]:
        return [self._lab.engine, *self._lab.engines.values()]

    async def open(self) -> None:
        """Start the containers that ran, and begin to watch for idleness."""
        await asyncio.gather(*(engine.suspension.resume() for engine in self._engines))
        self._task = supervise("stop the lab when it is idle", self._run)

    async def suspend(self) -> None:
        """Record what runs, before the lab stops."""
        if self._task is not None:
            self._task.cancel()
        await asyncio.gather(*(engine.suspension.record() for engine in self._engines))

    async def set_rank(self, rank: int) -> None:
        """Change the rank. For 0, wait until the lab is usable; raises Unavailable if it stops."""
        if rank and not self.rank:
            self._left_at = time.monotonic()
        has_changed = bool(rank) != bool(self.rank)
        self.rank = rank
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
        while not self._is_idle():  # noqa: ASYNC110 - it depends on the time
            await asyncio.sleep(_CHECK_EVERY_S)
        _LOG.info("stopping, because the lesson is not in use")
        await self._lab.shut_down(stop_containers=True, remove_data=False)

    def _is_idle(self) -> bool:
        if USAGE.active or self._lab.is_sending_load:
            return False
        limit_s = idle_limit_s(
            self.rank,
            has_volatile_state=self.has_manual_links or bool(self._lab.boxes.living()),
            # The end of the last command may be noticed a moment after the learner has left.
            is_used_in_background=USAGE.last_at > self._left_at + 2 * _CHECK_EVERY_S,
        )
        return time.monotonic() - USAGE.last_at > limit_s + 3 * _CHECK_EVERY_S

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
        from labkit.cluster.kube.conditions import is_condition_true

        cluster = await self._lab.kubernetes()
        while True:
            ready = [
                pod
                for pod in await self._pods()
                if is_condition_true(pod.get("status"), "Ready")
                and not pod["metadata"].get("deletionTimestamp")
            ]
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
