"""Who may decide: leases of controllers and the scheduler."""

import random

from labkit.cluster.kube.leader_election import RETRY_S, LeaderElector
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore

NAME = "kube-scheduler"


class Race:
    """Candidates that look in turn, each with a clock of its own."""

    def __init__(self, cluster, names):
        self.cluster = cluster
        self.candidates = {name: LeaderElector(NAME, name) for name in names}
        self.at = 0.0

    @property
    def lease(self):
        return self.cluster.view.get(f"leases.coordination.k8s.io/kube-system/{NAME}")

    async def look(self, name):
        write = self.candidates[name].try_acquire_or_renew(
            self.lease, self.at, 1_700_000_000 + self.at
        )
        return write is not None and await self.cluster.commit([write]) is not None

    async def pass_by(self, seconds, names):
        holders = set()
        for _ in range(round(seconds / RETRY_S)):
            self.at += RETRY_S
            holders |= {name for name in names if await self.look(name)}
        return holders


async def race():
    return Race(await Cluster.open(MemoryStore(), random.Random(1)), ["a", "b", "c"])


async def test_the_holder_keeps_a_lease_while_it_renews_it():
    contest = await race()
    assert await contest.look("b")
    assert await contest.pass_by(60, ["a", "b", "c"]) == {"b"}
    assert contest.lease.value["spec"]["leaseTransitions"] == 0


async def test_a_dead_lease_holder_is_replaced_within_two_seconds():
    contest = await race()
    assert await contest.look("a")
    await contest.pass_by(5, ["a", "b", "c"])
    assert len(await contest.pass_by(1.8, ["b", "c"])) == 1
    spec = contest.lease.value["spec"]
    assert spec["holderIdentity"] in ("b", "c")
    assert spec["leaseTransitions"] == 1
    assert spec["leaseDurationSeconds"] == 1


async def test_a_suspended_machine_keeps_its_leader():
    contest = await race()
    assert await contest.look("a")
    await contest.pass_by(5, ["a", "b", "c"])
    contest.at += 3600
    assert not await contest.look("b")
    assert await contest.look("a")
    assert await contest.pass_by(5, ["a", "b", "c"]) == {"a"}
