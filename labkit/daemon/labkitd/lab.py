"""The `Lab` object: the daemon's default host, engine, boxes, clusters and status."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.base.lab.lab_files import HOME
from labkit.base.lab.lab_state import is_state
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import failing_tasks
from labkit.base.types import JsonDict
from labkit.daemon.common.files import remove_directory
from labkit.daemon.common.machine import Machine
from labkit.daemon.common.other_labs import ask_lessons_for_ports, is_in_other_lab
from labkit.daemon.common.version import ENGINE_VERSION
from labkit.daemon.controlplane.supervisor import ControlProcesses
from labkit.daemon.docker_host.host import Host, open_host
from labkit.daemon.labkitd.anchor_watch import AnchorWatch
from labkit.daemon.labkitd.boxes import BoxRegistry
from labkit.daemon.labkitd.hand_made import HandMade
from labkit.daemon.labkitd.leftovers import Leftovers
from labkit.daemon.labkitd.lesson import Lesson
from labkit.daemon.labkitd.missing_features import MissingFeatures
from labkit.daemon.labkitd.volume_trash import VolumeTrash
from labkit.daemon.swarm.agent.membership import Membership
from labkit.daemon.swarm.agent.shared_state import SharedAgentState
from labkit.host.isolation.cgroups import CgroupDriver
from labkit.host.isolation.cgroups.processes import process_start_time
from labkit.host.isolation.single_id import shares_single_id
from labkit.host.network.overlay.underlay import GATEWAY

if TYPE_CHECKING:
    from labkit.daemon.nodes.fleet import Fleet
    from labkit.daemon.nodes.kubernetes import KubernetesManager
    from labkit.daemon.nodes.load_generator import Loads
    from labkit.host.isolation.spec import HostNamespaces


_LOG = logging.getLogger("labkit.daemon")

_FLEET_FILES = ("nodes.json", "managers")
"""Files whose presence shows that a previous daemon had nodes besides the default host."""


class Lab:
    """The state that the lab API serves. Create it with `open`."""

    def __init__(
        self,
        paths: LabPaths,
        machine: Machine,
        opened: Host,
        boxes: BoxRegistry,
        stop: Callable[[], None],
    ) -> None:
        self.paths = paths
        self.machine = machine
        self.opened = opened
        self.engine = opened.engine
        self.images = opened.images
        self.boxes = boxes
        self.testbeds: dict[int, str] = {}
        """The file that each privileged throwaway host runs, by the PID of its launcher."""
        self.started_at = time.time()
        self.boot = _boot_of(machine)
        """What identifies this run of the lab host. A restart of the daemon alone keeps it."""
        self.hand_made = HandMade(paths.host_data().with_name("hand-made.json"), self.boot)
        self._stop = stop
        self._shutdown_task: asyncio.Task[int] | None = None
        self._fleet: Fleet | None = None
        self._fleet_lock = asyncio.Lock()
        self._kubernetes: KubernetesManager | None = None
        self._anchor_watch: AnchorWatch | None = None
        self._loads: Loads | None = None
        self.leftovers = Leftovers(paths)
        self.controls = ControlProcesses(paths)
        """The control processes of this lab's clusters."""
        self.commons = SharedAgentState(paths, self.controls, opened)
        self.membership = Membership(self.commons, opened, str(GATEWAY))
        """The default host's swarm membership."""
        self.lesson = Lesson(self) if paths.own != paths else None
        self.missing_features = MissingFeatures(self.engine, self._restart_for_clusters)

    @property
    def _has_cluster(self) -> bool:
        return bool(self.controls.all) or len(self.nodes) > 1

    def _restart_for_clusters(self) -> None:
        """End this daemon if clusters were set up without nftables; the next sets them up again."""
        if self._has_cluster:
            self._stop()

    async def obstacle(self) -> JsonDict:
        """Return the body of GET /v1/obstacle; `client/obstacle.py` describes its fields."""
        from labkit.daemon.labkitd.status import obstacle

        plumbing = self.engine.plumbing
        was_needed = self.missing_features.were_needed or self._has_cluster
        if plumbing is None:
            was_needed = was_needed or bool(await self.engine.containers.list(all=True))
            nothing_runs = not self._has_cluster  # hollow nodes report their workloads as running
        else:
            nothing_runs = "kube" in self.controls.all
        message = obstacle(self.machine, plumbing.rules_error if plumbing else "")
        return {"message": message, "nothing_runs": nothing_runs} if message and was_needed else {}

    @property
    def is_stopping(self) -> bool:
        """Whether the lab is being taken down."""
        return self._shutdown_task is not None

    @property
    def is_sending_load(self) -> bool:
        """Whether a load generator runs."""
        return self._loads is not None and not all(load.ended_at for load in self._loads.every())

    @property
    def loads(self) -> Loads:
        """The load generators that send requests to the lab's services."""
        if self._loads is None:
            from labkit.daemon.nodes.load_generator import Loads

            self._loads = Loads(
                self, self.paths.home / "load-results.json" if self.lesson else None
            )
        return self._loads

    @property
    def has_fleet(self) -> bool:
        """Return whether the nodes besides the default host have been loaded."""
        return self._fleet is not None

    @property
    def mode(self) -> str:
        """The lab's mode: rootful, rootless or hollow."""
        return self.machine.mode

    @property
    def node(self) -> str:
        """The lab host's name."""
        return self.machine.node

    @property
    def host(self) -> HostNamespaces | None:
        """The lab host's namespaces; None in hollow mode."""
        return self.machine.host

    @classmethod
    async def open(cls, paths: LabPaths, machine: Machine, *, stop: Callable[[], None]) -> Lab:
        """Open the image store and the engine, and clean up stale boxes.

        Containers that a previous daemon started are restored. `stop` ends the process.
        """
        # Remove stale boxes first: their mounts are inside the host's directories.
        groups = CgroupDriver(paths.instance, machine.probe)
        data = paths.host_data(machine.node)
        data.mkdir(mode=0o711, parents=True, exist_ok=True)
        boxes = BoxRegistry(machine.host, groups, data, data.parent / "boxes.json")
        for name in await asyncio.to_thread(boxes.sweep):
            _LOG.info("removed box %s of a previous daemon", name)
        is_lesson = MACHINE_PORTS.uses_spares = paths.own != paths
        MACHINE_PORTS.has_priority = not is_lesson  # until a client says that it is in use
        MACHINE_PORTS.ask_other_labs = partial(ask_lessons_for_ports, paths)
        MACHINE_PORTS.is_in_other_lab = partial(is_in_other_lab, paths)
        host = await open_host(
            paths, machine.probe, machine.host, node=machine.node, groups=groups, resumes=is_lesson
        )
        lab = cls(paths, machine, host, boxes, stop)
        if machine.host is not None:
            lab._anchor_watch = AnchorWatch(paths, machine.node, machine.host)
        await lab.controls.open()
        try:
            await lab.membership.open()
        except LabkitError as error:
            _LOG.error("the default host cannot rejoin its swarm: %s", error)
        if any((paths.home / name).exists() for name in _FLEET_FILES):
            try:
                await lab.fleet()
            except LabkitError as error:
                # The default host is useful without the nodes; a request for them gets the error.
                _LOG.error("cannot start the nodes of this lab: %s", error)
        if "kube" in lab.controls.all:
            try:
                await lab.kubernetes()
            except LabkitError as error:
                _LOG.error("cannot start the Kubernetes cluster of this lab: %s", error)
        lab.controls.settle()
        with suppress(OSError):  # in a kernel of its own, no client can do this
            await asyncio.to_thread(VolumeTrash(paths).expire, time.time())
        if lab.lesson is not None:
            await lab.lesson.open()
        return lab

    async def kubernetes(self) -> KubernetesManager:
        """Return the Kubernetes cluster manager, creating it on first use."""
        fleet = await self.fleet()
        async with self._fleet_lock:
            if self._kubernetes is None:
                from labkit.daemon.nodes.kubernetes import KubernetesManager

                manager = KubernetesManager(self.paths, self.controls, fleet.nodes, self.opened)
                await manager.open()
                self._kubernetes = manager
            return self._kubernetes

    async def fleet(self) -> Fleet:
        """Return the simulated nodes and the swarm, restoring them on first use."""
        async with self._fleet_lock:
            if self._fleet is None:
                from labkit.daemon.nodes.fleet import Fleet

                fleet = Fleet(self.paths, self.machine, self.controls, self.commons)
                try:
                    await fleet.open(resumes=self.lesson is not None)
                except BaseException:
                    await fleet.close()
                    raise
                self._fleet = fleet
            return self._fleet

    @property
    def nodes(self) -> list[JsonDict]:
        """The hosts with an engine, default host first, in the format of GET /v1/nodes."""
        if self._fleet is not None:
            return [node for node in self._fleet.nodes.to_json() if node["docker_socket"]]
        first = {"name": self.node, "mode": self.mode, "status": "running"}
        return [{**first, "docker_socket": str(self.paths.docker_socket)}]

    @property
    def engines(self) -> dict[str, Any]:
        """The engines of all running nodes, by node name."""
        nodes = self._fleet.nodes.all.values() if self._fleet is not None else ()
        return {node.name: node.host.engine for node in nodes if node.host is not None}

    @property
    def cables(self) -> dict[int, str]:
        """The names of all nodes, by the number of each node's underlay link."""
        nodes = self._fleet.nodes.all.values() if self._fleet is not None else ()
        return {node.record.number: node.name for node in nodes}

    async def close(self) -> None:
        """Release the daemon's resources and remove the boxes. Containers keep running."""
        self.missing_features.close()
        await self.leftovers.close()
        if self._loads is not None:
            await self._loads.close()
        await self.boxes.close()
        if self._shutdown_task is None:
            if self._kubernetes is not None:
                await self._kubernetes.close()
            if self._fleet is not None:
                await self._fleet.close()
            await self.membership.close()
            await self.controls.close()
            await self._close_host()

    async def _close_host(self) -> None:
        if self._anchor_watch is not None:
            await self._anchor_watch.close()
        await self.opened.close()

    # -- shutdown ----------------------------------------------------------------------------------

    async def shut_down(self, *, stop_containers: bool, remove_data: bool) -> int:
        """Stop the daemon and, with `stop_containers`, everything that runs in the lab.

        Returns how many containers were stopped. A second request waits for the first.
        """
        if not stop_containers:
            self._stop()
            return 0
        if self._shutdown_task is None:
            self._shutdown_task = asyncio.ensure_future(self._take_down(remove_data=remove_data))
        return await asyncio.shield(self._shutdown_task)

    async def _take_down(self, *, remove_data: bool) -> int:
        from labkit.host.isolation import anchor

        await self.leftovers.close()
        if self.lesson is not None:
            await self.lesson.suspend()
        running = len(await self.engine.containers.list())
        if self._loads is not None:
            await self._loads.close()
        await self.boxes.close()
        # Stop the clusters first, or they would replace the containers that stop.
        if self._kubernetes is not None:
            await self._kubernetes.close()
        await self.membership.close()
        await self.controls.stop()
        if self._fleet is not None:
            await self._fleet.take_down(suspends=self.lesson is not None)
        await self.engine.containers.stop_all()
        await self.engine.way_out.teardown()
        await asyncio.to_thread(self.opened.shrink, self.paths)
        await self._close_host()
        await asyncio.to_thread(self.boxes.groups.clean)
        await asyncio.to_thread(self.boxes.groups.close)
        await asyncio.to_thread(self.engine.profiles.teardown)
        if self.host is not None:
            await asyncio.to_thread(anchor.stop_anchor, self.paths, self.node)
        if remove_data:
            try:
                await asyncio.to_thread(_remove_state, self.paths.home)
            except OSError as error:
                # An interrupted pull may still be unpacking. The client removes what is left once
                # this process has ended, and reports what it cannot.
                _LOG.warning("some of the lab's data remains: %s", error)
        self._stop()
        return running

    # -- status ------------------------------------------------------------------------------------

    async def status(self) -> JsonDict:
        """Return the body of GET /v1/status."""
        from labkit.daemon.labkitd.status import (
            file_system_warnings,
            image_source,
            leftovers,
            limits,
            obstacle,
            warnings,
        )
        from labkit.daemon.uml import report
        from labkit.daemon.uml.kernel_selection import inside

        guest, plumbing = inside(), self.engine.plumbing
        return {
            "pid": guest.machine_pid if guest else os.getpid(),
            "version": ENGINE_VERSION,
            "mode": self.mode,
            "kernel": "own" if guest else "machine",
            "kernel_reason": guest.reason if guest else "",
            "home": str(self.paths.home),
            "run": str(self.paths.run),
            "docker_socket": str(self.paths.docker_socket),
            "lab_socket": str(self.paths.lab_socket),
            "started_at": self.started_at,
            "uptime_s": round(time.time() - self.started_at, 3),
            "nodes": self.nodes,
            "obstacle": obstacle(self.machine, plumbing.rules_error if plumbing else ""),
            "warnings": warnings(self.machine, is_lesson=shares_single_id(self.paths))
            + await asyncio.to_thread(file_system_warnings, self.paths, self.machine)
            + self.images.warnings
            + report.warnings(self.paths.home)
            + self._network_warnings()
            + [f"{failure} (see `labkit logs`)" for failure in failing_tasks()]
            + self.controls.warnings()
            + self.commons.mesh_ports.warnings(),
            "limits": limits(self.boxes.groups),
            "images": await image_source(),
            "leftovers": await leftovers(self.engine, self.boxes),
        }

    def _network_warnings(self) -> list[str]:
        way_out, plumbing = self.engine.way_out, self.engine.plumbing
        messages = [problem for problem in (way_out.problem, way_out.machine_problem) if problem]
        for (protocol, number), spare in sorted(MACHINE_PORTS.spares.items()):
            messages.append(f"port {number}/{protocol} was in use, and is at localhost:{spare}")
        if way_out.outside is not None:
            messages.append("the internet (8.8.8.8, google.com, example.com) is simulated here")
        if plumbing is not None and plumbing.rules_error:
            messages.append(
                "no nftables on the lab host, so containers reach only their own network: "
                f"{plumbing.rules_error}"
            )
        return messages

    async def doctor(self) -> list[JsonDict]:
        """Return the body of GET /v1/doctor."""
        from labkit.daemon.labkitd.status import doctor

        return await doctor(self.paths, self.machine, self.boxes, self.engine)

    def catalog(self) -> list[JsonDict]:
        """Return the body of GET /v1/catalog."""
        from labkit.host.offline.catalog import Catalog

        return [{"name": entry.name, "summary": entry.summary} for entry in Catalog().entries()]


def _boot_of(machine: Machine) -> str:
    pid = machine.host.anchor_pid if machine.host else os.getpid()
    kernel = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    return f"{kernel} {process_start_time(pid)}"


def _remove_state(home: Path) -> None:
    """Remove the hosts' data, and then the records of nodes and clusters."""
    for path in HOME.owned(home):
        name = path.relative_to(home).parts[0]
        if name != "catalog" and is_state(home, name):
            remove_directory(path)
    HOME.remove_empty_directories(home)
