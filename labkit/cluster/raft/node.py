"""One Raft server as a pure state machine: events in, Effects out.

Time arrives through `tick()`, messages through `receive()`, and randomness from an injected
generator. Elections, replication, reads and membership have their own modules and share state.py.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from labkit.cluster.raft import election, membership, reads, replication, send
from labkit.cluster.raft.commit import append
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.errors import BadMessage
from labkit.cluster.raft.state import State
from labkit.cluster.raft.types import (
    NO_NODE,
    Append,
    AppendReply,
    EntryKind,
    HardState,
    InstallSnapshot,
    Message,
    NodeId,
    ReadRequest,
    ReadResponse,
    Role,
    Snapshot,
    SnapshotReply,
    TimeoutNow,
    Vote,
    VoteReply,
)

_VOTE_RESEND_TICKS = 2


class Node(State):
    """A Raft server. Feed it events, and call `take()` after one or several of them."""

    __slots__ = ()

    # -- events ----------------------------------------------------------------------------------

    def tick(self) -> None:
        """Advance the timers by one tick. `elapsed` counts towards the election timeout."""
        self.ticks += 1
        self.elapsed += 1
        if self.role is Role.LEADER:
            replication.leader_tick(self)
        elif self.elapsed >= self.election_timeout:
            self.elapsed = 0
            if membership.can_campaign(self):
                election.campaign(self)
        elif self.role is not Role.FOLLOWER and not self.elapsed % _VOTE_RESEND_TICKS:
            election.resend_vote_requests(self)

    def slept(self, ticks: int) -> None:
        """Account for ticks missed while the process was paused, so that leases expire."""
        self.ticks += ticks

    def receive(self, message: Message) -> None:
        """Handle a message. Raises BadMessage, without changing state, if it is invalid."""
        handler = _HANDLERS.get(type(message))
        if handler is None or message.sender in (NO_NODE, self.id) or message.term < 0:
            raise BadMessage(f"node {self.id} received an invalid message: {message!r}")
        if isinstance(message, Append) and message.entries:
            replication.check_entries(message)
        if message.term != self.term and not election.settle_term(self, message):
            return
        handler(self, message)

    def propose(self, *commands: Any) -> int:
        """Append commands to the log; returns the index of the last. It is not committed yet.

        Raises NotLeader or TransferInProgress; nothing was appended then.
        """
        self.require_leader()
        for command in commands:
            append(self, EntryKind.COMMAND, command)
        send.broadcast(self)
        return self.log.last_index

    def change_members(self, voters: Iterable[NodeId], learners: Iterable[NodeId] = ()) -> int:
        """Begin a change to these voters and learners, through joint consensus (4.3).

        Returns the index of the joint configuration; the final one follows by itself. Raises
        NotLeader, ChangeInProgress, or InvalidParameter for an empty set of voters.
        """
        return membership.change(self, frozenset(voters), frozenset(learners))

    def read(self, context: Any) -> None:
        """Request a linearizable read; the result arrives as a ReadReady effect (6.4).

        A follower forwards the request to the leader. Raises NotLeader if no leader is known.
        """
        reads.request(self, context)

    def campaign(self) -> None:
        """Start an election now, without waiting for the election timeout.

        For a new cluster, which has no leader to wait for; safe at any time (3.4). Nothing happens
        on a leader, or where this server may not stand.
        """
        if self.role is not Role.LEADER and membership.can_campaign(self):
            election.campaign(self)

    def transfer(self, target: NodeId) -> None:
        """Hand leadership to `target` (3.10). Raises NotLeader or InvalidParameter."""
        election.transfer(self, target)

    def compact(self, snapshot: Snapshot, *, keep: int = 0) -> None:
        """Compact the log after the caller has saved a snapshot at an applied index (5.1).

        `keep` entries before it stay in the log for followers that are only a little behind.
        Raises InvalidParameter for an index that is not applied.
        """
        replication.compact(self, snapshot, keep)

    def unreachable(self, peer: NodeId) -> None:
        """Record that messages to `peer` were lost, so that it is probed before pipelining
        resumes.
        """
        progress = self.peers.get(peer)
        if progress is not None:
            send.lost(progress)

    def take(self) -> Effects:
        """Return what the caller must now store, send and apply: the server itself does no I/O."""
        effects = self._effects
        if self.term != self._saved.term or self.vote != self._saved.vote:
            self._saved = effects.hard_state = HardState(self.term, self.vote)
        if self.commit > self._applied:
            effects.committed = self.log.slice(self._applied + 1, self.commit + 1)
            self._applied = self.commit
        if not effects:
            return effects
        self._effects = Effects()
        return effects


_HANDLERS: dict[type, Callable[[Node, Any], None]] = {
    Vote: election.on_vote,
    VoteReply: election.on_vote_reply,
    TimeoutNow: election.on_timeout_now,
    Append: replication.on_append,
    AppendReply: replication.on_append_reply,
    InstallSnapshot: replication.on_install_snapshot,
    SnapshotReply: replication.on_snapshot_reply,
    ReadRequest: reads.on_request,
    ReadResponse: reads.on_response,
}
