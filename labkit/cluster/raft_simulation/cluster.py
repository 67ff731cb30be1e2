"""A simulated Raft cluster whose whole run is determined by one seed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.environment.sim.loop import Loop
from labkit.base.environment.sim.network import Link, Network
from labkit.base.errors import LabkitError
from labkit.cluster.raft.journal import Recovered
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.state import UNCONFIRMED, Options
from labkit.cluster.raft.types import Config, Entry, Message, NodeId, ReadReady, Role
from labkit.cluster.raft_simulation.safety import Judge
from labkit.cluster.raft_simulation.server import Server

MS = 1_000_000


@dataclass(frozen=True, slots=True)
class Settings:
    """Simulation settings. Times are in nanoseconds; `drift` is a fraction of the clock rate."""

    servers: int = 3
    tick_ns: int = 10 * MS
    drift: float = 0.0
    sync_ns: int = 1 * MS
    sync_stall: float = 0.0
    """Probability that a sync takes a hundred times as long."""
    link: Link = field(default_factory=Link)
    options: Options = field(default_factory=Options)
    compact_after: int = 0
    """The number of entries after which a server takes a snapshot; 0 disables snapshots."""
    compact_keep: int = 0
    judge_every: int = 1
    """Servers are checked at every nth event; applied entries are always checked."""
    node_type: type[Node] = Node
    """The implementation under test; the planted bugs are subclasses."""


class Cluster:
    """Simulated servers 1 to n with one network, event loop and random generator."""

    def __init__(self, rng: Rng, settings: Settings | None = None) -> None:
        self.settings = settings or Settings()
        self.rng = rng
        self.loop = Loop()
        self.network = self.make_network()
        self.judge = Judge(self.loop.now_ns)
        self.events = 0
        self.bad_messages = 0
        first = frozenset(range(1, self.settings.servers + 1))
        self.first_config = Config(first)
        self._speed: dict[NodeId, float] = {}
        self._waiting: dict[tuple[int, int], Any] = {}
        self._reads: dict[int, tuple[int, Any]] = {}
        self._unserved: dict[NodeId, list[tuple[int, Any]]] = {}
        self._read_number = 0
        self.servers: dict[NodeId, Server] = {}
        for server_id in sorted(first):
            self.add(server_id)

    def add(self, server_id: NodeId) -> Server:
        """Add and boot a server with an empty disk."""
        drift = self.settings.drift
        self._speed[server_id] = 1.0 + (drift * (2 * self.rng.random() - 1) if drift else 0.0)
        server = self.servers[server_id] = self.make_server(server_id)
        server.boot()
        return server

    def make_network(self) -> Network:
        """Create the simulated network."""
        return Network(self.loop, self.rng, self._deliver, self.settings.link)

    def make_server(self, server_id: NodeId) -> Server:
        """Create a server that is not booted yet."""
        return Server(self, server_id)

    def make_node(self, server_id: NodeId, found: Recovered) -> Node:
        """Create a Raft node from recovered disk state."""
        return self.settings.node_type(
            server_id,
            self.first_config,
            self.rng,
            self.settings.options,
            hard_state=found.hard_state,
            snapshot=found.snapshot,
            entries=found.entries,
        )

    # -- time and disks --------------------------------------------------

    def tick_ns(self, server_id: NodeId) -> int:
        """Return the length of this server's next tick, including its clock drift."""
        return int(self.settings.tick_ns * self._speed[server_id])

    def sync_ns(self) -> int:
        """Return a random duration for a disk sync."""
        settings = self.settings
        if settings.sync_stall and self.rng.random() < settings.sync_stall:
            return settings.sync_ns * 100
        return int(settings.sync_ns * (0.5 + self.rng.random()))

    def run(self, duration_ns: int) -> None:
        """Advance the simulation by `duration_ns`."""
        self.loop.run_until(self.loop.now + duration_ns)

    def _deliver(self, source: NodeId, target: NodeId, message: Message) -> None:  # noqa: ARG002
        server = self.servers.get(target)
        if server is not None:
            server.receive(message)

    # -- what clients do --------------------------------------------------

    def leader(self) -> Server | None:
        """Return the running leader of the highest term, if any."""
        leaders = [s for s in self.servers.values() if s.up and s.node.role is Role.LEADER]
        return max(leaders, key=lambda s: s.node.term) if leaders else None

    def propose(self, server_id: NodeId, key: str, value: Any, done: Any = None) -> bool:
        """Propose a client's write on one server, and call `done()` when it is acknowledged.

        Return False if the server rejects the write, which then definitely has no effect.
        """
        server = self.servers[server_id]
        if not server.up or server.paused:
            return False
        try:
            index: int = server.act(lambda node: node.propose((key, value)))
        except LabkitError:
            return False
        self._waiting[server_id, index] = (server.node.term, done)
        return True

    def entry_applied(self, server: Server, entry: Entry) -> None:
        """Acknowledge the client whose entry this server has just applied."""
        if server.id in self._unserved:
            self._serve_reads(server)
        waiting = self._waiting.pop((server.id, entry.index), None)
        if waiting is None:
            return
        term, done = waiting
        if entry.term == term:
            self.judge.acknowledged = max(self.judge.acknowledged, entry.index)
            if done is not None:
                done()

    def read(self, server_id: NodeId, done: Any = None) -> bool:
        """Start a linearizable read on one server; `done(state)` is called when it is confirmed."""
        server = self.servers[server_id]
        if not server.up or server.paused:
            return False
        self._read_number += 1
        number = self._read_number
        self._reads[number] = (self.judge.acknowledged, done)
        try:
            server.act(lambda node: node.read(number))
        except LabkitError:
            del self._reads[number]
            return False
        return True

    def reads_ready(self, server: Server, ready: Iterable[ReadReady]) -> None:
        """Complete the confirmed reads and drop the unconfirmed ones."""
        for read in ready:
            began, done = self._reads.pop(read.context, (0, None))
            if read.index == UNCONFIRMED:
                continue
            self.judge.read_confirmed(began, read.index)
            if done is None:
                continue
            if server.applied >= read.index:
                done(server.state)
            else:
                self._unserved.setdefault(server.id, []).append((read.index, done))

    def _serve_reads(self, server: Server) -> None:
        waiting = self._unserved.pop(server.id)
        for index, done in waiting:
            if server.applied >= index:
                done(server.state)
            else:
                self._unserved.setdefault(server.id, []).append((index, done))

    # -- what happens to it --------------------------------------------------

    def crash(self, server_id: NodeId) -> None:
        """Crash a server. Its pending reads never complete."""
        self._unserved.pop(server_id, None)
        self.servers[server_id].crash()

    def restart(self, server_id: NodeId) -> None:
        """Restart a crashed server from its disk."""
        server = self.servers[server_id]
        if not server.up:
            server.boot()
