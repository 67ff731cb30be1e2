"""Overlays that the kernel encrypts: two hosts, a wire between them, and who listens there."""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest

from labkit.host.network.ipam import mac_for
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkSocket
from labkit.host.network.overlay import ipsec
from labkit.host.network.overlay.esp import OVERLAY_MTU, tunnel_address
from labkit.host.network.overlay.vxlan import sync_tunnel
from tests.lab.host.network.network_lab import on

pytestmark = pytest.mark.root
VNI = 4097
ESP, PACKET_OUTGOING = 50, 4
HOSTS = IPv4Address("192.168.99.101"), IPv4Address("192.168.99.102")
PLACES = IPv4Address("10.0.9.1"), IPv4Address("10.0.9.2")
KEYS = {epoch: os.urandom(32) for epoch in range(5, 10)}
Space = tuple[int, int]


def inside(space: Space, work):
    return NamespaceWorker.run_nowait(space[1], work)


def hold(pair: list[Space], first: int) -> None:
    """Both have the keys of three epochs, of which the middle one holds."""
    keys = {VNI: {epoch: KEYS[epoch] for epoch in range(first, first + 3)}}
    for space, local, other in zip(pair, HOSTS, HOSTS[::-1], strict=False):
        inside(
            space,
            lambda actual_local=local, other=other: ipsec.sync_encryption(
                actual_local, keys, {VNI: {other}}
            ),
        )


@pytest.fixture
def pair(spaces: list[Space]) -> Iterator[list[Space]]:
    """Two hosts on one wire, with an encrypted overlay over it."""
    namespaces = spaces[:2]
    if not inside(namespaces[0], ipsec.is_supported):
        pytest.skip("this kernel has no IPsec (ESP with AES-GCM)")
    result = on(namespaces[0], "ip", "link", "add", "wire", "type", "veth", "peer", "name", "wire",
              "netns", str(namespaces[1][0]))  # fmt: skip
    assert not result
    for index, space in enumerate(namespaces):
        on(space, "ip", "addr", "add", f"{HOSTS[index]}/20", "dev", "wire")
        on(space, "ip", "link", "set", "wire", "up")
        inside(space, lambda: ipsec.mark({VNI}))
    hold(namespaces, 5)

    def overlay(index: int) -> None:
        with NetlinkSocket() as sock:
            sock.send([rtnetlink.add_bridge("shop", mac=mac_for(PLACES[index]), mtu=OVERLAY_MTU)])
            sock.send([rtnetlink.add_address(rtnetlink.index_of("shop"), f"{PLACES[index]}/24")])
        peers = {PLACES[1 - index]: tunnel_address(HOSTS[1 - index])}
        local = str(tunnel_address(HOSTS[index]))
        sync_tunnel("vx", VNI, 4789, local, OVERLAY_MTU, "shop", peers, None)

    for index, space in enumerate(namespaces):
        inside(space, lambda position=index: overlay(position))
    yield namespaces
    for space in namespaces:
        inside(space, ipsec.remove)
        assert not on(space, "ip", "xfrm", "state") + on(space, "ip", "xfrm", "policy")


def letters(pair: list[Space], text: bytes, count: int = 3) -> None:
    """So many go from the first host to the second and back; some before may come to nothing."""

    def listen() -> socket.socket:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.bind((str(PLACES[1]), 0))
        sock.settimeout(1)
        return sock

    sender = inside(pair[0], lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    sender.settimeout(1)
    with inside(pair[1], listen) as receiver, sender:
        came = 0
        for _ in range(60):
            sender.sendto(text, receiver.getsockname())
            try:
                datagram, source = receiver.recvfrom(2000)
                receiver.sendto(datagram, source)
                came += sender.recv(2000) == text
            except TimeoutError:
                continue
            if came == count:
                return
    states = on(pair[0], "ip", "-s", "xfrm", "state") + on(pair[1], "cat", "/proc/net/xfrm_stat")
    raise AssertionError(f"{came} of {count} letters came; {states}")


def wire_of(space: Space) -> socket.socket:
    """Hears what passes a host's end of the wire."""
    everything = socket.htons(3)
    sniffer = inside(space, lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW, everything))
    sniffer.bind(("wire", 0))
    return sniffer


def test_traffic_is_encrypted_on_the_wire_and_keys_rotate(pair: list[Space]) -> None:
    with wire_of(pair[0]) as sniffer:
        letters(pair, b"open letter" * 100)
        hold(pair, 6)
        letters(pair, b"open letter")
        hold(pair[:1], 7)  # the other one's clock is late
        letters(pair, b"open letter")
        received = []
        sniffer.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while True:
                frame, (_, _, direction, *_) = sniffer.recvfrom(4000)
                if direction == PACKET_OUTGOING:  # what comes is heard again when it is decrypted
                    received.append(frame)
    assert (
        len([frame for frame in received if frame[12:14] == b"\x08\x00" and frame[23] == ESP]) >= 9
    )
    assert not [frame for frame in received if b"letter" in frame]


def test_an_unencrypted_vxlan_frame_is_dropped(pair: list[Space]) -> None:
    frame = b"\x08\0\0\0" + VNI.to_bytes(3, "big") + bytes(60)
    with inside(pair[0], lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as stranger:
        stranger.sendto(frame, (str(HOSTS[1]), 4789))
        letters(pair, b"later", 1)
    assert "counter packets 1 " in on(pair[1], "nft", "list", "table", "inet", "labkit-sealed")


def test_without_a_key_no_overlay_traffic_is_sent(pair: list[Space]) -> None:
    """A frame that no policy takes ends at the device behind which the others live."""
    letters(pair, b"first", 1)
    inside(pair[0], lambda: ipsec.sync_encryption(HOSTS[0], {VNI: {6: KEYS[6]}}, {VNI: ()}))
    sender = inside(pair[0], lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    with wire_of(pair[0]) as sniffer, sender:
        sniffer.settimeout(60)
        sender.sendto(b"letter", (str(PLACES[1]), 9))
        sender.sendto(b"the end", (str(HOSTS[1]), 9))
        while b"the end" not in (frame := sniffer.recv(4000)):
            assert b"letter" not in frame
            assert frame[23] != ESP
