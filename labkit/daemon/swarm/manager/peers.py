"""A manager's read barrier and its view of the other managers, through its store member."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, Unavailable
from labkit.cluster.raft.types import NO_NODE
from labkit.cluster.swarm.objects import Node
from labkit.daemon.swarm.cache import Swarm

if TYPE_CHECKING:
    from labkit.daemon.controlplane.members.group import Members


NO_LEADER = (
    "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few "
    "managers are online. Make sure more than half of the managers are online."
)
_BARRIER_TIMEOUT_S = 3.0
"""An election that is under way may end within this time."""
_FAIL_FAST_TIMEOUT_S = 0.1


class StorePeers:
    """The implementation of the API's Peers interface on a replicated store."""

    def __init__(self, members: Members, node: str, swarm: Swarm) -> None:
        self._member = members.named(node)
        self._store = members.store(node)
        self._swarm = swarm
        self._waited_until = 0.0
        """The time at which a request last failed for lack of a leader."""

    def _timeout_s(self) -> float:
        """Return the barrier timeout, which is short right after a failure without a leader."""
        failed_recently = time.monotonic() - self._waited_until < _BARRIER_TIMEOUT_S
        return (
            _FAIL_FAST_TIMEOUT_S
            if failed_recently and self._member.node.leader == NO_NODE
            else _BARRIER_TIMEOUT_S
        )

    async def agree(self) -> None:
        """Wait until all committed writes are visible here. Raises Unavailable without a leader."""
        try:
            async with asyncio.timeout(self._timeout_s()):
                await self._store.confirm()
                await self._swarm.loaded.wait()
                await self._swarm.reached(self._member.keyspace.revision)
        except (TimeoutError, LabkitError):
            self._waited_until = time.monotonic()
            raise Unavailable(NO_LEADER) from None

    def reachability(self, node: Node) -> str:
        """Return a manager's status as seen from here: leader, reachable or unreachable."""
        return self._member.reachability_of(node.member)
