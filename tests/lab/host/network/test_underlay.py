"""The network between nodes: packets cross it, rules lose them, queues delay them."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import socket
import time
from ipaddress import IPv4Address

import pytest

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink.netem import DELAYED_MAX
from labkit.host.network.netlink.netem import messages as delay_messages
from labkit.host.network.overlay.underlay import (
    BRIDGE,
    GATEWAY,
    SUBNET,
    PacketLoss,
    Underlay,
    address_of,
)
from tests.lab.host.network.network_lab import on

pytestmark = pytest.mark.root
PORT = 9999


def udp(space: tuple[int, int]) -> socket.socket:
    sock = NamespaceWorker.run_nowait(
        space[1], lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    )
    sock.settimeout(5)
    return sock


def arrived(receiver: socket.socket, sender: socket.socket, to: IPv4Address, count: int) -> int:
    """How many of `count` packets arrive; a last word over TCP-like patience is not needed: the
    kernel hands loopback-like veth packets over before sendto returns."""
    for _ in range(count):
        sender.sendto(b"x", (str(to), PORT))
    receiver.setblocking(False)
    actual_count = 0
    with contextlib.suppress(BlockingIOError):
        while receiver.recv(10):
            actual_count += 1
    return actual_count


async def test_packet_loss_rules_drop_traffic_until_they_are_cleared(
    spaces: list[tuple[int, int]],
) -> None:
    home, left, two, _ = spaces
    underlay = Underlay(home[1])
    try:
        await underlay.open()
        await underlay.open()  # twice is no mistake
        first = await underlay.plug(1, left[1])
        second = await underlay.plug(2, two[1])
        await underlay.plug(2, two[1])
        assert (first, second) == (address_of(1), address_of(2))
        with udp(left) as sender, udp(two) as receiver:
            receiver.bind((str(second), PORT))
            sender.sendto(b"hello", (str(second), PORT))  # and the neighbour is known now
            assert receiver.recv(10) == b"hello"
            assert arrived(receiver, sender, second, 100) == 100
            await underlay.set_packet_loss(two[1], {first: PacketLoss(cut=True)})
            assert arrived(receiver, sender, second, 100) == 0
            await underlay.set_packet_loss(two[1], {first: PacketLoss(loss=0.5)})
            assert 100 < arrived(receiver, sender, second, 400) < 300
            await underlay.set_packet_loss(two[1], {})
            assert arrived(receiver, sender, second, 100) == 100
        await underlay.unplug(2)
        await underlay.unplug(2)
        assert "eth0" not in on(two, "cat", "/proc/net/dev")
        await underlay.remove()
        assert BRIDGE not in on(home, "cat", "/proc/net/dev")
    finally:
        underlay.close()


async def test_a_reconnected_node_is_reachable_at_its_old_address(
    spaces: list[tuple[int, int]],
) -> None:
    home, first, two, repeated = spaces
    underlay = Underlay(home[1])
    try:
        await underlay.open()
        await underlay.plug(1, first[1])
        address = await underlay.plug(2, two[1])
        with udp(first) as sender:
            with udp(two) as receiver:
                receiver.bind((str(address), PORT))
                sender.sendto(b"hello", (str(address), PORT))  # the neighbour is known now
                assert receiver.recv(10) == b"hello"
            await underlay.unplug(2)
            assert await underlay.plug(2, repeated[1]) == address
            with udp(repeated) as receiver:
                receiver.bind((str(address), PORT))
                # The kernel enables a new bridge port asynchronously. A changed MAC address would
                # still fail, because the sender's ARP entry is valid for at least 15 s.
                deadline = time.monotonic() + 5
                while not arrived(receiver, sender, address, 1):
                    assert time.monotonic() < deadline
                    await asyncio.sleep(0.05)
    finally:
        await underlay.remove()
        underlay.close()


async def test_packets_to_one_peer_are_delayed_where_the_kernel_can_else_refused_by_name(
    spaces: list[tuple[int, int]],
) -> None:
    home, first, two, three = spaces
    underlay = Underlay(home[1])
    try:
        await underlay.open()
        for number, space in enumerate((first, two, three), 1):
            await underlay.plug(number, space[1])
        slow, quick = address_of(2), address_of(3)
        refused = ""
        try:
            await underlay.delay(first[1], {slow: 300.0})
        except Unsupported as error:
            refused = error.message
        if refused:
            assert f"cannot delay packets to {slow}" in refused
            assert "netem" in refused
            pytest.skip(f"refused as it should be; delays are seen elsewhere: {refused}")
        with udp(first) as sender, udp(two) as late, udp(three) as early:
            late.bind((str(slow), PORT))
            early.bind((str(quick), PORT))
            for _ in range(2):  # once for the neighbours to be known
                sender.sendto(b"x", (str(slow), PORT))
                sender.sendto(b"x", (str(quick), PORT))
                assert early.recv(10) == b"x"
                late.setblocking(False)
                with pytest.raises(BlockingIOError):
                    late.recv(10)  # sent first, still on its way
                late.settimeout(10)
                assert late.recv(10) == b"x"
        if shutil.which("tc") is not None:
            assert "delay 300ms" in on(first, "tc", "qdisc", "show", "dev", "eth0")
        await underlay.delay(first[1], {})
        assert "netem" not in on(first, "tc", "qdisc", "show", "dev", "eth0")
    finally:
        underlay.close()


def test_more_peers_than_there_are_bands_are_refused() -> None:
    many = {address_of(number): 10.0 for number in range(1, DELAYED_MAX + 2)}
    with pytest.raises(InvalidParameter, match="the limit is 15"):
        delay_messages(1, many)


def test_three_thousand_nodes_have_addresses_of_their_own() -> None:
    addresses = {address_of(number) for number in range(1, 3001)}
    assert len(addresses) == 3000
    assert all(address in SUBNET for address in addresses)
    assert not addresses & {SUBNET.network_address, SUBNET.broadcast_address, GATEWAY}
