"""The safety checker of the Raft simulation, which inspects the servers after every event.

The promises are those of dissertation figure 3.2. Each is checked incrementally, so that judging an
event costs about as much as the event changed:

- election safety: at most one leader a term
- leader append-only: a leader never overwrites or deletes its own entries
- log matching: the same index and term mean the same entry and the same history
- leader completeness: a new leader holds everything that was committed before
- state machine safety: no two servers apply different entries at one index
- one change at a time: no log holds two uncommitted configurations of different changes
- reads: a confirmed read index covers everything acknowledged before the read began
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Protocol

from labkit.base.environment.sim.disk import SimDisk
from labkit.cluster.raft import journal
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import Entry, EntryKind, NodeId, Role, Snapshot


class CheckedServer(Protocol):
    """The parts of a server that the safety checker inspects."""

    id: NodeId
    node: Node
    disk: SimDisk
    applied: int


@dataclass(frozen=True, slots=True)
class SafetyViolation:
    """A violated safety property, with its time and details."""

    promise: str
    time_ns: int
    facts: str

    def __str__(self) -> str:
        return f"{self.promise} broken at {self.time_ns / 1e9:.6f} s: {self.facts}"


class Violation(AssertionError):
    """The error raised at the event that violates a safety property."""

    def __init__(self, verdict: SafetyViolation) -> None:
        super().__init__(str(verdict))
        self.verdict = verdict


class _ObservedState:
    """The state of a server at its last check."""

    __slots__ = ("base", "leads", "role", "term", "terms")

    def __init__(self) -> None:
        self.term = 0
        self.role = Role.FOLLOWER
        self.leads = 0
        self.base = 0
        self.terms: list[int] = []
        """Terms of the log's entries from index base + 1 on."""


