"""One member of the store: a Raft node, its state machine and its pending requests.

The caller feeds it ticks, messages and requests. It then calls `take`, persists the batch, sends
its messages, and calls `finish`, which applies committed entries and returns the replies.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, NamedTuple

from labkit.base.errors import LabkitError
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.state import UNCONFIRMED
from labkit.cluster.raft.types import Entry, EntryKind, Message, Snapshot, SnapshotData
from labkit.cluster.store.errors import OutcomeUnknown, ProposalDropped
from labkit.cluster.store.interface import Change
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.store.sessions import Answer
from labkit.cluster.store.state_machine import Capture, Machine

_ENTRY_BYTES = 200
"""The estimated size of an entry, excluding its data."""


class Reply(NamedTuple):
    """The reply to a request. A read gets an empty reply once it may be served."""

    request: Hashable
    answer: Answer


class PendingSnapshot(NamedTuple):
    """A snapshot that is not written yet: its log position and the captured state."""

    at: int
    term: int
    state: Capture


class Replica:
    """A store member around a recovered Raft Node, whose snapshot is restored at once."""

    def __init__(self, node: Node, keyspace: Keyspace | None = None) -> None:
        self.node = node
        self.machine = Machine(keyspace)
        if node.snapshot is not None:
            self.machine.restore(node.snapshot.data)
        self.applied = node.applied
        self.changes: list[Change] = []
        """The changes since the caller last cleared this list."""
        self.jumped = False
        """True if a leader's snapshot replaced the state, so that intermediate changes are
        missing.
        """
        self.log_bytes = 0
        """The bytes applied since the last snapshot."""
        self._waiting: dict[int, tuple[int, Hashable]] = {}
        """Log index → (term, request)."""
        self._reading: dict[Any, Hashable] = {}
        self._confirmed: list[tuple[int, Hashable]] = []
        self._overdue: list[Reply] = []
        self._reads = 0

    # -- events --------------------------------------------------

    def tick(self) -> None:
        """Advance the Raft timers by one tick."""
        self.node.tick()

    def receive(self, message: Message) -> None:
        """Handle a message from another member. Raises the errors of Node.receive."""
        self.node.receive(message)

    def submit(self, request: Hashable, record: bytes) -> None:
        """Propose a group for replication; a later `finish` returns the Reply.

        Raises NotLeader or TransferInProgress, both definite.
        """
        index = self.node.propose(record)
        if index in self._waiting:  # from an earlier term as leader; that entry is now overwritten
            self._overdue.append(self._unknown(index))
        self._waiting[index] = (self.node.term, request)

    def confirm(self, request: Hashable) -> None:
        """Request a linearizable read barrier, on the leader or a follower.

        Raises NotLeader when no leader is known.
        """
        self._reads += 1
        # A counter alone would repeat after a restart, so a stale response could match a new
        # request.
        context = f"{self.node.id}.{self.node.term}.{self.applied}.{self._reads}"
        self._reading[context] = request
        try:
            self.node.read(context)
        except LabkitError:
            del self._reading[context]
            raise

    def give_up(self, request: Hashable) -> None:
        """Stop tracking a request whose caller no longer waits."""
        self._waiting = {i: w for i, w in self._waiting.items() if w[1] != request}
        self._reading = {c: r for c, r in self._reading.items() if r != request}

    # -- effects --------------------------------------------------

    def take(self) -> Effects:
        """Return the next batch of Raft effects."""
        return self.node.take()

    def finish(self, effects: Effects, state: Machine | None = None) -> list[Reply]:
        """Apply a batch that is persisted and sent, and return the replies.

        `state` is the batch's snapshot, if the caller has already loaded it.
        """
        replies, self._overdue = self._overdue, []
        if effects.snapshot is not None:
            self._restore(effects.snapshot, state, replies)
        for entry in effects.committed:
            self._apply(entry, replies)
        for ready in effects.reads:
            request = self._reading.pop(ready.context, None)
            if request is None:
                continue
            if ready.index == UNCONFIRMED:
                error = OutcomeUnknown("the leader changed while reading", hint="read again")
                replies.append(Reply(request, error))
            else:
                self._confirmed.append((ready.index, request))
        if self._confirmed:
            due = [request for index, request in self._confirmed if index <= self.applied]
            self._confirmed = [read for read in self._confirmed if read[0] > self.applied]
            replies += [Reply(request, ()) for request in due]
        return replies

    def _restore(self, snapshot: Snapshot, state: Machine | None, replies: list[Reply]) -> None:
        if state is not None:
            self.machine = state
        else:
            self.machine.restore(snapshot.data)
        self.applied = snapshot.index
        self.log_bytes = 0
        self.changes.clear()
        self.jumped = True
        lost = [index for index in self._waiting if index <= self.applied]
        replies += [self._unknown(index) for index in lost]

    def _apply(self, entry: Entry, replies: list[Reply]) -> None:
        self.applied = entry.index
        self.log_bytes += _size(entry)
        answer: Answer = ()
        if entry.kind is EntryKind.COMMAND:
            answer, changes = self.machine.apply(entry.data)
            self.changes += changes
        waiting = self._waiting.pop(entry.index, None)
        if waiting is not None:
            term, request = waiting
            if term != entry.term:
                answer = ProposalDropped("another leader took over", hint="try again")
            replies.append(Reply(request, answer))

    def _unknown(self, index: int) -> Reply:
        error = OutcomeUnknown("a new leader replaced the log", hint="read, then decide")
        return Reply(self._waiting.pop(index)[1], error)

    # -- snapshots --------------------------------------------------

    def pending_snapshot(self) -> PendingSnapshot | None:
        """Capture the state for a snapshot, or return None if nothing was applied since the last
        one.
        """
        term = self.node.log.term_at(self.applied)
        last = self.node.snapshot.index if self.node.snapshot is not None else 0
        if term is None or self.applied <= last:
            return None
        return PendingSnapshot(self.applied, term, self.machine.capture())

    def compact(
        self, standing: PendingSnapshot, data: SnapshotData, keep_bytes: int
    ) -> Snapshot | None:
        """Compact the log after a snapshot was written; return None if a newer one arrived
        meanwhile.

        `keep_bytes` of earlier entries are retained for followers that are slightly behind.
        """
        node = self.node
        if node.snapshot is not None and node.snapshot.index >= standing.at:
            return None
        config = next(c for i, c in reversed(node.config_history) if i <= standing.at)
        snapshot = Snapshot(standing.at, standing.term, config, data)
        keep_count, size = 0, 0
        for index in range(standing.at, node.log.snapshot_index, -1):
            size += _size(node.log.entry(index))
            if size > keep_bytes:
                break
            keep_count += 1
        node.compact(snapshot, keep=keep_count)
        self.log_bytes = sum(
            _size(entry) for entry in node.log.slice(standing.at + 1, self.applied + 1)
        )
        return snapshot


def _size(entry: Entry) -> int:
    return _ENTRY_BYTES + (len(entry.data) if isinstance(entry.data, bytes) else 0)
