"""A measurement of how long a simulated cluster is without a leader after the leader crashes."""

from __future__ import annotations

from typing import NamedTuple

from labkit.base.environment.sim.network import Link
from labkit.base.environment.sim.rng import seeded
from labkit.base.errors import InvalidParameter
from labkit.cluster.raft.state import Options
from labkit.cluster.raft_simulation.cluster import Cluster, Settings
from labkit.cluster.raft_simulation.server import Server

_MS = 1_000_000
_ELECTION_TICKS = 20
_TIMEOUTS_MAX = 200


class Election(NamedTuple):
    """The time from a crash to a new leader, and the terms used: several after a split vote."""

    duration_ms: float
    terms: int


def measure_elections(
    servers: int, timeout_ms: int, latency_ms: int, runs: int, seed: int = 1
) -> list[Election]:
    """Crash the leader `runs` times, with election timeouts from `timeout_ms` to twice that.

    Raises InvalidParameter if the timeout is too short for a stable leader.
    """
    if timeout_ms < 3 * latency_ms:
        raise InvalidParameter(
            f"cannot measure elections: a timeout of {timeout_ms} ms is too short for messages "
            f"that take {latency_ms} ms",
            hint=f"use a timeout of at least {3 * latency_ms} ms",
        )
    timeout_ns = timeout_ms * _MS
    settings = Settings(
        servers=servers,
        tick_ns=timeout_ns // _ELECTION_TICKS,
        sync_ns=_MS // 10,
        link=Link(latency_ns=latency_ms * _MS, jitter_ns=latency_ms * _MS // 10),
        options=Options(election_ticks=_ELECTION_TICKS, heartbeat_ticks=5, pre_vote=False),
        compact_after=16,  # a restart then reads a short log
    )
    cluster = Cluster(seeded(seed), settings)
    elections = []
    for _ in range(runs):
        _wait_for_leader(cluster, timeout_ns)
        # The restarted server catches up, and the crash falls at a random point between heartbeats.
        cluster.run(int(timeout_ns * (2 + cluster.rng.random())))
        old = _wait_for_leader(cluster, timeout_ns)
        crashed_ns, old_term = cluster.loop.now, old.node.term
        cluster.crash(old.id)
        new = _wait_for_leader(cluster, timeout_ns)
        elections.append(Election((cluster.loop.now - crashed_ns) / _MS, new.node.term - old_term))
        cluster.restart(old.id)
    return elections


def _wait_for_leader(cluster: Cluster, timeout_ns: int) -> Server:
    deadline = cluster.loop.now + _TIMEOUTS_MAX * timeout_ns
    while (leader := cluster.leader()) is None:
        if cluster.loop.now > deadline:
            raise InvalidParameter(
                f"cannot measure elections: no leader was elected in {_TIMEOUTS_MAX} timeouts",
                hint="use a longer timeout",
            )
        cluster.loop.step()
    return leader
