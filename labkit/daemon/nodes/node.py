"""A simulated node: a host with its own namespaces, engine and Docker socket, or a hollow one."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import Conflict
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.daemon.nodes.file_system import NodeFileSystem
from labkit.host.network.overlay.underlay import address_of

if TYPE_CHECKING:
    from labkit.daemon.docker_host.host import Host
    from labkit.daemon.swarm.agent.membership import Membership
    from labkit.daemon.swarm.agent.shared_state import SharedAgentState
    from labkit.host.isolation.findings import Probe
    from labkit.host.isolation.spec import HostNamespaces
    from labkit.host.network.overlay.underlay import Underlay


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """The stored record of a node. `state` is the desired state: running, stopped or paused."""

    name: str
    number: int
    hollow: bool
    platform: str
    state: str
    id: str
    """Tells a node from a later one of the same name."""
    is_stand_in: bool = False
    """Whether the node is hollow only because the lab could not run containers."""


class Agent(Protocol):
    """An orchestrator's agent on a node: a kubelet or a swarm agent."""

    async def up(self, node: Node) -> None:
        """Start the agent. Called once the node's engine is open."""

    async def down(self) -> None:
        """Stop the agent, so that it replaces no more containers.

        Called when the node stops, is paused, is killed or is released by the daemon.
        """


