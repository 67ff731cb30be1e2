"""The facade for simulated nodes, the swarm that runs on them, and fault injection.

It is imported and created on first use, so a lab without a cluster pays nothing for it.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import json
import logging
import random
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.controlplane.members.admin import MemberAdmin, RemoteMemberAdmin
from labkit.daemon.controlplane.members.group import MEMBERS_MAX
from labkit.daemon.controlplane.members.link_faults import LinkFaults
from labkit.daemon.controlplane.members.settings import settings_for
from labkit.daemon.nodes.chaos import Chaos
from labkit.daemon.nodes.hollow_swarm import HollowSwarm
from labkit.daemon.nodes.node import Node
from labkit.daemon.nodes.registry import Nodes
from labkit.daemon.nodes.swarm import NodesSwarm
from labkit.daemon.workloads.unpushed_images import is_unpushed
from labkit.host.network.overlay.underlay import GATEWAY, PacketLoss

if TYPE_CHECKING:
    from labkit.daemon.common.machine import Machine
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.swarm.agent.membership import Membership
    from labkit.daemon.swarm.agent.shared_state import SharedAgentState


_LOG = logging.getLogger("labkit.fleet")
_LAB_HOST = "default"
_SWARM_NODES_MAX = 1000
_MANAGER_ACTIONS = {
    "start": ("", "start"),
    "stop": ("crash", ""),
    "kill": ("crash", ""),
    "pause": ("pause", ""),
    "unpause": ("", "resume"),
}
"""For each node action, the actions applied to the node's manager before and after it."""


