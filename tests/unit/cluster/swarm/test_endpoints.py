"""What neighbours know better than the managers' last word, and what they do not."""

from __future__ import annotations

import pytest

from labkit.base.environment.sim.rng import seeded
from labkit.base.errors import InvalidParameter
from labkit.cluster.gossip import Gossip
from labkit.cluster.gossip.datagrams import pack, unpack
from labkit.cluster.gossip.types import Member, Ping, Records, Status, Sync
from labkit.cluster.swarm.endpoints import Stage, local_endpoint_records, merge_gossip

A, B, C = "192.168.99.101", "192.168.99.102", "192.168.99.103"
VIP = "10.0.1.2"


def overlay(local, *tasks):
    """The network `net` on one node; a task is (address, id, stage, host)."""
    serving = [address for address, _, stage, _ in tasks if stage == Stage.SERVING]
    names = {"web": [VIP]}
    if serving:
        names["tasks.web"] = serving
    return {
        "net": {
            "peers": {address: host for address, _, _, host in tasks if host != local},
            "names": names,
            "services": {VIP: serving},
            "ports": [{"protocol": "tcp", "port": 80, "target": 8080, "tasks": serving}],
            "tasks": {address: [name, int(stage)] for address, name, stage, _ in tasks},
        }
    }


ONE = ("10.0.1.3", "t1", Stage.SERVING, A)
TWO = ("10.0.1.4", "t2", Stage.SERVING, C)


def gossip_from(overlays, host, at, ended=()):
    lines = {line.key: line.value for line in local_endpoint_records(overlays, host, at, ended)}
    return lines | {f"net/10.0.1.3/{name}": None for name in ended}


def test_gossip_that_matches_the_state_changes_nothing():
    here = overlay(B, ONE, TWO)
    assert merge_gossip(here, (1, 9), gossip_from(overlay(A, ONE, TWO), A, (1, 9))) == here


def test_an_ended_task_leaves_the_load_balancer_but_stays_a_peer():
    here = overlay(B, ONE, TWO)
    merged = merge_gossip(here, (1, 9), gossip_from(overlay(A, ONE, TWO), A, (1, 9), {"t1"}))["net"]
    assert merged["names"] == {"web": [VIP], "tasks.web": ["10.0.1.4"]}
    assert merged["services"] == {VIP: ["10.0.1.4"]}
    assert merged["ports"][0]["tasks"] == ["10.0.1.4"]
    assert merged["peers"] == here["net"]["peers"]


def test_a_partitioned_node_learns_of_new_tasks_by_gossip():
    new = ("10.0.1.5", "t3", Stage.SERVING, A)
    gossip = gossip_from(overlay(A, ONE, TWO, new), A, (1, 12))
    merged = merge_gossip(overlay(B, ONE, TWO), (1, 9), gossip)
    assert merged == overlay(B, ONE, TWO, new)


def test_gossip_does_not_restore_endpoints_that_managers_removed():
    """This node heard so from them; the neighbour has yet to hear it."""
    here = overlay(B, TWO)
    assert merge_gossip(here, (1, 12), gossip_from(overlay(A, ONE, TWO), A, (1, 9))) == here


def test_stale_gossip_does_not_restore_a_leaving_task():
    leaving = ("10.0.1.3", "t1", Stage.LEAVING, A)
    here = overlay(B, leaving, TWO)
    assert merge_gossip(here, (1, 12), gossip_from(overlay(A, ONE, TWO), A, (1, 9))) == here


def test_an_address_belongs_to_its_newest_task():
    repeated = ("10.0.1.3", "t4", Stage.SERVING, C)
    gossip = gossip_from(overlay(A, ONE), A, (1, 9), {"t1"}) | gossip_from(
        overlay(C, repeated), C, (1, 14)
    )
    for lines in (gossip, dict(reversed(gossip.items()))):
        merged = merge_gossip(overlay(B, ONE), (1, 10), lines)
        assert merged == overlay(B, repeated)


def test_tasks_on_a_dead_node_are_dropped_from_dns():
    merged = merge_gossip(overlay(B, ONE, TWO), (1, 9), {}, {C})["net"]
    assert merged["names"]["tasks.web"] == ["10.0.1.3"]


MEMBERS = tuple(Member(number, 0, Status.ALIVE) for number in range(1, 1001))


def test_gossip_messages_round_trip_in_bounded_parts():
    ping = Ping(1, 7, MEMBERS[:3])
    assert [unpack(part) for part in pack(ping)] == [ping]
    speaker, listener = Gossip(1, seeded(1)), Gossip(2, seeded(2))
    for number in range(100):
        speaker.table.put(f"line {number}", {"names": ["web"] * 20})
    full_sync = Sync(1, MEMBERS, speaker.table.everything(), True)
    parts = list(pack(full_sync))
    assert all(len(part) < 60_000 for part in parts)
    for part in parts:
        listener.receive(unpack(part))
    assert listener.table.live() == speaker.table.live()
    assert len(listener.alive()) == 1000
    assert len(listener.take()[0]) == 1, "one answer to all parts"
    assert unpack(next(pack(Records(1, full_sync.records[:2])))).records == full_sync.records[:2]


@pytest.mark.parametrize("data", [b"", b"hello", next(pack(Ping(1, 1, ())))[:-6]])
def test_undecodable_gossip_messages_are_refused(data):
    with pytest.raises(InvalidParameter, match="cannot decode a gossip message"):
        unpack(data)