class Node:
    """A simulated node and its lifecycle. A hollow node only changes its state."""

    def __init__(
        self,
        paths: LabPaths,
        record: NodeRecord,
        probe: Probe,
        underlay: Underlay | None,
        commons: SharedAgentState | None = None,
    ) -> None:
        """Create a node. Without the shared resources in `commons`, it has only its own images."""
        self.record = record
        self.agents: list[Agent] = []
        self.before_connect: Callable[[str, int], Awaitable[None]] | None = None
        """Called with the node's name and network namespace, before any packet can reach it."""
        self._commons = commons
        self.membership: Membership | None = None
        """The node's swarm membership, while it runs."""
        self.alive = False
        """True if the node is running. A killed node is not, although its desired state is
        running.
        """
        self.host: Host | None = None
        self._paths = paths
        self._probe = probe
        self._underlay = underlay
        self._runner: web.AppRunner | None = None
        self._awake = asyncio.Event()
        self._awake.set()

    @property
    def name(self) -> str:
        return self.record.name

    @property
    def address(self) -> str:
        """The node's address on the underlay."""
        return str(address_of(self.record.number))

    @property
    def socket_path(self) -> Path:
        """The path of the node's Docker socket, if it has one."""
        return self._paths.run / "nodes" / self.name / "docker.sock"

    @property
    def file_system(self) -> NodeFileSystem:
        """The file system of a node that is not hollow."""
        return NodeFileSystem(self._paths, self.name, self.socket_path)

    @property
    def namespaces(self) -> HostNamespaces | None:
        """The node's namespaces while it runs; None for a hollow node."""
        return self.host.namespaces if self.host is not None else None

    @property
    def status(self) -> str:
        """The status: running, paused, stopped, or dead (it should be running but is not)."""
        if self.record.state == "running" and not self.alive:
            return "dead"
        return self.record.state

    def to_json(self) -> JsonDict:
        """Return the node in the format of GET /v1/nodes."""
        record = self.record
        return {
            "name": record.name,
            "kind": "hollow" if record.hollow else "namespace",
            "mode": "hollow" if record.hollow else self._probe.mode,
            "status": self.status,
            "address": self.address,
            "platform": record.platform,
            "docker_socket": "" if record.hollow else str(self.socket_path),
            "anchor_pid": self.namespaces.anchor_pid if self.namespaces is not None else 0,
            **({} if record.hollow else self.file_system.to_json()),
        }

    # -- lifecycle ---------------------------------------------------------------------------------

    async def start(self, *, resumes: bool = False) -> None:
        """Start the namespaces, underlay link, engine and socket. On LabkitError it stays down."""
        if self.alive:
            return
        if not self.record.hollow:
            try:
                await self._start_host(resumes)
            except BaseException:
                await self._release()
                raise
        self._awake.set()
        self.alive = True
        for agent in self.agents:
            await agent.up(self)

    async def add_agent(self, agent: Agent) -> None:
        """Attach an agent to this node, and start it if the node is running."""
        self.agents.append(agent)
        if self.alive and self._awake.is_set():
            await agent.up(self)

    async def remove_agent(self, agent: Agent) -> None:
        """Detach an agent and stop it."""
        if agent in self.agents:
            self.agents.remove(agent)
            await agent.down()

    async def _start_host(self, resumes: bool) -> None:
        from labkit.daemon.api.docker import build_docker_app
        from labkit.daemon.common.request_usage import count_usage
        from labkit.daemon.common.sockets import listen_unix
        from labkit.daemon.docker_host.host import open_host
        from labkit.daemon.http.routing import make_runner
        from labkit.daemon.swarm.agent.membership import Membership

        assert self._underlay is not None
        await asyncio.to_thread(_make_directory, self.socket_path.parent)
        namespaces = await asyncio.to_thread(self.file_system.start_host)
        await self._underlay.open()
        if self.before_connect is not None:
            await self.before_connect(self.name, namespaces.net)
        await self._underlay.plug(self.record.number, namespaces.net)
        commons = self._commons
        lender = commons.shelf.store if commons is not None else None
        host = self.host = await open_host(
            self._paths, self._probe, namespaces, node=self.name, lender=lender, resumes=resumes
        )
        if commons is not None:
            await host.engine.way_out.follow(commons.default.engine.way_out)
            self.membership = Membership(commons, host, self.address)
            await self.membership.open()
        app = build_docker_app(host.engine, self.membership)
        count_usage(app, host.engine)
        app.middlewares.append(self._wait_while_paused)
        listener = listen_unix(self.socket_path)
        self._runner = make_runner(app, farewell_s=0.5)
        await self._runner.setup()
        await web.SockSite(self._runner, listener).start()

    @web.middleware
    async def _wait_while_paused(self, request: web.Request, handler: Any) -> web.StreamResponse:
        await self._awake.wait()
        response: web.StreamResponse = await handler(request)
        return response

    async def stop(self) -> None:
        """Stop the containers, with their grace periods, and then the host."""
        if self.host is not None:
            # Frozen processes cannot act on their stop signal.
            await self.unfreeze()
            self._awake.set()
            await self._stop_agents()
            await self.host.engine.containers.stop_all()
        await self._power_off()

    async def kill(self) -> None:
        """Kill every process of the node at once, as in a power failure."""
        await self._power_off()

    async def _power_off(self) -> None:
        self.alive = False
        if self.record.hollow:
            return
        from labkit.host.isolation import anchor

        await self.unfreeze()
        groups = self.host.groups if self.host is not None else None
        # Stop the shims first, so that no engine sees its containers exit and restarts them.
        await self._release()
        await asyncio.to_thread(anchor.stop_anchor, self._paths, self.name)
        if groups is not None:
            await asyncio.to_thread(groups.clean)
            await asyncio.to_thread(groups.close)
        if self._underlay is not None:
            await self._underlay.unplug(self.record.number)

    async def release(self) -> None:
        """Release the daemon's resources. The node and its containers keep running."""
        await self._release()

    async def _stop_agents(self) -> None:
        membership, self.membership = self.membership, None
        if membership is not None:
            await membership.close()
        for agent in self.agents:
            await agent.down()

    async def _release(self) -> None:
        self.alive = False
        await self._stop_agents()
        with contextlib.suppress(OSError):
            self.socket_path.unlink()
        runner, self._runner = self._runner, None
        if runner is not None:
            self._awake.set()
            await runner.cleanup()
        host, self.host = self.host, None
        if host is not None:
            await host.close()
            if host.namespaces is not None:
                for descriptor in (host.namespaces.mnt, host.namespaces.net):
                    with contextlib.suppress(OSError):
                        os.close(descriptor)

    async def pause(self) -> None:
        """Pause the node: freeze its containers and hold requests to its engine."""
        if not self.alive:
            raise Conflict(
                f"node {self.name} is not running", hint=f"labkit nodes start {self.name}"
            )
        self._awake.clear()
        for agent in self.agents:  # a kubelet would restart the containers that fail its probes
            await agent.down()
        await asyncio.to_thread(self._freeze, frozen=True)

    async def unpause(self) -> None:
        """Resume a paused node."""
        await self.unfreeze()
        was_paused = not self._awake.is_set()
        self._awake.set()
        if was_paused and self.alive:
            for agent in self.agents:
                await agent.up(self)

    async def unfreeze(self) -> None:
        """Thaw the node's frozen containers."""
        await asyncio.to_thread(self._freeze, frozen=False)

    def _freeze(self, *, frozen: bool) -> None:
        """Freeze or thaw all cgroups of the node (cgroups(7): freezer.state, cgroup.freeze)."""
        for base in self.host.groups.bases if self.host is not None else ():
            for name, value in (
                ("cgroup.freeze", "1" if frozen else "0"),
                ("freezer.state", "FROZEN" if frozen else "THAWED"),
            ):
                with contextlib.suppress(OSError):
                    if (base / name).exists():
                        (base / name).write_text(value)

    def remove_files(self) -> None:
        """Remove the node's data and the directory of its socket."""
        from labkit.daemon.common.files import remove_directory

        if self._commons is not None:
            from labkit.host.image.store.lending import remove_borrower

            remove_borrower(self._commons.shelf.store, self._paths.host_data(self.name))
        remove_directory(self._paths.host_data(self.name).parent)
        shutil.rmtree(self.socket_path.parent, ignore_errors=True)


def _make_directory(directory: Path) -> None:
    directory.parent.mkdir(mode=0o700, exist_ok=True)
    directory.mkdir(mode=0o700, exist_ok=True)
