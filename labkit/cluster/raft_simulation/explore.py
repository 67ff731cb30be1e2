"""Run one Raft simulation, with settings, faults and clients drawn from a seed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.environment.sim.network import Link
from labkit.base.environment.sim.rng import seeded
from labkit.base.environment.sim.trace import Trace
from labkit.cluster.linearizability import check_keys
from labkit.cluster.raft.errors import InvariantViolated
from labkit.cluster.raft.state import Options
from labkit.cluster.raft_simulation.clients import Clients
from labkit.cluster.raft_simulation.cluster import Cluster, Settings
from labkit.cluster.raft_simulation.faults import ALL_KINDS, Faults
from labkit.cluster.raft_simulation.safety import Violation
from labkit.cluster.raft_simulation.tracing import TracedCluster

SECOND = 1_000_000_000


@dataclass(frozen=True, slots=True)
class Profile:
    """A simulation profile: which faults are injected, how often, and with which settings.

    `settings` and `options` replace what the seed drew; `every_ms` are mean times between faults,
    of which the seed chooses one; `clients` are arguments of Clients. `scale` stretches the run and
    its faults, for clocks that tick slower.
    """

    kinds: tuple[str, ...] = ALL_KINDS
    every_ms: tuple[int, ...] = (60, 200, 700)
    clients: dict[str, Any] = field(default_factory=dict)
    settings: dict[str, Any] = field(default_factory=dict)
    options: dict[str, Any] = field(default_factory=dict)
    scale: int = 1


PROFILES: dict[str, Profile] = {
    "everything": Profile(),
    "figure 3.7": Profile(
        kinds=("quarrel", "chase_leaders"),
        every_ms=(700,),
        settings={
            "servers": 5,
            "drift": 0.0,
            "tick_ns": 2_000_000,
            "sync_ns": 200_000,
            "link": Link(200_000, 400_000, loss=0.3),
        },
        options={
            "entries_per_message_max": 1,
            "inflight_max": 1,
            "check_quorum": False,
            "pre_vote": False,
        },
    ),
    "disorder": Profile(
        kinds=("clog", "pause", "crash_leader", "cut_off_leader"),
        settings={"link": Link(100_000, 8_000_000, loss=0.02, duplicate=0.2)},
        options={"entries_per_message_max": 1, "inflight_max": 16},
    ),
    "power": Profile(
        kinds=("reboot", "reboot_all", "crash", "crash_leader"),
        every_ms=(30, 100),
        settings={"sync_stall": 0.05},
    ),
    "membership": Profile(
        kinds=(
            "change",
            "change",
            "cut",
            "cut_off_leader",
            "side_with_learners",
            "reboot",
            "crash_leader",
        ),
        every_ms=(40, 120),
        settings={"servers": 5},
    ),
    "leases": Profile(
        kinds=(
            "cut_off_leader",
            "cut",
            "reboot",
            "clog",
            "pause_leader",
            "sleeper",
            "late_handover",
        ),
        every_ms=(300, 700),
        clients={"count": 10, "writes": 0.2, "pause_ns": 15_000_000, "patience_ns": 100_000_000},
        settings={"servers": 3, "drift": 0.05},
        options={"check_quorum": True, "lease_ticks": 8},
    ),
    "promises": Profile(
        kinds=("sleeper",),
        every_ms=(500,),
        clients={"count": 20, "writes": 0.06, "pause_ns": 40_000_000, "patience_ns": 100_000_000},
        settings={"servers": 3, "drift": 0.0, "link": Link(200_000, 100_000)},
        options={"check_quorum": True, "lease_ticks": 8},
    ),
    "docker": Profile(
        kinds=(*ALL_KINDS, "newcomer"),
        clients={"pause_ns": 2 * SECOND, "patience_ns": 20 * SECOND},
        settings={"tick_ns": SECOND},
        scale=100,
    ),
}
"""The simulation profiles: `everything` is the default, and the others stress one area each.

