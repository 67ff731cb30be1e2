"""One simulated server: a Raft node with its disk and state machine."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable
from typing import Any, Protocol

from labkit.base.environment.interfaces import Rng
from labkit.base.environment.sim.disk import SimDisk
from labkit.base.environment.sim.loop import Loop
from labkit.base.environment.sim.network import Network
from labkit.cluster.raft import journal
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.errors import BadMessage
from labkit.cluster.raft.journal import Recovered
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import (
    Entry,
    EntryKind,
    HardState,
    Message,
    NodeId,
    ReadReady,
    Snapshot,
)
from labkit.cluster.raft_simulation.safety import Judge


class ServerSettings(Protocol):
    """The settings for log compaction and the frequency of safety checks."""

    @property
    def compact_after(self) -> int: ...
    @property
    def compact_keep(self) -> int: ...
    @property
    def judge_every(self) -> int: ...


class ServerEnvironment(Protocol):
    """The environment of a simulated server: clock, randomness, network, checker and clients."""

    rng: Rng
    loop: Loop
    judge: Judge
    events: int
    bad_messages: int

    @property
    def network(self) -> Network: ...
    @property
    def settings(self) -> ServerSettings: ...
    def make_node(self, server_id: NodeId, recovered: Recovered, /) -> Node: ...
    def tick_ns(self, server_id: NodeId, /) -> int: ...
    def sync_ns(self) -> int: ...
    def entry_applied(self, server: Server, entry: Entry, /) -> None: ...
    def reads_ready(self, server: Server, ready: Iterable[ReadReady], /) -> None: ...


class Server:
    """A simulated host that drives one Raft Node: write, sync, send, then apply.

    Events that arrive during a sync form the next batch (group commit). A crash in that window
    loses the unsynced writes.
    """

    __slots__ = (
        "_flushing",
        "_generation",
        "applied",
        "cluster",
        "disk",
        "id",
        "missed_ticks",
        "node",
        "paused",
        "state",
        "up",
    )

    sends_early = False
    """True if a leader sends entries while it writes them (see journal.independent)."""

    def __init__(self, cluster: ServerEnvironment, server_id: NodeId) -> None:
        self.cluster = cluster
        self.id = server_id
        self.disk = SimDisk()
        self.up = False
        self.paused = False
        self.missed_ticks = 0
        self._generation = 0
        self._flushing = False
        self.node: Node = cluster.make_node(server_id, journal.recover(self.disk))
        self.state: dict[str, Any] = {}
        """The state machine: a map from keys to values."""
        self.applied = 0

    # -- life --------------------------------------------------

    def boot(self) -> None:
        """Start from the state on disk."""
        recovered = journal.recover(self.disk)
        self.node = self.cluster.make_node(self.id, recovered)
        self._generation += 1
        self._flushing = False
        self.up, self.paused, self.missed_ticks = True, False, 0
        self.state, self.applied = {}, 0
        if recovered.snapshot is not None:
            self._restore(recovered.snapshot)
        self.cluster.judge.booted(self)
        self.cluster.loop.after(self.cluster.tick_ns(self.id), self._tick, self._generation)

    def crash(self) -> None:
        """Stop at once; the disk loses some of what was not synced."""
        if self.up:
            self.up = False
            self._generation += 1
            self.disk.crash(self.cluster.rng)
            self.cluster.judge.crashed(self)

    # -- events --------------------------------------------------

    def _tick(self, generation: int) -> None:
        if generation != self._generation:
            return
        self.cluster.loop.after(self.cluster.tick_ns(self.id), self._tick, generation)
        if self.paused:
            self.missed_ticks += 1
        else:
            self.cluster.events += 1
            self.advance()
            self.pump()

    def advance(self) -> None:
        """Advance this server's timers by one tick."""
        self.node.tick()

    def pause(self) -> None:
        """Stop processing ticks and messages."""
        self.paused = True

    def resume(self) -> None:
        """Resume after a pause and report the missed ticks, as a real host would from its clock."""
        if self.paused:
            self.paused = False
            self.node.slept(self.missed_ticks + 1)
            self.missed_ticks = 0

    def receive(self, message: Message) -> None:
        """Deliver a message, unless the server is stopped or paused."""
        if not self.up or self.paused:
            return
        self.cluster.events += 1
        try:
            self.node.receive(message)
        except BadMessage:
            self.cluster.bad_messages += 1
        self.pump()

    def act(self, action: Callable[[Node], Any]) -> Any:
        """Run a client's or operator's action on the node; its errors propagate."""
        try:
            return action(self.node)
        finally:
            self.cluster.events += 1
            self.pump()

    def pump(self) -> None:
        """Process the node's effects, unless a disk sync is in progress."""
        cluster = self.cluster
        if not cluster.events % cluster.settings.judge_every:
            cluster.judge.observe(self)
        if self._flushing:
            return
        effects = self.node.take()
        if not effects:
            return
        if effects.must_sync:
            if self.sends_early:
                for target, message in journal.independent(self.node, effects):
                    cluster.network.send(self.id, target, message)
            journal.write(self.disk, effects)
            self._flushing = True
            self.cluster.loop.after(self.cluster.sync_ns(), self._synced, effects, self._generation)
        else:
            self._finish(effects)

    def _synced(self, effects: Effects, generation: int) -> None:
        if generation != self._generation:
            return
        self._flushing = False
        self.disk.sync()
        self._finish(effects)
        self.pump()

    def _finish(self, effects: Effects) -> None:
        send = self.cluster.network.send
        for target, message in effects.messages:
            send(self.id, target, message)
        if effects.snapshot is not None:
            self._restore(effects.snapshot)
        for entry in effects.committed:
            self.cluster.judge.applied(self, entry)
            self.applied = entry.index
            if entry.kind is EntryKind.COMMAND:
                self.apply(entry.data)
            self.cluster.entry_applied(self, entry)
        if effects.reads:
            self.cluster.reads_ready(self, effects.reads)
        limit = self.cluster.settings.compact_after
        if limit and self.applied - self.node.log.snapshot_index >= limit:
            self._compact()

    # -- the state machine --------------------------------------------------

    def apply(self, command: Any) -> None:
        """Apply a committed command: a key and its value."""
        key, value = command[:2]
        self.state[key] = value

    def save(self) -> bytes:
        """Serialize the state for a snapshot."""
        return repr(sorted(self.state.items())).encode()

    def load(self, data: bytes) -> None:
        """Restore the state from the output of `save`."""
        self.state = dict(ast.literal_eval(data.decode())) if data else {}

    # -- snapshots --------------------------------------------------

    def _compact(self) -> None:
        node = self.node
        term = node.log.term_at(self.applied)
        if term is None:
            return
        config = next(c for i, c in reversed(node.config_history) if i <= self.applied)
        snapshot = Snapshot(self.applied, term, config, self.save())
        node.compact(snapshot, keep=self.cluster.settings.compact_keep)
        last = node.log.last_index
        # Entries that wait for their own sync are in the node but not on this disk yet.
        pending = {entry.index for entry in node.effects.entries}
        following = [
            entry
            for entry in node.log.slice(self.applied + 1, last + 1)
            if entry.index not in pending
        ]
        recovered = journal.recover(self.disk)
        state = recovered.hard_state or HardState(0, 0)
        if not self._flushing:
            journal.compact(self.disk, state, snapshot, following)

    def _restore(self, snapshot: Snapshot) -> None:
        self.load(snapshot.data[:])
        self.applied = snapshot.index
        self.cluster.judge.restored(self, snapshot)
