"""The replicated store under faults: its clients see one copy."""

from __future__ import annotations

from collections import Counter

import pytest

from labkit.base.environment.sim.network import Network
from labkit.base.environment.sim.rng import seeded
from labkit.cluster.linearizability import check_keys
from labkit.cluster.raft_simulation.cluster import Settings
from labkit.cluster.raft_simulation.store import StoreCluster, StoreServer, put, set_up
from labkit.cluster.store import Batch, Group, Op, Page, Written

pytestmark = pytest.mark.release

MS = 1_000_000


def explore_store(seed: int, seconds: float = 10.0):
    """Simulate the store for one seed; return the cluster and the client history."""
    cluster, clients, _ = set_up(seed)
    cluster.run(int(seconds * 1000 * MS))
    return cluster, clients.finish()


def test_histories_are_linearizable() -> None:
    kinds: Counter[str] = Counter()
    for seed in range(12):
        _, history = explore_store(seed)
        kinds.update(operation.kind for operation in history if operation.returned is not None)
        assert check_keys(history) is None, f"seed {seed}"
    assert min(kinds[kind] for kind in ("write", "read", "swap")) > 100, kinds


def test_members_at_the_same_applied_index_have_the_same_state() -> None:
    cluster, _ = explore_store(3)
    states: dict[int, set[bytes]] = {}
    for server in cluster.servers.values():
        assert isinstance(server, StoreServer)
        states.setdefault(server.replica.applied, set()).add(server.save())
    assert all(len(state) == 1 for state in states.values())


def settled(**settings: object) -> StoreCluster:
    cluster = StoreCluster(seeded(1), Settings(**settings))  # type: ignore[arg-type]
    cluster.run(1000 * MS)
    return cluster


def ask(cluster: StoreCluster, command: object, server: int | None = None) -> object:
    answers: list[object] = []
    leader = cluster.leader()
    assert leader is not None
    assert cluster.request(server or leader.id, command, answers.append)  # type: ignore[arg-type]
    cluster.run(500 * MS)
    return answers[0] if answers else None


def test_a_write_at_the_leader_is_readable_on_every_server() -> None:
    cluster = settled()
    ask(cluster, put("k", "v"))
    for server in cluster.servers:
        reply = ask(cluster, "k", server)
        assert isinstance(reply, Page)
        assert [item.value for item in reply.items] == [b"v"]


def test_a_write_at_a_partitioned_leader_never_succeeds() -> None:
    cluster = settled()
    leader = cluster.leader()
    assert leader is not None
    others = [server for server in cluster.servers if server != leader.id]
    cluster.network.cut([leader.id], others)
    answers: list[object] = []
    assert cluster.request(leader.id, put("k", "lost"), answers.append)
    cluster.run(1000 * MS)
    assert answers == []
    for number in range(5):
        ask(cluster, put("k", str(number)))
    cluster.network.heal()
    cluster.run(1000 * MS)
    (answer,) = answers
    assert getattr(answer, "definite", None) in (True, False)
    assert not isinstance(answer, Written)


def test_a_member_far_behind_catches_up_by_a_snapshot() -> None:
    cluster = settled(compact_after=20)
    leader = cluster.leader()
    assert leader is not None
    away = next(server for server in cluster.servers if server != leader.id)
    cluster.crash(away)
    for number in range(60):
        assert cluster.request(leader.id, put(f"k{number % 7}", str(number)), lambda answer: None)
        cluster.run(20 * MS)
    cluster.restart(away)
    cluster.run(1000 * MS)
    first, other = cluster.servers[leader.id], cluster.servers[away]
    assert isinstance(first, StoreServer)
    assert isinstance(other, StoreServer)
    assert other.node.log.snapshot_index > 0
    assert first.save() == other.save()


def test_a_member_catches_up_on_large_values_in_messages_of_bounded_size(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = settled()
    leader = cluster.leader()
    assert leader is not None
    away = next(server for server in cluster.servers if server != leader.id)
    cluster.crash(away)
    for number in range(30):
        large = Group((Batch((Op(f"k{number}", bytes(700_000)),)),))
        assert cluster.request(leader.id, large, lambda answer: None)
        cluster.run(20 * MS)
    largest = 0
    send = Network.send

    def weigh(network: Network, source: int, target: int, message: object) -> None:
        nonlocal largest
        sizes = [len(entry.data or b"") for entry in getattr(message, "entries", ())]
        largest = max(largest, sum(sizes))
        send(network, source, target, message)

    monkeypatch.setattr(Network, "send", weigh)
    cluster.restart(away)
    cluster.run(2000 * MS)
    other = cluster.servers[away]
    assert isinstance(other, StoreServer)
    assert len(other.replica.machine.keyspace) == 30
    assert 700_000 <= largest <= 1_000_000
