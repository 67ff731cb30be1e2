"""The requests that a manager forwards to the leader, and the leader's answers.

Only the leader judges nodes and managers, by what has reached it. SwarmKit's followers forward an
agent's whole session. Ours serve it from their own cache, and forward its heartbeats.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Unavailable
from labkit.cluster.raft.types import NO_NODE
from labkit.daemon.swarm.manager.peers import NO_LEADER

if TYPE_CHECKING:
    from labkit.daemon.controlplane.members.member import Member


_POLL_S = 0.05
_STATUS_TIMEOUT_S = 3.0


class LeaderLink:
    """One manager's link to the leader. `on_heartbeat` receives node IDs while it leads itself."""

    def __init__(self, member: Member, on_heartbeat: Callable[[str], None]) -> None:
        self._member = member
        self._on_heartbeat = on_heartbeat
        member.calls.handlers["heartbeat"] = self._serve_heartbeat
        member.calls.handlers["managers"] = self._serve_managers

    async def send_heartbeat(self, node_id: str, timeout_s: float) -> None:
        """Pass a node's heartbeat to the leader. Raises Unavailable."""
        await self._call(timeout_s, "heartbeat", node_id)

    async def managers(self) -> dict[int, str]:
        """Return leader, reachable or unreachable for each member ID. Raises Unavailable."""
        return dict(await self._call(_STATUS_TIMEOUT_S, "managers"))

    async def _call(self, timeout_s: float, method: str, *args: Any) -> Any:
        try:
            async with asyncio.timeout(timeout_s):
                while True:
                    with contextlib.suppress(Unavailable):
                        return await self._call_current_leader(method, *args)
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            raise Unavailable(NO_LEADER) from None

    async def _call_current_leader(self, method: str, *args: Any) -> Any:
        """Call the leader once. Raises Unavailable as soon as this manager follows another."""
        member = self._member
        leader = member.node.leader
        if leader == NO_NODE or member.paused:
            raise Unavailable(NO_LEADER)
        call = asyncio.create_task(member.calls.call(leader, method, *args))
        try:
            while member.node.leader == leader:
                await asyncio.wait([call], timeout=_POLL_S)
                if call.done():
                    return call.result()
        finally:
            call.cancel()
        raise Unavailable(NO_LEADER)

    def _require_leadership(self) -> None:
        if not self._member.leads:
            raise Unavailable(NO_LEADER)

    def _serve_heartbeat(self, node_id: str) -> None:
        self._require_leadership()
        self._on_heartbeat(node_id)

    def _serve_managers(self) -> list[tuple[int, str]]:
        self._require_leadership()
        member = self._member
        numbers = {member.number, *member.node.peers}
        return [(number, member.reachability_of(number)) for number in numbers]