A lease of 8 ticks out of 10 leaves a 20 % margin for two clocks that each drift by at most 5 %.
`docker` uses Swarm's timings (one tick per second, elections after ten) with the same network and
disk speeds.
"""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one seed; `failure` is None if all safety properties held."""

    seed: int
    profile: str
    seconds: float
    events: int
    committed: int
    operations: int
    faults: Counter[str]
    failure: str | None


def random_settings(rng: Rng) -> Settings:
    """Draw the cluster size and the fault rates of links, disks and clocks."""
    return Settings(
        servers=rng.choice((3, 3, 3, 5, 5, 7)),
        drift=rng.choice((0.0, 0.05, 0.1)),
        sync_stall=rng.choice((0.0, 0.001, 0.01)),
        link=Link(
            latency_ns=200_000,
            jitter_ns=rng.choice((100_000, 400_000, 3_000_000)),
            loss=rng.choice((0.0, 0.01, 0.1)),
            duplicate=rng.choice((0.0, 0.02)),
        ),
        options=Options(
            pre_vote=rng.random() < 0.8,
            check_quorum=rng.random() < 0.8,
            entries_per_message_max=rng.choice((1, 4, 64)),
            inflight_max=rng.choice((1, 4, 16)),
            snapshot_chunk_bytes=rng.choice((8, 4096)),
        ),
        compact_after=rng.choice((0, 10, 50)),
        compact_keep=rng.choice((0, 5)),
    )


def explore(
    seed: int,
    seconds: float = 20.0,
    profile: str | None = None,
    *,
    make: Callable[[Rng, Settings], Cluster] = Cluster,
) -> Outcome:
    """Simulate one seed. A failure is returned in the outcome, not raised.

    `seconds` are those of a profile with scale 1. Without a `profile` (a name in PROFILES) the seed
    chooses: mostly `everything`. `make` builds the cluster: a traced one for `record` below.
    """
    rng = seeded(seed)
    settings = random_settings(rng)
    name = profile or _profile(rng)
    selected_profile = PROFILES[name]
    settings = replace(
        settings,
        **selected_profile.settings,
        options=replace(settings.options, **selected_profile.options),
    )
    cluster = make(rng, settings)
    clients = Clients(cluster, **selected_profile.clients)
    every_ns = rng.choice(selected_profile.every_ms) * SECOND // 1000
    faults = Faults(cluster, every_ns, selected_profile.kinds, selected_profile.scale)
    failure: str | None = None
    try:
        cluster.run(int(seconds * SECOND) * selected_profile.scale)
        faults.stop()
        failure = _check_liveness(cluster, SECOND * selected_profile.scale)
        wrong = check_keys(clients.finish())
        if wrong is not None:
            failure = f"linearizability broken: no order explains the history of {wrong}"
    except (Violation, InvariantViolated, AssertionError) as error:
        failure = f"{type(error).__name__}: {error}"
    return Outcome(
        seed,
        name,
        cluster.loop.now / SECOND,
        cluster.events,
        len(cluster.judge.commands()),
        len(clients.history),
        faults.counts,
        failure,
    )


def record(seed: int, seconds: float = 20.0, profile: str | None = None) -> tuple[Outcome, Trace]:
    """Simulate one seed and return its outcome and trace."""
    clusters: list[TracedCluster] = []

    def make(rng: Rng, settings: Settings) -> Cluster:
        clusters.append(TracedCluster(rng, settings, seed=seed, seconds=seconds, profile=profile))
        return clusters[0]

    outcome = explore(seed, seconds, profile, make=make)
    return outcome, clusters[0].trace


def _check_liveness(cluster: Cluster, second_ns: int) -> str | None:
    """Return an error message unless the cluster commits a write soon after the faults stop."""
    for _ in range(100):
        cluster.run(second_ns // 10)
        leader = cluster.leader()
        if leader is None or leader.node.transferee:
            continue
        done: list[bool] = []
        cluster.propose(leader.id, "alive", "yes", lambda: done.append(True))  # noqa: B023
        cluster.run(second_ns)
        if done:
            return None
    return "stuck: ten seconds and more after the last fault nothing can be written"


def _profile(rng: Rng) -> str:
    return "everything" if rng.random() < 0.5 else rng.choice(sorted(PROFILES))
