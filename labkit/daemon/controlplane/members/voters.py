"""Changes to the set of a store's voters, which its leader commits."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from functools import partial

from labkit.base.errors import Unavailable
from labkit.cluster.raft.errors import ChangeInProgress
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import Role
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.controlplane.members.store import NO_LEADER

_PAUSE_S = 0.02
_TRANSFER_S = 3.0
_CHANGE_S = 30.0


class Voters:
    """The voter configuration of `members`, a live mapping. `tick_s` returns the tick length."""

    def __init__(self, members: Mapping[int, Member], tick_s: Callable[[], float]) -> None:
        self._members = members
        self._tick_s = tick_s

    def leader(self) -> Member | None:
        """Return the running leader with the highest term, if any."""
        # A partitioned leader may not know yet that it was replaced.
        leading = [
            m
            for m in self._members.values()
            if m.up and not m.paused and m.node.role is Role.LEADER
        ]
        return max(leading, key=lambda m: m.node.term) if leading else None

    def need_leader(self) -> Member:
        """Return the leader. Raises Unavailable if there is none."""
        leader = self.leader()
        if leader is None:
            raise Unavailable(NO_LEADER, hint="%lab raft shows who is up")
        return leader

    async def transfer_leadership(self, member: Member) -> None:
        """Transfer leadership away from a member that is leaving.

        With Docker's timings, an election would block writes for ten seconds or more.
        """
        if self.leader() is not member:
            return
        voters = sorted(member.node.config.voters)
        candidates = [number for number in voters if member.reachability_of(number) == "reachable"]
        if not candidates:
            return
        successor = max(candidates, key=lambda number: member.node.peers[number].match)
        with contextlib.suppress(TimeoutError, Unavailable):
            member.act(partial(Node.transfer, target=successor))
            async with asyncio.timeout(_TRANSFER_S):
                while self.leader() is member:  # noqa: ASYNC110
                    await asyncio.sleep(_PAUSE_S)

    async def change(
        self,
        wanted: Callable[[frozenset[int], frozenset[int]], tuple[frozenset[int], frozenset[int]]],
    ) -> None:
        """Change the voters and learners, and wait until the change is committed."""

        def try_change() -> bool:
            leader = self.leader()
            if leader is None:
                return False
            config = leader.node.config
            voters, learners = wanted(config.voters, config.learners)
            if not config.is_joint and (voters, learners) == (config.voters, config.learners):
                # A configuration applies as soon as it is in the log, before it is committed.
                return leader.node.config_history[-1][0] <= leader.node.commit
            with contextlib.suppress(ChangeInProgress, Unavailable):
                leader.act(partial(Node.change_members, voters=voters, learners=learners))
            return False

        await self._until(try_change, NO_LEADER)

    async def catch_up(self, member: Member) -> None:
        """Wait until a new member has acknowledged almost all committed entries."""

        def has_caught_up() -> bool:
            leader = self.leader()
            if leader is None or member.number not in leader.node.peers:
                return False
            return leader.node.peers[member.number].match >= max(1, leader.node.commit - 100)

        await self._until(has_caught_up, f"{member.name} does not catch up")

    async def _until(self, condition: Callable[[], bool], failure: str) -> None:
        timeout_s = _CHANGE_S + 20 * self._tick_s()
        try:
            async with asyncio.timeout(timeout_s):
                while not condition():  # noqa: ASYNC110
                    await asyncio.sleep(_PAUSE_S)
        except TimeoutError:
            raise Unavailable(failure, hint="%lab raft shows who is up") from None
