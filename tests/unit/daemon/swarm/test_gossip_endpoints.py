"""What a node makes of its neighbours' word."""

from __future__ import annotations

import base64
from ipaddress import IPv4Address

from labkit.base.environment.real.cipher import AesGcm
from labkit.cluster.gossip.datagrams import pack
from labkit.cluster.gossip.types import Member, Message, Ping, Status
from labkit.daemon.swarm.network.gossip import EndpointGossip

KEY = bytes(range(32))
HERE, OTHER, LOST = "192.168.99.101", "192.168.99.102", "192.168.99.103"
OVERLAY = {
    "peers": {"10.0.1.4": OTHER, "10.0.1.5": LOST},
    "names": {"tasks.web": ["10.0.1.3", "10.0.1.4", "10.0.1.5"]},
    "services": {"10.0.1.2": ["10.0.1.3", "10.0.1.4", "10.0.1.5"]},
    "ports": [],
    "tasks": {"10.0.1.3": ["t1", 1], "10.0.1.4": ["t2", 1], "10.0.1.5": ["t3", 1]},
}


async def test_no_traffic_goes_to_a_node_that_gossip_marks_dead():
    """Managers, who still name its task, give a node up only after three heartbeats."""
    calls = []
    here = EndpointGossip(None, HERE, lambda: calls.append(1))
    here.trust({"7": base64.b64encode(KEY).decode()})
    here.hold({"net": OVERLAY}, (1, 9))

    def say(status: Status, incarnation: int) -> list[str]:
        rumour = Member(int(IPv4Address(LOST)), incarnation, status)
        message: Message = Ping(int(IPv4Address(OTHER)), 1, (rumour,))
        for part in pack(message):
            here._handle_datagram(AesGcm(KEY).seal(part), OTHER)
        return here.overlays()["net"]["services"]["10.0.1.2"]

    backends = OVERLAY["services"]["10.0.1.2"]
    assert say(Status.SUSPECT, 0) == backends
    assert say(Status.DEAD, 0) == ["10.0.1.3", "10.0.1.4"]
    assert calls
    assert say(Status.ALIVE, 1) == backends
    await here.close()
