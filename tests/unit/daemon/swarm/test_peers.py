"""A manager without a majority says so, and to the second who asks at once."""

import time
from types import SimpleNamespace

import pytest

from labkit.base.errors import Unavailable
from labkit.daemon.swarm.manager import peers

pytestmark = pytest.mark.long


class Store:
    """Nobody ever answers."""

    asked = 0

    async def confirm(self):
        import asyncio

        self.asked += 1
        await asyncio.Event().wait()


async def test_only_the_first_request_waits_for_a_leader_election(monkeypatch):
    monkeypatch.setattr(peers, "_BARRIER_TIMEOUT_S", 2.0)
    monkeypatch.setattr(peers, "_FAIL_FAST_TIMEOUT_S", 0.01)
    member = SimpleNamespace(node=SimpleNamespace(leader=0))
    store = Store()
    members = SimpleNamespace(store=lambda _: store, named=lambda _: member)
    store_peers = peers.StorePeers(members, "n1", None)
    begin = time.monotonic()
    with pytest.raises(Unavailable, match="does not have a leader"):
        await store_peers.agree()
    assert time.monotonic() - begin >= 2.0
    assert store_peers._timeout_s() == 0.01
    with pytest.raises(Unavailable, match="does not have a leader"):
        await store_peers.agree()
    assert store.asked == 2
    member.node.leader = 2  # elected meanwhile: now it is worth waiting
    assert store_peers._timeout_s() == 2.0
