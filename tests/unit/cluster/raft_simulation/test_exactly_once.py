"""Exactly once, under faults: clients that send again never write twice, and would without."""

from __future__ import annotations

import pytest

from labkit.base.environment.sim.network import Link
from labkit.base.environment.sim.rng import seeded
from labkit.base.errors import LabkitError
from labkit.cluster.raft_simulation.cluster import Settings
from labkit.cluster.raft_simulation.faults import Faults
from labkit.cluster.raft_simulation.store import Answer, StoreCluster, StoreServer, put

pytestmark = pytest.mark.release

MS = 1_000_000


class Counters:
    """Clients that each write their own key repeatedly and retry unanswered requests.

    With sessions, the number of revisions equals the number of responses, apart from writes in
    flight.
    """

    def __init__(self, cluster: StoreCluster, count: int = 3, *, sessions: bool = True) -> None:
        self._cluster = cluster
        self._sessions = sessions
        self.answered = dict.fromkeys([f"counter-{number}" for number in range(count)], 0)
        self.repeats = 0
        for name in self.answered:
            self._send(name, 1)

    def _send(self, name: str, number: int) -> None:
        group = put(name, str(number))
        if self._sessions:
            group = group._replace(client=name, number=number)
        cluster = self._cluster
        leader = cluster.leader()
        server_ids = sorted(cluster.servers)
        server = leader.id if leader is not None else cluster.rng.choice(server_ids)

        def done(answer: Answer) -> None:
            if self.answered[name] == number - 1 and not isinstance(answer, LabkitError):
                self.answered[name] = number
                cluster.loop.after(20 * MS, self._send, name, number + 1)

        cluster.request(server, group, done)
        cluster.loop.after(150 * MS, self._retry, name, number)

    def _retry(self, name: str, number: int) -> None:
        if self.answered[name] < number:
            self.repeats += 1
            self._send(name, number)


def run_seed(seed: int, *, sessions: bool) -> tuple[dict[str, int], int, int]:
    """What was answered, how much was written, and how often something was sent again."""
    cluster = StoreCluster(seeded(seed), Settings(servers=3, link=Link(loss=0.1)))
    counters = Counters(cluster, sessions=sessions)
    faults = Faults(cluster, 300 * MS, kinds=("crash_leader", "cut_off_leader", "reboot", "cut"))
    cluster.run(8_000 * MS)
    faults.stop()
    cluster.run(3_000 * MS)
    answered = dict(counters.answered)
    server = max(
        (s for s in cluster.servers.values() if isinstance(s, StoreServer)), key=lambda s: s.applied
    )
    return answered, server.replica.machine.keyspace.revision, counters.repeats


def test_with_sessions_every_write_happens_exactly_once() -> None:
    repeats = 0
    for seed in range(6):
        answered, written, repeated = run_seed(seed, sessions=True)
        repeats += repeated
        assert min(answered.values()) > 10
        assert 0 <= written - sum(answered.values()) <= len(answered), f"seed {seed}"
    assert repeats > 20


def test_without_sessions_the_same_clients_write_twice() -> None:
    twice = 0
    for seed in range(6):
        answered, written, _ = run_seed(seed, sessions=False)
        twice += written > sum(answered.values()) + len(answered)
    assert twice


def test_every_member_reports_the_same_changes_in_the_same_order() -> None:
    cluster = StoreCluster(seeded(2), Settings(servers=3))
    cluster.run(1_000 * MS)
    counters = Counters(cluster)
    cluster.run(3_000 * MS)
    assert sum(counters.answered.values()) > 100
    received = []
    for server in cluster.servers.values():
        assert isinstance(server, StoreServer)
        received.append([(change.revision, change.key) for change in server.replica.changes])
    longest = max(received, key=len)
    assert [revision for revision, _ in longest] == list(range(1, len(longest) + 1))
    for batch in received:
        assert len(batch) > 100
        assert batch == longest[: len(batch)]