class Judge:
    """The checker of Raft's safety properties. `now` supplies the time of a violation."""

    __slots__ = (
        "_committed",
        "_entries",
        "_last_committed",
        "_leaders",
        "_seen",
        "_server_now",
        "acknowledged",
    )

    def __init__(self, now: Any) -> None:
        self._server_now = now
        self._leaders: dict[int, NodeId] = {}
        self._entries: dict[tuple[int, int], tuple[int, Entry]] = {}
        """(index, term) → (term of the entry before, the entry)."""
        self._committed: dict[int, Entry] = {}
        """The first entry that any server applied at each index."""
        self._last_committed = 0
        self._seen: dict[NodeId, _ObservedState] = {}
        self.acknowledged = 0
        """The highest index that was acknowledged to a client."""

    def _fail(self, promise: str, facts: str) -> None:
        raise Violation(SafetyViolation(promise, self._server_now(), facts))

    def booted(self, server: CheckedServer) -> None:
        """Check a server that has booted; its log may be shorter than before, but not different."""
        self._seen[server.id] = _ObservedState()
        self.observe(server)

    def crashed(self, server: CheckedServer) -> None:
        """Discard the entries that a crashed leader appended but never stored.

        Only a sole voter can lead before its term is on disk. No other server has seen that term,
        so it may be led again.
        """
        node = server.node
        if node.role is not Role.LEADER:
            return
        recovered = journal.recover(server.disk)
        if recovered.hard_state is None or recovered.hard_state.term < node.term:
            self._leaders.pop(node.term, None)
        stored = {(entry.index, entry.term) for entry in recovered.entries}
        index = node.log.last_index
        while node.log.term_at(index) == node.term and index > node.log.snapshot_index:
            if (index, node.term) in stored:
                break
            self._entries.pop((index, node.term), None)
            index -= 1

    def observe(self, server: CheckedServer) -> None:
        """Compare a server with what it was at its last event."""
        node = server.node
        seen = self._seen.get(server.id)
        if seen is None:
            seen = self._seen[server.id] = _ObservedState()
        if node.role is Role.LEADER and (seen.role is not Role.LEADER or seen.term != node.term):
            self._elected(server)
        log = node.log
        if log.snapshot_index != seen.base:
            self._rebase(seen, server)
        length = log.last_index - seen.base
        terms = seen.terms
        if length != len(terms) or (length and log.last_term != terms[-1]):
            self._log_changed(server, seen)
        seen.role, seen.term = node.role, node.term

    def _elected(self, server: CheckedServer) -> None:
        node = server.node
        other = self._leaders.setdefault(node.term, node.id)
        if other != node.id:
            self._fail("election safety", f"nodes {other} and {node.id} lead term {node.term}")
        if self._committed:
            last = self._last_committed
            local_term = node.log.term_at(last)
            if local_term != self._committed[last].term and last > node.log.snapshot_index:
                self._fail(
                    "leader completeness",
                    f"node {node.id} leads term {node.term} without committed entry {last} "
                    f"of term {self._committed[last].term}",
                )

    def _rebase(self, seen: _ObservedState, server: CheckedServer) -> None:
        log = server.node.log
        if log.snapshot_index > seen.base:
            del seen.terms[: log.snapshot_index - seen.base]
            seen.base = log.snapshot_index
        else:
            seen.base, seen.terms = log.snapshot_index, []

    def _log_changed(self, server: CheckedServer, seen: _ObservedState) -> None:
        """Compare the log with its previous state, from the end back to the last
        unchanged entry.
        """
        node, log, terms = server.node, server.node.log, seen.terms
        fresh: list[Entry] = []
        index = log.last_index
        while index > seen.base:
            entry = log.entry(index)
            position = index - seen.base - 1
            if position < len(terms) and terms[position] == entry.term:
                break
            fresh.append(entry)
            index -= 1
        unchanged = index - seen.base
        if unchanged < len(terms) and seen.role is Role.LEADER and seen.term == node.term:
            self._fail("leader append-only", f"leader {node.id} overwrote its entry {index + 1}")
        del terms[unchanged:]
        before = log.term_at(index)
        assert before is not None
        for entry in reversed(fresh):
            terms.append(entry.term)
            recorded = self._entries.setdefault((entry.index, entry.term), (before, entry))
            if recorded != (before, entry):
                self._fail(
                    "log matching",
                    f"entry {entry.index} of term {entry.term} is {entry.data!r} after term "
                    f"{before} on node {node.id}, elsewhere {recorded[1].data!r} after "
                    f"{recorded[0]}",
                )
            before = entry.term
        self._one_change(server)

    def _one_change(self, server: CheckedServer) -> None:
        node = server.node
        # A restarted server does not know the commit index yet, but the checker does.
        commit_index = max(node.commit, self._last_committed)
        changes = [config for index, config in node.config_history if index > commit_index]
        if sum(config.is_joint for config in changes) > 1:
            self._fail("one change at a time", f"node {node.id} holds {changes!r}")

    def applied(self, server: CheckedServer, entry: Entry) -> None:
        """Check an entry that a server is about to apply."""
        if entry.index != server.applied + 1:
            self._fail(
                "state machine safety",
                f"node {server.id} applies {entry.index} after {server.applied}",
            )
        first = self._committed.setdefault(entry.index, entry)
        self._last_committed = max(self._last_committed, entry.index)
        if first != entry:
            self._fail(
                "state machine safety",
                f"node {server.id} applies {entry!r}, another applied {first!r}",
            )

    def restored(self, server: CheckedServer, snapshot: Snapshot) -> None:
        """Check that a restored snapshot is of a committed index."""
        entry = self._committed.get(snapshot.index)
        if entry is None or entry.term != snapshot.term:
            self._fail(
                "state machine safety",
                f"node {server.id} restored a snapshot of index {snapshot.index}, term "
                f"{snapshot.term}, that was never committed",
            )

    def read_confirmed(self, began_at: int, index: int) -> None:
        """Check that a read's `index` covers `began_at`, the index acknowledged when it began."""
        if index < began_at:
            self._fail(
                "reads", f"a read was confirmed at {index}, after {began_at} was acknowledged"
            )

    def commands(self) -> list[Entry]:
        """Return all committed commands, in order."""
        return [
            entry for _, entry in sorted(self._committed.items()) if entry.kind is EntryKind.COMMAND
        ]
