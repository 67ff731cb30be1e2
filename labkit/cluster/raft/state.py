"""The state of a Raft server, and the transitions that all parts of the algorithm share."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.errors import NotLeader, TransferInProgress
from labkit.cluster.raft.log import Log
from labkit.cluster.raft.progress import Progress
from labkit.cluster.raft.types import (
    NO_NODE,
    Config,
    Entry,
    EntryKind,
    HardState,
    Message,
    NodeId,
    ReadReady,
    ReadResponse,
    Role,
    Snapshot,
    Vote,
)

UNCONFIRMED = -1
"""The index of a read that failed because leadership was lost; the caller should retry."""


class RandomSource(Protocol):
    """The part of the Rng interface that Raft needs."""

    def randrange(self, stop: int, /) -> int:
        """Return a uniformly random integer from 0 to `stop - 1`."""


@dataclass(frozen=True, slots=True)
class Options:
    """Raft settings. Times are in ticks, whose length the caller chooses.

    `election_ticks`: the election timeout, randomized up to twice this. Too low: elections during a
    slow disk write. Too high: long outages.
    `heartbeat_ticks`: the heartbeat interval, well below the election timeout.
    `pre_vote` (9.6): check that an election can be won before raising the term.
    `check_quorum` (6.2): a leader without replies from a majority steps down.
    `lease_ticks` (6.4.1): the read lease; 0 disables it. Must be below `election_ticks` by the
    worst clock drift.
    `entries_per_message_max`, `message_bytes_max`: limits per message, which always fits one entry.
    `inflight_max`, `inflight_bytes_max`: limits on unacknowledged messages.
    `snapshot_chunk_bytes`: the size of one InstallSnapshot.
    """

    election_ticks: int = 10
    heartbeat_ticks: int = 1
    pre_vote: bool = True
    check_quorum: bool = True
    lease_ticks: int = 0
    entries_per_message_max: int = 64
    message_bytes_max: int = 1_000_000
    inflight_max: int = 16
    inflight_bytes_max: int = 8_000_000
    snapshot_chunk_bytes: int = 65536

    def __post_init__(self) -> None:
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise InvalidParameter(
                f"heartbeat_ticks ({self.heartbeat_ticks}) must be positive and below "
                f"election_ticks ({self.election_ticks})"
            )
        if self.lease_ticks and not (
            self.check_quorum and 0 < self.lease_ticks < self.election_ticks
        ):
            raise InvalidParameter(
                "lease_ticks needs check_quorum and must be below election_ticks"
            )
        bounds = (
            self.entries_per_message_max,
            self.message_bytes_max,
            self.inflight_max,
            self.inflight_bytes_max,
            self.snapshot_chunk_bytes,
        )
        if min(bounds) < 1:
            raise InvalidParameter("message bounds must be at least 1")


class Incoming:
    """A snapshot that is arriving in chunks."""

    __slots__ = ("data", "index", "term")

    def __init__(self, index: int, term: int) -> None:
        self.index = index
        self.term = term
        self.data = bytearray()


class PendingRead(NamedTuple):
    """A read that waits for a majority to answer heartbeat `round`.

    `index` and `round` are -1 while the leader does not know yet what is committed.
    """

    origin: NodeId
    context: Any
    index: int
    round: int


class State:
    """A server's state. Node adds the events that change it."""

    __slots__ = (
        "_applied",
        "_dice",
        "_effects",
        "_saved",
        "commit",
        "config",
        "config_history",
        "elapsed",
        "election_timeout",
        "granted",
        "heartbeat_elapsed",
        "id",
        "incoming",
        "leader",
        "log",
        "options",
        "peers",
        "quiet_until",
        "reads_waiting",
        "refused",
        "request",
        "role",
        "round",
        "round_ticks",
        "snapshot",
        "term",
        "ticks",
        "transferee",
        "transfers",
        "vote",
    )

    def __init__(
        self,
        node_id: NodeId,
        config: Config,
        dice: RandomSource,
        options: Options | None = None,
        *,
        hard_state: HardState | None = None,
        snapshot: Snapshot | None = None,
        entries: Iterable[Entry] = (),
    ) -> None:
        """Create a server, either new with the initial `config` or recovered from disk.

        `entries` are those on disk after the snapshot. Raises InvalidParameter when the disk's
        content contradicts itself.
        """
        if node_id == NO_NODE:
            raise InvalidParameter("node ids start at 1")
        self.id = node_id
        self.options = options or Options()
        self._dice = dice
        state = hard_state or HardState(0, NO_NODE)
        self.term, self.vote = state
        self.snapshot = snapshot
        base = snapshot.index if snapshot else 0
        self.log = Log(
            [entry for entry in entries if entry.index > base],
            snapshot_index=base,
            snapshot_term=snapshot.term if snapshot else 0,
        )
        if self.log.last_term > self.term:
            raise InvalidParameter(
                f"the disk holds an entry of term {self.log.last_term} but says term {self.term}"
            )
        self.config = snapshot.config if snapshot else config
        self.config_history: list[tuple[int, Config]] = [(base, self.config)]
        """The log's configurations with their indexes, oldest first. The latest applies even if
        uncommitted (4.1), so a truncation needs the previous one.
        """
        replay_configs(self)
        self.commit = base
        self._applied = base
        self.role = Role.FOLLOWER
        self.leader: NodeId = NO_NODE
        self.peers: dict[NodeId, Progress] = {}
        self.granted: set[NodeId] = set()
        self.refused: set[NodeId] = set()
        self.request = Vote(0, node_id, 0, 0, False, False)
        """The vote request of the current campaign."""
        self.transferee: NodeId = NO_NODE
        self.transfers = 0
        """The number of transfers this leader began (3.10); the first one disables leases."""
        self.ticks = 0
        self.elapsed = 0
        # A leader may hold a lease that this server granted before it crashed (6.4.1). Leases are
        # not persisted, so the server must not vote until such a lease would have expired.
        forgotten = self.options.lease_ticks and self.term > 0
        self.quiet_until = self.options.election_ticks if forgotten else 0
        """The tick before which no vote is granted, because a leader may be active (4.2.3)."""
        self.heartbeat_elapsed = 0
        self.election_timeout = 0
        self.round = 0
        self.round_ticks: dict[int, int] = {}
        self.reads_waiting: list[PendingRead] = []
        self.incoming: Incoming | None = None
        self._effects = Effects()
        self._saved = HardState(self.term, self.vote)
        self.draw_timeout()

    @property
    def applied(self) -> int:
        """The last index handed out for application."""
        return self._applied

    @property
    def effects(self) -> Effects:
        return self._effects

    def send(self, to: NodeId, message: Message) -> None:
        """Queue one message; it leaves after the disk write of the same batch."""
        self._effects.messages.append((to, message))

    def adopt_entries(self, entries: tuple[Entry, ...]) -> None:
        """Append a leader's entries; whatever conflicts from the first index on is replaced."""
        first = entries[0].index
        if first <= self.log.last_index:
            self.log.truncate_from(first)
            truncate_configs(self, first)
            unsynced = self._effects.entries
            while unsynced and unsynced[-1].index >= first:
                unsynced.pop()
        for entry in entries:
            self.log.append(entry)
            if entry.kind is EntryKind.CONFIG:
                adopt_config(self, entry.index, entry.data)
        self._effects.entries.extend(entries)

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the state machine and the log by a snapshot from the leader (figure 5.3)."""
        self.snapshot = snapshot
        if self.log.term_at(snapshot.index) == snapshot.term:
            # The log matches and extends past the snapshot: keep the later entries (step 6).
            self.log.compact_to(snapshot.index)
            compact_configs(self, snapshot.index)
            unsynced = self._effects.entries
            self._effects.entries = [entry for entry in unsynced if entry.index > snapshot.index]
        else:
            self.log.restore(snapshot.index, snapshot.term)
            self.config = snapshot.config
            self.config_history = [(snapshot.index, snapshot.config)]
            self._effects.entries.clear()
        self.commit = self._applied = snapshot.index
        self._effects.snapshot = snapshot

    def draw_timeout(self) -> None:
        """Draw a new election timeout between one and two `election_ticks` (3.4)."""
        self.election_timeout = self.options.election_ticks + self._dice.randrange(
            self.options.election_ticks
        )

    def require_leader(self) -> None:
        if self.role is not Role.LEADER:
            raise NotLeader(self.leader)
        if self.transferee != NO_NODE:
            raise TransferInProgress(
                f"leadership is being handed to node {self.transferee}", hint="try again shortly"
            )


# -- following -----------------------------------------------------------------------------------


def become_follower(node: State, term: int, leader: NodeId) -> None:
    """Become a follower: after a higher term, a message from the leader, or a lost election."""
    if term != node.term:
        node.term, node.vote = term, NO_NODE
    if node.role is not Role.FOLLOWER or leader != NO_NODE:
        # A candidate's higher term alone does not reset the election timer (3.4).
        node.elapsed = 0
        node.draw_timeout()
    if node.role is Role.LEADER:
        node.peers.clear()
        node.transferee = NO_NODE
        abandon_reads(node)
    node.role = Role.FOLLOWER
    node.leader = leader


def abandon_reads(node: State) -> None:
    """Fail all pending reads after losing leadership."""
    for waiting in node.reads_waiting:
        answer_read(node, waiting.origin, waiting.context, UNCONFIRMED)
    node.reads_waiting = []


def answer_read(node: State, origin: NodeId, context: Any, index: int) -> None:
    if origin == node.id:
        node.effects.reads.append(ReadReady(context, index))
    else:
        node.send(origin, ReadResponse(node.term, node.id, context, index))


# -- configurations in the log -------------------------------------------------------------------


def replay_configs(node: State) -> None:
    """Rebuild the configuration history from the recovered log."""
    log = node.log
    for entry in log.slice(log.first_index, log.last_index + 1):
        if entry.kind is EntryKind.CONFIG:
            node.config = entry.data
            node.config_history.append((entry.index, entry.data))


def adopt_config(node: State, index: int, config: Config) -> None:
    """Apply a configuration that was just appended to the log."""
    node.config = config
    node.config_history.append((index, config))
    if node.role is Role.LEADER:
        for peer in sorted(config.members):
            if peer != node.id and peer not in node.peers:
                node.peers[peer] = Progress(node.log.last_index)
        for peer in [peer for peer in node.peers if peer not in config.members]:
            del node.peers[peer]


def truncate_configs(node: State, index: int) -> None:
    """Drop the configurations at or after `index`, whose entries were overwritten."""
    history = node.config_history
    while history[-1][0] >= index:
        history.pop()
    node.config = history[-1][1]


def compact_configs(node: State, index: int) -> None:
    """Drop the configurations that precede the one in effect at `index`."""
    history = node.config_history
    while len(history) > 1 and history[1][0] <= index:
        history.pop(0)
