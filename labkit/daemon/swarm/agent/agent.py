"""The services that run on a host while it is a swarm node.

They are the task manager, the dispatcher session, certificate renewal, and the network attachments
of standalone containers.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import socket
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError, Unavailable
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.agent.attachments import Attachments
from labkit.daemon.swarm.agent.cert_renewal import Renewal
from labkit.daemon.swarm.agent.local_networks import LocalNetworks
from labkit.daemon.swarm.agent.manager_client import Uplink
from labkit.daemon.swarm.agent.node_description import describe
from labkit.daemon.swarm.agent.session import Session
from labkit.daemon.swarm.agent.task_files import TaskFiles
from labkit.daemon.swarm.agent.task_manager import Tasks
from labkit.daemon.swarm.ca.addresses import join_host_port
from labkit.daemon.swarm.ca.connection import address_of
from labkit.daemon.swarm.ca.identity import Credentials, NodeDisk
from labkit.daemon.swarm.ca.root_rotation import tls_info
from labkit.daemon.swarm.network.overlays import Overlays
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.images import Images
from labkit.host.isolation.single_id import shares_single_id

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcess
    from labkit.daemon.docker_host.host import Host
    from labkit.daemon.swarm.agent.shared_state import SharedAgentState


_ROLE_CHECK_S = 2.0


class Agent:
    """The Swarm agent of one host, from joining a swarm until leaving it."""

    def __init__(
        self,
        commons: SharedAgentState,
        host: Host,
        address: str,
        disk: NodeDisk,
        make_socket: Callable[[int], socket.socket] | None,
        record: JsonDict,
        own: Credentials,
    ) -> None:
        """Create the agent from the `record` and the credentials (`own`) stored on disk.

        `make_socket` creates a socket on the underlay network; it is None in a hollow lab.
        """
        self._commons = commons
        self._host = host
        self._address = address
        self._disk = disk
        self._make_socket = make_socket
        self.record = record
        self.own = own
        self.tasks: Tasks | None = None
        self.session: Session | None = None
        self.attachments: Attachments | None = None
        self._uplink: Uplink | None = None
        self._renewal: Renewal | None = None
        self._lost_own_manager = asyncio.Event()
        self._work: list[asyncio.Task[None]] = []

    @property
    def control(self) -> ControlProcess:
        """The swarm's control process."""
        return self._commons.controls.get(self.record["cluster"])

    @property
    def is_manager(self) -> bool:
        """Return whether the node is certified as a manager."""
        return self.own.member.role == "manager"

    async def open(self) -> Session:
        """Adopt the tasks running on this node and open a session with a manager."""
        host, commons = self._host, self._commons
        node_id = self.own.member.node_id
        overlays = Overlays(host, self._address, commons.mesh_ports)
        await overlays.open()
        commons.overlays[host.node] = overlays
        hostname = (await host.engine.system.info())["Name"]
        tasks = self.tasks = Tasks(
            node_id,
            Containers(host.engine, commons.turns),
            Images(host.images, commons.shelf),
            commons.paths.host_data(host.node) / "swarm",
            TaskFiles(host.namespaces, hostname, has_shared_id=shares_single_id(commons.paths)),
            overlays,
            LocalNetworks(host.engine),
            host.engine.suspension.workloads,
        )
        await tasks.open()
        connect = self._connect_locally
        if self._make_socket is not None:
            self._uplink = Uplink(self._make_socket, self._credentials, self._managers)
            connect = self._connect
        session = self.session = Session(
            connect, node_id, tasks, self._describe_node, self._on_session_update, self._on_event
        )
        self._renewal = Renewal(
            host.node,
            self._credentials,
            self._uplink,
            partial(self.control.ask, CONTROL),
            self._save_credentials,
            session.has_news.set,
        )
        self._work = [
            supervise(f"swarm agent {host.node}", session.run),
            supervise(f"certificate renewal {host.node}", self._renewal.run),
        ]
        if self._uplink is not None:
            state_dir = commons.paths.host_data(host.node) / "swarm"
            self.attachments = Attachments(host.engine, overlays, self._uplink.ask, state_dir)
            self._work.append(supervise(f"network attachments {host.node}", self.attachments.run))
            self._work.append(supervise(f"role check {host.node}", self._check_role_loop))
        return session

    async def close(self) -> None:
        """Stop the agent and leave its tasks running."""
        self._commons.overlays.pop(self._host.node, None)
        work, self._work, self.attachments = self._work, [], None
        for task in work:
            task.cancel()
        await asyncio.gather(*work, return_exceptions=True)
        if self._uplink is not None:
            await self._uplink.close()
        if self.tasks is not None:
            await self.tasks.close()

    async def _describe_node(self) -> JsonDict:
        credentials = self.own
        info = tls_info(credentials.root.decode(), credentials.issued.certificate.decode())
        return {**await describe(self._host.engine), "TLSInfo": info}

    async def _connect(self, path: str) -> Any:
        """Open a WebSocket. As in SwarmKit, a manager node has its session with its own manager.

        The node therefore goes down while that manager is locked or cut off from the leader.
        """
        assert self._uplink is not None
        manages = self.is_manager and self.own.member.node_id in dict(self.record["managers"])
        if path != protocol.AGENT_PATH or not manages:
            return await self._uplink.connect(path)
        try:
            return await self._uplink.open_session(self._managers()[:1])
        except Unavailable:
            self._lost_own_manager.set()
            raise

    async def _check_role_loop(self) -> None:
        """Ask the other managers for this node's role, while its own does not serve."""
        assert self._uplink is not None
        assert self._renewal is not None
        while True:
            await self._lost_own_manager.wait()
            self._lost_own_manager.clear()
            with contextlib.suppress(LabkitError):
                role = await self._uplink.ask("GET", protocol.ROLE_PATH)
                self._renewal.compare(role["desired"], "", manages=role["current"] == "manager")
            await asyncio.sleep(_ROLE_CHECK_S)

    async def _connect_locally(self, path: str) -> Any:
        return await self.control.session(self._host.node).ws_connect(path, max_msg_size=0)

    def _credentials(self) -> Credentials:
        return self.own

    def _managers(self) -> Sequence[str]:
        """Return the manager addresses: this node's own first, the others shuffled."""
        node_id = self.own.member.node_id
        others = [
            address for manager_id, address in self.record["managers"] if manager_id != node_id
        ]
        # Otherwise all workers would connect to the same manager.
        random.shuffle(others)
        if not self.is_manager:
            return others
        host, port = address_of(self.record["listen"])
        return [join_host_port("127.0.0.1" if host == "0.0.0.0" else host, port), *others]  # noqa: S104

    def _on_session_update(self, role: str, managers: Sequence[Sequence[str]], trust: str) -> None:
        """Store the manager list for failover, and renew the certificate if it is out of date."""
        current = [list(pair) for pair in managers]
        if current != self.record["managers"]:
            self.record["managers"] = current
            self._disk.remember(self.record)
        node_id = self.own.member.node_id
        is_listed_manager = node_id in (manager_id for manager_id, _ in current)
        if self._renewal is not None:
            self._renewal.compare(role, trust, manages=is_listed_manager)

    def _on_event(self, event: Mapping[str, Any]) -> None:
        self._host.engine.events.record(
            event["type"], event["action"], event["id"], event["attributes"], scope="swarm"
        )

    async def _save_credentials(self, credentials: Credentials) -> None:
        await asyncio.to_thread(self._disk.keep, credentials)
        self.own = credentials
