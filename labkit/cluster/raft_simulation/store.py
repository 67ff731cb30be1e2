"""A fault simulation of the store, with clients that record a history for the linearizability
checker.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.environment.sim.rng import seeded
from labkit.base.errors import LabkitError
from labkit.cluster.linearizability import Operation, check_keys
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.errors import InvariantViolated
from labkit.cluster.raft_simulation.cluster import Cluster, Settings
from labkit.cluster.raft_simulation.explore import Outcome, random_settings
from labkit.cluster.raft_simulation.faults import Faults
from labkit.cluster.raft_simulation.safety import Violation
from labkit.cluster.raft_simulation.server import Server
from labkit.cluster.store.codec import Group, pack_group
from labkit.cluster.store.errors import is_definite
from labkit.cluster.store.interface import Batch, Op, Page, Written
from labkit.cluster.store.replica import Replica

MS = 1_000_000
Answer = Written | Page | LabkitError


def put(key: str, value: str, based_on: int | None = None) -> Group:
    """Return a store transaction (a Group) that writes one key."""
    return Group((Batch((Op(key, value.encode(), based_on),)),))


class StoreServer(Server):
    """A simulated store member. As leader it sends entries in parallel with its disk write."""

    cluster: StoreCluster
    sends_early = True

    def boot(self) -> None:
        super().boot()
        self.replica = Replica(self.node)

    def advance(self) -> None:
        self.replica.tick()

    def _finish(self, effects: Effects) -> None:
        replies = self.replica.finish(effects)
        super()._finish(effects)
        for reply in replies:
            self.cluster.answered(self, reply.request, reply.answer)

    def apply(self, command: Any) -> None:
        """Do nothing: the replica has applied the command."""

    def save(self) -> bytes:
        return b"".join(self.replica.machine.capture().pieces())

    def load(self, data: bytes) -> None:
        """Do nothing: the replica has restored the snapshot."""


class StoreCluster(Cluster):
    """A Cluster of StoreServers; requests are numbers."""

    def __init__(self, rng: Rng, settings: Settings | None = None) -> None:
        self._asked: dict[int, tuple[str, Callable[[Answer], None]]] = {}
        self._number = 0
        super().__init__(rng, settings)

    def make_server(self, server_id: int) -> Server:
        return StoreServer(self, server_id)

    def request(self, server_id: int, wanted: Group | str, done: Callable[[Answer], None]) -> bool:
        """Send a one-batch write or a key read to a member; return False on a definite
        rejection.
        """
        server = self.servers[server_id]
        assert isinstance(server, StoreServer)
        if not server.up or server.paused:
            return False
        self._number += 1
        number = self._number
        self._asked[number] = (wanted if isinstance(wanted, str) else "", done)
        replica = server.replica
        try:
            if isinstance(wanted, str):
                server.act(lambda _: replica.confirm(number))
            else:
                server.act(lambda _: replica.submit(number, pack_group(wanted)))
        except LabkitError:
            del self._asked[number]
            return False
        return True

    def answered(self, server: StoreServer, request: Any, answer: Any) -> None:
        """Deliver a member's reply to the client."""
        key, done = self._asked.pop(request, ("", None))
        if done is None:
            return
        if not isinstance(answer, LabkitError):
            answer = server.replica.machine.keyspace.read(key) if key else answer[0]
        done(answer)


class StoreClients:
    """Simulated clients that write, read and compare-and-swap a few keys."""

    def __init__(self, cluster: StoreCluster, count: int = 5, keys: int = 3) -> None:
        self._cluster = cluster
        self._keys = keys
        self._names = count
        self._value = 0
        self.history: list[Operation] = []
        self._open: dict[int, Operation] = {}
        self._seen: dict[str, tuple[str | None, int]] = {}
        """The value and the revision that each key was last read with."""
        for name in range(count):
            self._later(name)

    def _later(self, name: int) -> None:
        delay = int(self._cluster.rng.expovariate(1.0) * 20 * MS)
        self._cluster.loop.after(delay, self._act, name)

    def _act(self, name: int) -> None:
        cluster, rng = self._cluster, self._cluster.rng
        key = f"k{rng.randrange(self._keys)}"
        self._value += 1
        value = str(self._value)
        kind = rng.choice(("write", "read", "swap"))
        request: Group | str = key
        content: Any = None
        if kind == "write":
            request, content = put(key, value), value
        elif kind == "swap":
            expected, revision = self._seen.get(key, (None, 0))
            request = put(key, value, revision)
            content = (expected, value, None)
        operation = Operation(name, key, kind, content, cluster.loop.now, None)
        self._open[name] = operation
        leader = cluster.leader()
        server = rng.choice(sorted(cluster.servers))
        if leader is not None and kind != "read" and rng.random() < 0.9:
            server = leader.id
        if not cluster.request(server, request, lambda answer: self._end(operation, answer)):
            del self._open[name]
            self._later(name)
        elif name in self._open:
            cluster.loop.after(1000 * MS, self._give_up, operation)

    def _end(self, operation: Operation, answer: Answer) -> None:
        name = operation.client
        if self._open.get(name) is not operation:
            return
        if isinstance(answer, LabkitError):
            if is_definite(answer) or operation.kind == "read":
                del self._open[name]
                self._later(name)
            else:
                self._give_up(operation)
            return
        del self._open[name]
        value = operation.value
        if isinstance(answer, Page):
            item = answer.items[0] if answer.items else None
            value = item.value.decode() if item is not None else None
            self._seen[operation.key] = (value, item.revision if item is not None else 0)
        elif operation.kind == "swap":
            value = (*value[:2], answer.refused is None)
        self.history.append(operation._replace(value=value, returned=self._cluster.loop.now))
        self._later(name)

    def _give_up(self, operation: Operation) -> None:
        if self._open.get(operation.client) is operation:
            del self._open[operation.client]
            self.history.append(operation)
            self._names += 1
            self._later(self._names)

    def finish(self) -> list[Operation]:
        """Return the full history, including unfinished operations."""
        return [*self.history, *self._open.values()]


def set_up(seed: int) -> tuple[StoreCluster, StoreClients, Faults]:
    """Return the cluster, the clients and the faults that a seed chooses."""
    rng = seeded(seed)
    settings = random_settings(rng)
    cluster = StoreCluster(rng, replace(settings, servers=rng.choice((3, 5))))
    clients = StoreClients(cluster)
    return cluster, clients, Faults(cluster, rng.choice((100, 300, 700)) * MS)


def store_outcome(seed: int, seconds: float = 10.0) -> Outcome:
    """Simulate the store for one seed. A failure is returned in the outcome, as by `explore`."""
    failure: str | None = None
    cluster, clients, faults = set_up(seed)
    history: list[Operation] = []
    try:
        cluster.run(int(seconds * 1000 * MS))
        history = clients.finish()
        wrong = check_keys(history)
        if wrong is not None:
            failure = f"linearizability broken: no order explains the history of {wrong}"
    except (Violation, InvariantViolated, AssertionError) as error:
        failure = f"{type(error).__name__}: {error}"
    return Outcome(
        seed,
        "store",
        cluster.loop.now / (1000 * MS),
        cluster.events,
        len(cluster.judge.commands()),
        len(history),
        faults.counts,
        failure,
    )
