"""The route of a task's log to any manager (SwarmKit's log broker).

A node sends logs to the manager that has its session. A follower without that session asks the
leader, and the leader asks the other followers, on their port 2377.
"""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING

import aiohttp

from labkit.base.errors import Unavailable
from labkit.daemon.http.tls import tls_context
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.ca.connection import manager_session
from labkit.daemon.swarm.dispatcher import Dispatcher, TaskStream

if TYPE_CHECKING:
    from labkit.cluster.control import View
    from labkit.cluster.control.executor import Logs
    from labkit.daemon.controlplane.members.member import Member
    from labkit.daemon.swarm.manager.listeners import ManagerListener


class _RelayedStream(TaskStream):
    """A log that comes from another manager."""

    def __init__(
        self, session: aiohttp.ClientSession, websocket: aiohttp.ClientWebSocketResponse
    ) -> None:
        super().__init__(websocket)
        self._session = session

    async def close(self) -> None:
        await self._session.close()


class LogBroker:
    """The log broker of one manager. A hollow lab has no `listener`, and no other manager."""

    def __init__(
        self, member: Member, view: View, dispatcher: Dispatcher, listener: ManagerListener | None
    ) -> None:
        self._member = member
        self._view = view
        self._dispatcher = dispatcher
        self._listener = listener

    async def open(self, node_id: str, task_id: str, request: Logs, sender: str = "") -> TaskStream:
        """Open a task's log, for a client or for the manager `sender`. Raises Unavailable."""
        if self._dispatcher.has_session(node_id):
            return await self._dispatcher.open(node_id, task_id, request)
        query = {"node": node_id, "task": task_id, "logs": protocol.text(request._asdict())}
        for address in self._next_hops(node_id, sender):
            with contextlib.suppress(OSError, aiohttp.ClientError):
                return await self._open_at(address, query)
        raise Unavailable(f"node {node_id} is not available")

    def _next_hops(self, node_id: str, sender: str) -> list[str]:
        """Return the addresses of the managers to ask, the node's own first."""
        member = self._member
        addresses = []
        nodes = (stored.value for stored in self._view.every("nodes"))
        for node in sorted(nodes, key=lambda node: node.id != node_id):
            if node.member in (0, member.number) or node.id == sender:
                continue
            if member.leads:
                is_next = member.reachability_of(node.member) == "reachable"
            else:
                is_next = not sender and node.member == member.node.leader
            if is_next:
                addresses.append(node.manager_address)
        return addresses

    async def _open_at(self, address: str, query: dict[str, str]) -> TaskStream:
        assert self._listener is not None
        credentials = self._listener.port.own
        context = tls_context(credentials.issued, credentials.root)
        session = manager_session(address, self._listener.host.socket, context)
        try:
            websocket = await session.ws_connect(
                protocol.LOGS_PATH, params=query, max_msg_size=protocol.MESSAGE_BYTES_MAX
            )
        except BaseException:
            await session.close()
            raise
        return _RelayedStream(session, websocket)
