"""A host's place in a swarm: none, or a node with an agent and perhaps a manager.

It answers what Docker's API asks a host about swarms. Whatever only a manager can answer is handed
on to the manager on this node, which lives in the swarm's control process. What runs here while the
host is a node is in agent.py, and is imported when it becomes one: most hosts never do.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
import socket
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError, Unavailable, Unsupported
from labkit.daemon.agents import refusals
from labkit.daemon.agents.describing import describe, swarm_info
from labkit.daemon.docker_api.swarm import no_manager
from labkit.daemon.managers.folder import CONTROL
from labkit.daemon.swarm_nodes.addresses import advertised, joined, listened
from labkit.daemon.swarm_nodes.calling import address_of
from labkit.daemon.swarm_nodes.identity import Credentials, NodeDisk, is_deserted

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.base.paths import LabPaths
    from labkit.daemon.agents.agent import Agent
    from labkit.daemon.agents.attachments import Attachments
    from labkit.daemon.agents.commons import Commons
    from labkit.daemon.agents.session import Session
    from labkit.daemon.hosts import Host
    from labkit.daemon.managers.control import Control

__all__ = ["SERVE", "Membership", "free_name"]

_LOG = logging.getLogger("labkit.agents")
SERVE = "labkit.daemon.swarm_cluster.control:serve"
_JOIN_S = 20.0
Json = dict[str, Any]


class Membership:
    """That of one host. Open it before the host's API is served."""

    def __init__(self, commons: Commons, host: Host, address: str) -> None:
        """`address` is the host's own on the network between the nodes."""
        self._commons = commons
        self._host = host
        self._address = address
        self._disk = NodeDisk(commons.paths.host_data(host.node) / "swarm")
        self._agent: Agent | None = None
        self._turn = asyncio.Lock()

    # -- life --------------------------------------------------

    async def open(self) -> None:
        """Take up what an earlier daemon left. Raises Conflict for a damaged record."""
        self._commons.hosts[self._host.node] = self._host
        record = await asyncio.to_thread(self._disk.record)
        if not record:
            return
        own = await asyncio.to_thread(self._disk.credentials)
        if own is None or record.get("cluster") not in self._commons.controls.all:
            _LOG.warning("%s was in a swarm that is gone", self._host.node)
            await asyncio.to_thread(self._disk.forget)
            return
        await self._make_agent(record, own).open()

    async def close(self) -> None:
        """Let go: tasks run on, whatever becomes of the managers."""
        self._commons.hosts.pop(self._host.node, None)
        if self._agent is not None:
            await self._agent.close()

    def _make_agent(self, record: Json, own: Credentials) -> Agent:
        from labkit.daemon.agents.agent import Agent

        make = self._socket if self._host.namespaces is not None else None
        self._agent = Agent(self._commons, self._host, self._address, self._disk, make, record, own)
        return self._agent

    @property
    def _record(self) -> Json:
        return self._agent.record if self._agent is not None else {}

    @property
    def _control(self) -> Control:
        return self._commons.controls.get(self._record["cluster"])

    @property
    def manages(self) -> bool:
        """Whether a manager of a swarm is on this host."""
        return self._is_manager

    @property
    def namespace(self) -> int | None:
        """A descriptor of the host's network; None in a hollow lab."""
        return self._host.namespaces.net if self._host.namespaces is not None else None

    @property
    def _is_manager(self) -> bool:
        return self._agent is not None and self._agent.is_manager

    def _socket(self, family: int = socket.AF_INET) -> socket.socket:
        from labkit.host.network.namespaces import NamespaceWorker

        host = self._host.namespaces
        if host is None:
            raise OSError("a hollow lab has no network between nodes")
        return NamespaceWorker.run_nowait(
            host.net, lambda: socket.socket(family, socket.SOCK_STREAM)
        )

    @property
    def cluster(self) -> str:
        """The name of its swarm's control process; empty when it is in none."""
        return str(self._record.get("cluster", ""))

    @property
    def address(self) -> str:
        """ADDRESS:PORT, as its manager is called by others."""
        return str(self._record["address"])

    async def ask(self, method: str, path: str) -> Any:
        """What the manager on this node answers. Raises its error, or Unavailable."""
        return await self._control.ask(self._host.node, method, path)

    # -- in and out --------------------------------------------------

    async def init(self, body: Json) -> str:
        """Begin a swarm on this host; the node's id. Raises Unavailable if it is in one."""
        from labkit.daemon.swarm_cluster.beginning import checked

        async with self._turn:
            if self._record:
                if body.get("ForceNewCluster") and self._is_manager:
                    return await self._go_on_alone()
                raise Unavailable(refusals.IN_A_SWARM)
            begin = checked(body)
            record = self._addresses(body)
            node_id, cluster_id = _new_id(), _new_id()
            name = str(body.get("LabkitCluster") or free_name(self._commons.paths))
            record["cluster"] = name
            options = {
                "node": self._host.node,
                "node_id": node_id,
                "cluster_id": cluster_id,
                "address": address_of(record["address"])[0],
                "manager_address": record["address"],
                "description": await describe(self._host.engine),
                "begin": begin,
                "hollow": self._host.namespaces is None,
                "clock": body.get("LabkitClock") or "docker",
            }
            # The control process reads there where it shall listen.
            await asyncio.to_thread(self._disk.remember, record)
            try:
                await self._commons.controls.start(name, SERVE, options)
                own = await asyncio.to_thread(self._disk.credentials)
            except BaseException:
                await asyncio.to_thread(self._disk.forget)
                raise
            assert own is not None
            await self._make_agent(record, own).open()
            return node_id

    def _addresses(self, body: Json) -> Json:
        make = self._socket if self._host.namespaces is not None else None
        host, port = listened(str(body.get("ListenAddr") or ""))
        wanted = str(body.get("AdvertiseAddr") or "")
        return {
            "address": advertised(wanted, self._address, port, make),
            "listen": joined(host, port),
            "managers": [],
        }

    async def _go_on_alone(self) -> str:
        assert self._agent is not None
        await self._control.ask(CONTROL, "POST", f"/managers/{self._host.node}/alone")
        return self._agent.own.member.node_id

    async def join(self, body: Json) -> None:
        """Become a node of another host's swarm; returns once every manager lists it.

        Raises what the manager says, or Unavailable."""
        session = await self._join(body)
        try:
            async with asyncio.timeout(_JOIN_S):
                await session.is_known.wait()
        except TimeoutError:
            raise Unavailable(refusals.JOIN_TIMEOUT) from None

    async def _join(self, body: Json) -> Session:
        from labkit.cluster.swarm.tokens import read_token
        from labkit.daemon.agents.renewal import manage
        from labkit.daemon.swarm_nodes.joining import join

        async with self._turn:
            if self._record:
                raise Unavailable(refusals.IN_A_SWARM)
            token = str(body.get("JoinToken") or "")
            read_token(token)
            if self._host.namespaces is None:
                raise Unsupported("the only host of a hollow lab has nobody to join")
            record = self._addresses(body)
            wishes = {
                "availability": body.get("Availability") or "active",
                "address": address_of(record["address"])[0],
            }
            remotes = [str(address) for address in body.get("RemoteAddrs") or ()]
            found = await join(remotes, token, self._socket, wishes)
            record["cluster"] = self._cluster_of(found.credentials.member.cluster_id)
            record["managers"] = found.managers
            await asyncio.to_thread(self._disk.remember, record)
            await asyncio.to_thread(self._disk.keep, found.credentials)
            agent = self._make_agent(record, found.credentials)
            try:
                if self._is_manager:
                    await manage(partial(self._control.ask, CONTROL), self._host.node)
            except BaseException:
                self._agent = None
                await asyncio.to_thread(self._disk.forget)
                raise
            return await agent.open()

    def _cluster_of(self, cluster_id: str) -> str:
        for name, control in self._commons.controls.all.items():
            if control.options.get("cluster_id") == cluster_id:
                return name
        raise Unsupported(
            "this is the swarm of another lab: its managers would need nodes that run there",
            hint="labkit nodes add, then join from there",
        )

    async def leave(self, *, force: bool) -> None:
        """Leave the swarm; the last manager takes everything with it."""
        async with self._turn:
            agent = self._agent
            if agent is None:
                raise Unavailable("This node is not part of a swarm")
            is_last = False
            if self._is_manager:
                others, all_of_them = await self._other_managers()
                is_last = not all_of_them
                if not force:
                    raise Unavailable(refusals.leaving(others, all_of_them))
            await agent.close()
            tasks, agent.tasks = agent.tasks, None
            if is_last:
                await self._commons.controls.remove(self._record["cluster"])
            elif self._is_manager:
                with contextlib.suppress(LabkitError):
                    await self._control.ask(CONTROL, "DELETE", f"/managers/{self._host.node}")
            if tasks is not None:
                await tasks.leave()
            await asyncio.to_thread(self._disk.forget)
            cluster, self._agent = self.cluster, None
            # Other managers may be known whose nodes were removed since.
            if not is_last and await asyncio.to_thread(is_deserted, self._commons.paths, cluster):
                await self._commons.controls.remove(cluster)

    async def _other_managers(self) -> tuple[int, int]:
        """How many of the others are up, and how many there are."""
        found = await self._control.ask(CONTROL, "GET", "/managers")
        others = [up for name, up in found.items() if name != self._host.node]
        return sum(others), len(others)

    # -- what the API asks --------------------------------------------------

    async def info(self) -> Json:
        """The part `Swarm` of GET /info."""
        member = self._agent.own.member if self._agent is not None else None
        found = swarm_info(member, self._record)
        if self._is_manager:
            try:
                found |= await self._control.ask(self._host.node, "GET", "/swarm/info")
            except LabkitError as error:
                found |= {"LocalNodeState": "error", "Error": error.message}
        return found

    @property
    def _attachments(self) -> Attachments | None:
        return self._agent.attachments if self._agent is not None else None

    async def attached(self, body: Json, name: str) -> Json:
        """The body of /containers/create with addresses for the overlays that it names."""
        return body if self._attachments is None else await self._attachments.attached(body, name)

    async def detached(self, body: Json) -> None:
        """No container came of a body that `attached` gave."""
        if self._attachments is not None:
            await self._attachments.give_back(body.get("Labels") or {})

    async def connect(self, network: str, body: Json) -> bool:
        """Put a container on a network of the swarm; False if it has none of that name."""
        return self._attachments is not None and await self._attachments.connect(network, body)

    async def disconnect(self, network: str, body: Json) -> bool:
        """Take a container off a network of the swarm; False if it has none of that name."""
        return self._attachments is not None and await self._attachments.disconnect(network, body)

    def overlay_details(self, identifier: str, *, verbose: bool) -> Json:
        """The nodes of an overlay, and with `verbose` its services, as far as they concern this
        node."""
        overlays = self._commons.overlays.get(self._host.node)
        return overlays.details(identifier, verbose=verbose) if overlays is not None else {}

    async def overlays(self, query: str) -> list[Json]:
        """GET /networks of this node's manager; nothing without one."""
        if not self._is_manager:
            return []
        found: list[Json] = await self.ask("GET", f"/networks?{query}")
        return found

    async def forward(self, request: web.Request) -> web.StreamResponse:
        """Let the manager on this node answer. Raises Unavailable without one."""
        from labkit.daemon.agents.forwarding import forward

        if not self._record:
            raise no_manager()
        if not self._is_manager:
            raise Unavailable(refusals.WORKER)
        return await forward(request, self._control.session(self._host.node), self._host.node)


def free_name(paths: LabPaths) -> str:
    """For a new swarm: a lab may hold several, as a room may."""
    number = 1
    while (paths.home / (name := f"swarm-{number}" if number > 1 else "swarm")).exists():
        number += 1
    return name


def _new_id() -> str:
    from labkit.cluster.swarm.tasks import object_id

    return object_id(secrets.token_hex(16))