class Fleet:
    """The nodes, the swarm and the fault injection of one lab."""

    def __init__(
        self,
        paths: LabPaths,
        machine: Machine,
        controls: ControlProcesses,
        commons: SharedAgentState | None = None,
    ) -> None:
        self._paths = paths
        self._controls = controls
        self._commons = commons
        self._unpushed: set[tuple[str, str]] = set()
        self._lock = asyncio.Lock()
        self.link_faults = LinkFaults(random.Random())  # noqa: S311 - faults, no secrets
        self.nodes = Nodes(paths, machine.probe, machine.host, commons)
        # A new node may get the address of one that was removed while it was cut off or paused.
        self.nodes.on_removal = self._forget_faults
        self.nodes.before_connect = self._restore_losses
        self._swarm: HollowSwarm | NodesSwarm | None = None
        self.chaos = Chaos(self, paths.home / "chaos.jsonl")
        self._faults_file = paths.host_data().with_name("faults.json")

    # -- lifecycle ---------------------------------------------------------------------------------

    async def open(self, *, resumes: bool = False) -> None:
        """Restore the nodes and swarm of a previous daemon. Failures are logged and displayed."""
        await self.nodes.open(resumes=resumes, dead=self._load_faults())
        hollow = HollowSwarm.restore(self._controls)
        self._swarm = hollow or NodesSwarm.restore(self._paths, self._controls)
        if hollow is not None:
            await self._restore_managers(hollow)
        if self.nodes.underlay is not None:
            await self._remove_stand_ins()
        if self.link_faults.bad() or self._paused_nodes():
            await self._reapply_link_faults()

    def _load_faults(self) -> list[str]:
        """Restore the link faults that a lesson's lab stopped with, and return its dead nodes."""
        try:
            faults = json.loads(self._faults_file.read_bytes())
            self._faults_file.unlink()
            self.link_faults.replace(faults["links"])
            return list(faults["dead"])
        except (OSError, ValueError, KeyError, TypeError):
            return []

    def _save_faults(self) -> None:
        dead = [name for name, node in self.nodes.all.items() if node.status == "dead"]
        try:
            write_json(self._faults_file, {"links": self.link_faults.bad(), "dead": dead})
        except LabkitError as error:
            _LOG.warning("the lab will resume without its injected faults: %s", error)

    async def _remove_stand_ins(self) -> None:
        """Remove the hollow nodes, and their swarm, that a lab made for want of real ones.

        Neither holds containers, services or files.
        """
        names = {name for name, node in self.nodes.all.items() if node.record.is_stand_in}
        if not names:
            return
        _LOG.info("removing the hollow nodes %s: the lab now has real ones", ", ".join(names))
        if isinstance(self._swarm, HollowSwarm) and names.issuperset(self._swarm.nodes):
            await self._remove_swarm()
        await self.nodes.remove([name for name in names if name in self.nodes.all])

    async def _restore_managers(self, swarm: HollowSwarm) -> None:
        """Start the managers whose nodes are running; a node may have started in the meantime."""
        try:
            for name in swarm.managers:
                if name in self.nodes.all and self.nodes.all[name].status == "running":
                    await swarm.steering.start(name)
            await swarm.steering.set_wires(self.link_faults.bad())
        except LabkitError as error:
            _LOG.error("the swarm's managers do not respond: %s", error)

    async def close(self) -> None:
        """Release the daemon's resources. Nodes and managers keep running."""
        await self.chaos.close()
        await self.nodes.close()

    async def take_down(self, *, suspends: bool = False) -> None:
        """Stop all nodes. Called at lab shutdown, after the control processes have stopped."""
        await self.chaos.close()
        if suspends:
            self._save_faults()
        await self.nodes.take_down(keeps_context=suspends)

    # -- the swarm ---------------------------------------------------------------------------------

    @property
    def has_swarm(self) -> bool:
        """Return whether `swarm up` has created a swarm."""
        return self._swarm is not None

    def _any_swarm(self) -> HollowSwarm | NodesSwarm | None:
        """Return the swarm of `swarm up`, or else the first one from `docker swarm init`."""
        if self._swarm is not None:
            return self._swarm
        for name, control in self._controls.all.items():
            if control.options.get("cluster_id"):
                record = {"cluster": name, "managers": [], "workers": []}
                return NodesSwarm(self._paths, self._controls, record)
        return None

    def _require_swarm(self) -> HollowSwarm | NodesSwarm:
        swarm = self._any_swarm()
        if swarm is None:
            raise Conflict("no swarm is up in this lab", hint="labkit swarm up --managers 3")
        return swarm

    def swarm_id(self) -> str:
        """Return the swarm's ID as `docker info` shows it, or "" without a swarm of real nodes."""
        swarm = self._any_swarm()
        control = self._controls.all.get(swarm.cluster) if isinstance(swarm, NodesSwarm) else None
        return str(control.options.get("cluster_id", "")) if control else ""

    def joined_nodes(self) -> list[str]:
        """Return the running nodes that were joined to the swarm by hand."""
        swarm = self._any_swarm()
        if not isinstance(swarm, NodesSwarm):
            return []
        return [
            name
            for name, node in self.nodes.all.items()
            if name not in swarm.nodes
            and node.membership is not None
            and node.membership.cluster == swarm.cluster
        ]

    async def node_states(self) -> dict[str, str]:
        """Return the state that the swarm's leader has for each node, by hostname."""
        swarm = self._any_swarm()
        if isinstance(swarm, NodesSwarm):
            return dict(await self._controls.get(swarm.cluster).ask(CONTROL, "GET", "/nodes"))
        return {}

    def swarm_admin(self) -> MemberAdmin:
        """Return the admin interface of the swarm's managers. Raises Conflict without a swarm."""
        return self._require_swarm().steering

    @property
    def has_members(self) -> bool:
        """Return whether there is a replicated store to inspect and inject faults into."""
        return self._any_swarm() is not None or bool(self._control_planes())

    def _control_planes(self) -> Sequence[str]:
        """Return the control-plane nodes of the Kubernetes cluster, if it has several."""
        control = self._controls.all.get("kube")
        return list(control.options.get("control_planes") or ()) if control is not None else []

    def steering(self) -> MemberAdmin:
        """Return the admin interface of the swarm's managers, or else of the Kubernetes stores.

        Raises Conflict when there is neither.
        """
        if not self.has_swarm and self._control_planes():
            return self._kube_admin()
        return self._require_swarm().steering

    def _kube_admin(self) -> MemberAdmin:
        return RemoteMemberAdmin(partial(self._controls.get("kube").ask, CONTROL))

    def swarm_nodes(self) -> list[str]:
        """Return the names of the nodes that `swarm up` created."""
        return self._swarm.nodes if self._swarm is not None else []

    async def swarm_up(self, managers: int, workers: int, *, clock: str, hollow: bool) -> None:
        """Create the nodes manager-N and worker-N and join them into a swarm.

        Raises Conflict if a swarm is up.
        """
        async with self._lock:
            if managers < 1 or workers < 0 or managers + workers > _SWARM_NODES_MAX:
                raise InvalidParameter(
                    f"cannot create a swarm of {managers} managers and {workers} workers",
                    hint=f"a swarm has at least 1 manager and at most {_SWARM_NODES_MAX} nodes",
                )
            if self.has_swarm:
                raise Conflict(
                    f"a swarm of {len(self.swarm_nodes())} nodes is up already",
                    hint="to replace it, run `labkit swarm down` and repeat this command; `labkit "
                    "swarm status` shows the current swarm",
                )
            names = (
                [f"manager-{number}" for number in range(1, managers + 1)],
                [f"worker-{number}" for number in range(1, workers + 1)],
            )
            if managers > MEMBERS_MAX:
                raise InvalidParameter(
                    f"a swarm has 1 to {MEMBERS_MAX} managers, not {managers}",
                    hint="use 3 or 5: an even number tolerates no more failures than one fewer",
                )
            # Reject an unknown clock before any node is created.
            settings_for(clock)
            if hollow or self.nodes.underlay is None:
                created = await self.nodes.add([*names[0], *names[1]], hollow=hollow)
                try:
                    self._swarm = await HollowSwarm.create(self._controls, names, clock)
                except BaseException:
                    await self.nodes.remove([node.name for node in created])
                    raise
            else:
                self._swarm = await self._create_real_swarm(names, clock)

    async def _create_real_swarm(
        self, names: tuple[list[str], list[str]], clock: str
    ) -> NodesSwarm:
        """Create a swarm on real nodes, starting them while the control process loads its code."""
        from labkit.daemon.swarm.agent.membership import SERVE, free_name

        cluster, controls = free_name(self._paths), self._controls
        await controls.warm_up(cluster, SERVE)
        created: list[Node] = []
        try:
            created = await self.nodes.add([*names[0], *names[1]])
            return await NodesSwarm.create(self._paths, controls, self.nodes, names, cluster, clock)
        except BaseException:
            await controls.cool_down(cluster)
            await self.nodes.remove([node.name for node in created])
            raise

    async def swarm_down(self, default_host: Membership | None = None) -> None:
        """Remove the swarm and the nodes of `swarm up`. Hosts that were joined by hand leave it."""
        async with self._lock:
            await self._remove_swarm(default_host)

    async def _remove_swarm(self, default_host: Membership | None = None) -> None:
        swarm = self._require_swarm()
        joined = [self.nodes.all[name].membership for name in self.joined_nodes()]
        if isinstance(swarm, NodesSwarm) and default_host and default_host.cluster == swarm.cluster:
            joined.append(default_host)
        self._swarm = None
        await self.chaos.close()
        await asyncio.gather(*(membership.abandon() for membership in joined if membership))
        await swarm.remove()
        await self.nodes.remove([name for name in swarm.nodes if name in self.nodes.all])
        self.link_faults.heal()
        await self._reapply_link_faults()

    # -- nodes and their managers ------------------------------------------------------------------

    def names(self) -> list[str]:
        """Return the names of all nodes, and of the lab host while it is in a swarm."""
        if self._commons is not None and _LAB_HOST in self._commons.overlays:
            return [_LAB_HOST, *self.nodes.all]
        return list(self.nodes.all)

    def conditions(self) -> tuple[list[str], list[str], list[str]]:
        """Return the running, down and paused manager nodes (all nodes if there is no swarm)."""
        managers = set(self._swarm.managers if self._swarm is not None else self.nodes.all)
        by_status: dict[str, list[str]] = {"running": [], "down": [], "paused": []}
        for name in sorted(managers & set(self.nodes.all)):
            status = self.nodes.all[name].status
            by_status[status if status in by_status else "down"].append(name)
        return by_status["running"], by_status["down"], by_status["paused"]

    async def change_node(self, name: str, action: str) -> Node:
        """Start, stop, kill, pause or unpause a node and the manager on it."""
        self.nodes.get(name)
        before, after = _MANAGER_ACTIONS[action]
        await self._apply_to_manager(name, before)
        node = await self.nodes.change(name, action)
        if action in ("stop", "kill") and isinstance(swarm := self._any_swarm(), NodesSwarm):
            await swarm.mark_node_down(name)
        await self._apply_to_manager(name, after)
        if action in ("start", "pause", "unpause"):
            await self._reapply_link_faults()
        return node

    async def _apply_to_manager(self, name: str, action: str) -> None:
        """Apply an action to a node's manager, which runs in another process.

        The manager of a real node detects by itself whether its node is running.
        """
        if not action:
            return
        if name in self._control_planes():
            if action in ("pause", "resume"):
                await getattr(self._kube_admin(), action)(name)
            return
        swarm = self._any_swarm()
        if swarm is None or (action in ("crash", "start") and not isinstance(swarm, HollowSwarm)):
            return
        with contextlib.suppress(NotFound):  # the node has no manager
            await getattr(swarm.steering, action)(name)

    def notes_on_stop(self, name: str) -> list[str]:
        """Return what keeps working only in the lab when a node is killed or paused."""
        control = self._controls.all.get("kube")
        # Only the single built-in control plane has no options.
        if name != "kube-1" or control is None or control.options:
            return []
        note = (
            "The API server still answers, because a single built-in control plane runs outside "
            "its node. A real one would be unreachable now, as with `labkit kube start --upstream`"
        )
        return [note]

    async def kill(self, name: str) -> None:
        """Kill a node, as in a power failure."""
        node = self.nodes.get(name)
        if not node.alive:
            raise Conflict(f"node {name} is down already", hint=f"labkit chaos restart {name}")
        await self.change_node(name, "kill")

    async def restart(self, name: str) -> None:
        """Start a node, killing it first if it is running."""
        if self.nodes.get(name).alive:
            await self.change_node(name, "kill")
        await self.change_node(name, "start")

    async def pause(self, name: str) -> None:
        """Pause a node."""
        if self.nodes.get(name).status == "paused":
            raise Conflict(f"node {name} is paused already", hint=f"labkit chaos resume {name}")
        await self.change_node(name, "pause")

    async def resume(self, name: str) -> None:
        """Resume a paused node."""
        if self.nodes.get(name).status != "paused":
            raise Conflict(f"node {name} is not paused")
        await self.change_node(name, "unpause")

    async def remove_nodes(self, names: Sequence[str]) -> None:
        """Remove nodes that belong to no swarm."""
        swarm_members = self.swarm_nodes()
        for name in names:
            self.nodes.get(name)
            if name in swarm_members:
                raise Conflict(f"node {name} belongs to the swarm", hint="labkit swarm down")
        await self.nodes.remove(names)
        await self._remove_empty_swarms()

    async def _forget_faults(self, names: Sequence[str]) -> None:
        for name in names:
            self.link_faults.forget(name)
        await self._reapply_link_faults()

    async def _remove_empty_swarms(self) -> None:
        """Remove swarms that have no nodes left; they would run forever and be unreachable."""
        from labkit.daemon.swarm.ca.identity import is_deserted

        for cluster, control in list(self._controls.all.items()):
            is_swarm = control.options.get("cluster_id") and not control.options.get("hollow")
            if is_swarm and await asyncio.to_thread(is_deserted, self._paths, cluster):
                await self._controls.remove(cluster)

    async def newly_unpushed(self, cluster: str, images: Sequence[str]) -> list[str]:
        """Return the images that a real cluster could not pull, once for each repository."""
        commons = self._commons
        # A real swarm of one node runs that node's images too.
        if commons is None or (cluster == "swarm" and len(commons.overlays) < 2):
            return []
        stores = [host.images for host in commons.hosts.values()]
        unpushed = []
        for image in images:
            if await asyncio.to_thread(is_unpushed, image, stores):
                key = cluster, parse(image).name
                if key not in self._unpushed:
                    self._unpushed.add(key)
                    unpushed.append(image)
        return unpushed

    # -- packets -----------------------------------------------------------------------------------

    async def apply_link_faults(self, notes: list[str]) -> None:
        """Apply the link faults to the underlay. Append to `notes` those that cannot be applied."""
        faulty_links = self.link_faults.bad()
        if isinstance(self._swarm, HollowSwarm):
            await self._swarm.steering.set_wires(faulty_links)
        underlay = self.nodes.underlay
        if underlay is None:
            return
        with contextlib.suppress(LabkitError):  # the nodes report the same problem
            await underlay.set_gateway_loss(self._losses_at(_LAB_HOST))
        for node in self.nodes.all.values():
            namespaces = node.namespaces
            if namespaces is None:
                continue
            delays: dict[ipaddress.IPv4Address, float] = {}
            for link in faulty_links:
                if link["from"] == node.name and link["delay_ms"]:
                    for address in self._underlay_address(link["to"]):
                        delays[address] = link["delay_ms"]
            for operation in (
                underlay.set_packet_loss(namespaces.net, self._losses_at(node.name)),
                underlay.delay(namespaces.net, delays),
            ):
                try:
                    await operation
                except LabkitError as error:
                    notes.append(f"{node.name}: {error.message}")

    async def _reapply_link_faults(self) -> None:
        """Apply the link faults after the nodes have changed, and log those that fail."""
        notes: list[str] = []
        await self.apply_link_faults(notes)
        for note in notes:
            _LOG.warning("cannot apply the injected link faults on %s", note)

    async def _restore_losses(self, name: str, namespace: int) -> None:
        """Keep a starting node behind its partition: brief contact would settle an election."""
        underlay = self.nodes.underlay
        if underlay is None or not self.link_faults.bad():
            return
        with contextlib.suppress(LabkitError):  # `apply_link_faults` reports it
            await underlay.set_gateway_loss(self._losses_at(_LAB_HOST))
            await underlay.set_packet_loss(namespace, self._losses_at(name))

    def _losses_at(self, name: str) -> dict[ipaddress.IPv4Address, PacketLoss]:
        """Return the loss of the packets that arrive at a host, by sender."""
        losses = {}
        for link in self.link_faults.bad():
            if link["to"] == name and (link["cut"] or link["loss"]):
                for address in self._underlay_address(link["from"]):
                    losses[address] = PacketLoss(link["cut"], link["loss"])
        # A paused node's agent and manager share their processes with other nodes, and cannot be
        # frozen. Like a suspended machine, the node exchanges no packets.
        paused = self._paused_nodes()
        for peer in (_LAB_HOST, *self.nodes.all) if name in paused else paused:
            losses |= dict.fromkeys(self._underlay_address(peer), PacketLoss(cut=True))
        return losses

    def _paused_nodes(self) -> list[str]:
        return [name for name, node in self.nodes.all.items() if node.status == "paused"]

    def _underlay_address(self, name: str) -> list[ipaddress.IPv4Address]:
        """Return the address of a real node as a list; the list is empty for a hollow node."""
        if name == _LAB_HOST:
            return [GATEWAY]
        node = self.nodes.all.get(name)
        if node is None or node.record.hollow:
            return []
        return [ipaddress.IPv4Address(node.address)]
