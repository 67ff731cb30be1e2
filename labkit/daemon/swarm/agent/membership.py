"""A host's swarm membership: init, join and leave (Docker's daemon/cluster package).

This serves the swarm part of a host's Docker API. Manager-only requests are forwarded to the node's
manager, which runs in the swarm's control process. agent.py is imported only when the host becomes
a node, since most hosts never do.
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
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.swarm import no_manager
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.swarm.agent.node_description import describe, swarm_info
from labkit.daemon.swarm.ca.addresses import (
    explain_foreign_address,
    join_host_port,
    parse_listen_addr,
    resolve_advertise_addr,
    usable_host,
)
from labkit.daemon.swarm.ca.connection import address_of
from labkit.daemon.swarm.ca.identity import Credentials, NodeDisk, is_deserted
from labkit.host.engine.networks.model import Network
from labkit.host.engine.networks.presentation import matches

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.base.lab.paths import LabPaths
    from labkit.daemon.controlplane.supervisor import ControlProcess
    from labkit.daemon.docker_host.host import Host
    from labkit.daemon.http.call import Filters
    from labkit.daemon.swarm.agent.agent import Agent
    from labkit.daemon.swarm.agent.attachments import Attachments
    from labkit.daemon.swarm.agent.session import Session
    from labkit.daemon.swarm.agent.shared_state import SharedAgentState


_LOG = logging.getLogger("labkit.agents")
SERVE = "labkit.daemon.swarm.manager.process:serve"
# dockerd's swarmConnectTimeout.
_JOIN_TIMEOUT_S = 20.0
_UNLOCK_TIMEOUT_S = 5.0
_IN_A_SWARM = (
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join '
    "another one."
)
_WORKER = (
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. "
    "Please run this command on a manager node or promote the current node to a manager."
)
_JOIN_TIMEOUT = (
    "Timeout was reached before node joined. The attempt to join the swarm will continue in the "
    'background. Use the "docker info" command to see the current swarm status of your node.'
)
_LEAVING = "You are attempting to leave the swarm on a node that is participating as a manager. "
_FORCED = (
    "The only way to restore a swarm that has lost consensus is to reinitialize it with "
    "`--force-new-cluster`. Use `--force` to suppress this message."
)
_MANAGER_LEAVES = _LEAVING + _FORCED


class Membership:
    """The swarm membership of one host. Open it before serving the host's API."""

    def __init__(self, commons: SharedAgentState, host: Host, address: str) -> None:
        """Create the membership; `address` is the host's address on the underlay network."""
        self._commons = commons
        self._host = host
        self._address = address
        self._disk = NodeDisk(commons.paths.host_data(host.node) / "swarm")
        self._agent: Agent | None = None
        self._lock = asyncio.Lock()

    # -- lifecycle --------------------------------------------------

    async def open(self) -> None:
        """Resume the membership that an earlier daemon stored. Raises Conflict for a damaged
        record.
        """
        self._commons.hosts[self._host.node] = self._host
        record = await asyncio.to_thread(self._disk.record)
        if not record:
            return
        credentials = await asyncio.to_thread(self._disk.credentials)
        if credentials is None or record.get("cluster") not in self._commons.controls.all:
            _LOG.warning("%s belonged to a swarm that no longer exists", self._host.node)
            await asyncio.to_thread(self._disk.forget)
            return
        await self._make_agent(record, credentials).open()

    async def close(self) -> None:
        """Stop the agent and leave its tasks running."""
        self._commons.hosts.pop(self._host.node, None)
        if self._agent is not None:
            await self._agent.close()

    def _make_agent(self, record: JsonDict, credentials: Credentials) -> Agent:
        from labkit.daemon.swarm.agent.agent import Agent

        make_socket = self._socket if self._host.namespaces is not None else None
        self._agent = Agent(
            self._commons, self._host, self._address, self._disk, make_socket, record, credentials
        )
        return self._agent

    @property
    def _record(self) -> JsonDict:
        return self._agent.record if self._agent is not None else {}

    @property
    def _control(self) -> ControlProcess:
        return self._commons.controls.get(self._record["cluster"])

    @property
    def manages(self) -> bool:
        """Return whether this host runs a swarm manager."""
        return self._is_manager

    @property
    def namespace(self) -> int | None:
        """The descriptor of the host's network namespace; None in a hollow lab."""
        return self._host.namespaces.net if self._host.namespaces is not None else None

    @property
    def _is_manager(self) -> bool:
        return self._agent is not None and self._agent.is_manager

    def _socket(self, family: int = socket.AF_INET) -> socket.socket:
        from labkit.host.network.namespaces import NamespaceWorker

        host = self._host.namespaces
        if host is None:
            raise OSError("a lab without containers has no network between nodes")
        return NamespaceWorker.run_nowait(
            host.net, lambda: socket.socket(family, socket.SOCK_STREAM)
        )

    @property
    def cluster(self) -> str:
        """The name of the swarm's control process; empty if the host is in no swarm."""
        return str(self._record.get("cluster", ""))

    @property
    def address(self) -> str:
        """The advertised ADDRESS:PORT of this node's manager."""
        return str(self._record["address"])

    async def ask(self, method: str, path: str) -> Any:
        """Send a request to this node's manager. Raises its error, or Unavailable."""
        return await self._control.ask(self._host.node, method, path)

    # -- init, join and leave --------------------------------------------------

    async def init(self, body: JsonDict) -> str:
        """Initialize a swarm on this host and return the node ID. Raises Unavailable if it is in
        one.
        """
        from labkit.daemon.swarm.manager.bootstrap import validate_init_request

        async with self._lock:
            if self._record:
                if body.get("ForceNewCluster") and self._is_manager:
                    return await self._force_new_cluster()
                raise Unavailable(_IN_A_SWARM)
            init_settings = validate_init_request(body)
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
                "begin": init_settings,
                "hollow": self._host.namespaces is None,
                "clock": body.get("LabkitClock") or "docker",
            }
            # The control process reads its listen address from this record.
            await asyncio.to_thread(self._disk.remember, record)
            try:
                await self._commons.controls.start(name, SERVE, options)
                credentials = await asyncio.to_thread(self._disk.credentials)
            except BaseException:
                await asyncio.to_thread(self._disk.forget)
                raise
            assert credentials is not None
            await self._make_agent(record, credentials).open()
            return node_id

    def _addresses(self, body: JsonDict) -> JsonDict:
        make_socket = self._socket if self._host.namespaces is not None else None
        host, port = parse_listen_addr(str(body.get("ListenAddr") or ""))
        requested = str(body.get("AdvertiseAddr") or "")
        address = resolve_advertise_addr(requested, self._address, port, make_socket)
        if make_socket is not None:
            advertised_host, advertised_port = address_of(address)
            address = join_host_port(usable_host(advertised_host, self._address), advertised_port)
            host = usable_host(host, self._address)
        return {
            "address": address,
            "listen": join_host_port(host, port),
            "managers": [],
        }

    async def _force_new_cluster(self) -> str:
        assert self._agent is not None
        await self._control.ask(CONTROL, "POST", f"/managers/{self._host.node}/alone")
        return self._agent.own.member.node_id

    async def join(self, body: JsonDict) -> None:
        """Join another host's swarm and return once every manager lists this node.

        Raises the manager's error, or Unavailable.
        """
        session = await self._join(body)
        try:
            async with asyncio.timeout(_JOIN_TIMEOUT_S):
                await session.is_known.wait()
        except TimeoutError:
            raise Unavailable(_JOIN_TIMEOUT) from None

    async def _join(self, body: JsonDict) -> Session:
        from labkit.cluster.swarm.join_tokens import read_token
        from labkit.daemon.swarm.agent.cert_renewal import ensure_manager
        from labkit.daemon.swarm.ca.client import join

        async with self._lock:
            if self._record:
                raise Unavailable(_IN_A_SWARM)
            token = str(body.get("JoinToken") or "")
            read_token(token)
            if self._host.namespaces is None:
                raise Unsupported("cannot join a swarm: a lab without containers has only one host")
            record = self._addresses(body)
            node_settings = {
                "availability": body.get("Availability") or "active",
                "address": address_of(record["address"])[0],
            }
            remotes = [str(address) for address in body.get("RemoteAddrs") or ()]
            try:
                admission = await join(remotes, token, self._socket, node_settings)
            except Unavailable as error:
                # This goes in the message, because Docker's API has no field for a hint.
                if explanation := explain_foreign_address(remotes[-1]):
                    raise Unavailable(f"{error.message}; {explanation}") from error
                raise
            record["cluster"] = self._cluster_of(admission.credentials.member.cluster_id)
            record["managers"] = admission.managers
            await asyncio.to_thread(self._disk.remember, record)
            await asyncio.to_thread(self._disk.keep, admission.credentials)
            agent = self._make_agent(record, admission.credentials)
            try:
                if self._is_manager:
                    await ensure_manager(partial(self._control.ask, CONTROL), self._host.node)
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
            "cannot join the swarm of another lab: its nodes must run in that lab",
            hint="labkit nodes add, then join from there",
        )

    async def leave(self, *, force: bool) -> None:
        """Leave the swarm. When the last manager leaves, the swarm's state is deleted."""
        async with self._lock:
            agent = self._agent
            if agent is None:
                raise Unavailable("This node is not part of a swarm")
            is_last = False
            if self._is_manager:
                if not force:
                    raise Unavailable(await self._leave_warning())
                managers = await self._control.ask(CONTROL, "GET", "/managers")
                is_last = not managers.keys() - {self._host.node}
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
            # The remaining managers may be on nodes that have since been removed.
            if not is_last and await asyncio.to_thread(is_deserted, self._commons.paths, cluster):
                await self._commons.controls.remove(cluster)

    async def abandon(self) -> None:
        """Drop the tasks and the membership of a swarm whose managers are being removed."""
        async with self._lock:
            agent, self._agent = self._agent, None
            if agent is not None:
                await agent.close()
                if agent.tasks is not None:
                    await agent.tasks.leave()
                await asyncio.to_thread(self._disk.forget)

    async def _leave_warning(self) -> str:
        """Return why a manager needs --force to leave, from what `docker node ls` shows here."""
        try:
            nodes = await self.ask("GET", "/nodes")
        except LabkitError:
            return _MANAGER_LEAVES
        statuses = [node["ManagerStatus"] for node in nodes if "ManagerStatus" in node]
        reachable = sum(status["Reachability"] == "reachable" for status in statuses)
        return _manager_leave_warning(reachable - 1, len(statuses) - 1)

    # -- Docker API --------------------------------------------------

    async def info(self) -> JsonDict:
        """Return the `Swarm` section of GET /info."""
        member = self._agent.own.member if self._agent is not None else None
        info = swarm_info(member, self._record)
        if self._is_manager:
            try:
                info |= await self._control.ask(self._host.node, "GET", "/swarm/info")
            except LabkitError as error:
                info |= {"LocalNodeState": "error", "Error": error.message}
        return info

    @property
    def _attachments(self) -> Attachments | None:
        return self._agent.attachments if self._agent is not None else None

    async def attached(self, body: JsonDict, name: str) -> JsonDict:
        """Return a /containers/create body with addresses allocated on the overlays it names."""
        return body if self._attachments is None else await self._attachments.attached(body, name)

    async def detached(self, body: JsonDict) -> None:
        """Release the addresses that `attached` allocated for a container that was not created."""
        if self._attachments is not None:
            await self._attachments.release_attachments(body.get("Labels") or {})

    async def connect(self, network: str, body: JsonDict) -> bool:
        """Connect a container to a swarm network; return False if there is none of that name."""
        return self._attachments is not None and await self._attachments.connect(network, body)

    async def disconnect(self, network: str, body: JsonDict) -> bool:
        """Disconnect a container from a swarm network; return False if there is none of
        that name.
        """
        return self._attachments is not None and await self._attachments.disconnect(network, body)

    def overlay_details(self, identifier: str, *, verbose: bool) -> JsonDict:
        """Return an overlay's peers, and with `verbose` its services, as seen from this node."""
        overlays = self._commons.overlays.get(self._host.node)
        return overlays.details(identifier, verbose=verbose) if overlays is not None else {}

    async def overlays(self, query: str) -> list[JsonDict]:
        """Return GET /networks from this node's manager, or an empty list on a worker."""
        if not self._is_manager:
            return []
        networks: list[JsonDict] = await self.ask("GET", f"/networks?{query}")
        return networks

    def worker_ingress(self, filters: Filters) -> list[JsonDict]:
        """Return the ingress network if this node is a worker and the filters match it.

        The node's engine has that network only once a service publishes a port.
        """
        session = self._agent.session if self._agent is not None else None
        if session is None or session.ingress is None or self._is_manager:
            return []
        row = session.ingress
        network = Network(row["Id"], row["Name"], "overlay", 0, labels=row["Labels"], scope="swarm")
        return [row] if matches(network, filters, is_used=True) else []

    async def prune_overlays(self, query: str) -> list[str]:
        """Remove the swarm's unused networks if this node is a manager; return their names."""
        return list(await self.ask("POST", f"/networks/prune?{query}")) if self._is_manager else []

    async def forward(self, request: web.Request) -> web.StreamResponse:
        """Forward a request to this node's manager. Raises Unavailable if it has none."""
        from labkit.daemon.swarm.agent.forwarding import forward
        from labkit.daemon.swarm.agent.machine_ports import add_port_warnings, refuse_foreign_ports

        if not self._record:
            raise no_manager()
        if not self._is_manager:
            raise Unavailable(_WORKER)
        session = self._control.session(self._host.node)
        publishes = self._host.engine.plumbing is not None  # a hollow node does not
        if publishes:
            await refuse_foreign_ports(request, self._commons.mesh_ports)
        response = await forward(request, session, self._host.node)
        if request.path.endswith("/swarm/unlock") and response.status == 200:
            await self._wait_for_manager()
        if publishes:
            await add_port_warnings(request, response, session, self._commons.mesh_ports)
        return response

    async def _wait_for_manager(self) -> None:
        """Wait briefly until an unlocked manager serves; without a quorum it cannot."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_UNLOCK_TIMEOUT_S):
                while (await self.info())["LocalNodeState"] != "active":  # noqa: ASYNC110
                    await asyncio.sleep(0.05)


def free_name(paths: LabPaths) -> str:
    """Return an unused name for a new swarm; a lab can hold several."""
    number = 1
    while (paths.home / (name := f"swarm-{number}" if number > 1 else "swarm")).exists():
        number += 1
    return name


def _new_id() -> str:
    from labkit.cluster.swarm.tasks import object_id

    return object_id(secrets.token_hex(16))


def _manager_leave_warning(up: int, others: int) -> str:
    """Return the error for a manager that leaves without --force while `up` of `others` run."""
    if not others:
        return (
            f"{_LEAVING}Removing the last manager erases all current state of the swarm. "
            "Use `--force` to ignore this message."
        )
    # A manager that leaves stays a Raft member, so it still counts towards the quorum's size.
    if up <= (others + 1) // 2:
        return (
            f"{_LEAVING}Removing this node leaves {up} managers out of {others + 1}. Without a "
            f"Raft quorum your swarm will be inaccessible. {_FORCED}"
        )
    return _MANAGER_LEAVES
