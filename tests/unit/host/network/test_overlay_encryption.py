"""Encrypted overlays: what passes between two nodes, and what does not."""

from __future__ import annotations

import os
from ipaddress import IPv4Address

from labkit.cluster.swarm.overlay_keys import ROTATION_S, keys_of
from labkit.host.network.overlay.esp import Inbound, Outbound, tunnel_address

ALPHA, BETA = IPv4Address("192.168.99.101"), IPv4Address("192.168.99.102")
KEY = os.urandom(32)


def packet(text: bytes, source: IPv4Address = ALPHA) -> bytes:
    """Enough of an IP header to say from whom to whom."""
    return bytes(12) + tunnel_address(source).packed + tunnel_address(BETA).packed + text


def two_nodes() -> tuple[Outbound, Inbound]:
    inbound = Inbound(BETA.packed)
    inbound.set_keys({4097: {7: KEY}})
    return Outbound(KEY, 7, ALPHA.packed, BETA.packed), inbound


def test_a_packet_is_encrypted_and_decrypts_to_the_original() -> None:
    here, remote = two_nodes()
    for size in range(9):
        plain = packet(b"open-letter" + bytes(size))
        sent = here.seal(plain)
        assert b"letter" not in sent
        assert len(sent) % 4 == 0
        assert len(sent) - len(plain) <= 37
        assert remote.open(ALPHA.packed, sent) == plain


def test_replayed_tampered_and_foreign_packets_are_dropped() -> None:
    here, remote = two_nodes()
    first, second, third = (here.seal(packet(b"%d" % number)) for number in range(3))
    assert remote.open(ALPHA.packed, first) is not None
    assert remote.open(ALPHA.packed, first) is None
    assert remote.open(ALPHA.packed, third) is not None
    assert remote.open(ALPHA.packed, second) is not None, "late, and for the first time"
    assert remote.open(ALPHA.packed, second) is None
    fourth = here.seal(packet(b"4"))
    assert remote.open(ALPHA.packed, fourth[:-1] + bytes([fourth[-1] ^ 1])) is None
    assert remote.open(IPv4Address("192.168.99.103").packed, fourth) is None
    assert remote.open(ALPHA.packed, here.seal(packet(b"", IPv4Address("192.168.99.9")))) is None
    stranger = Outbound(os.urandom(32), 7, ALPHA.packed, BETA.packed)
    assert remote.open(ALPHA.packed, stranger.seal(packet(b"x"))) is None
    assert remote.open(ALPHA.packed, b"short") is None


def test_keys_change_while_packets_of_the_old_ones_are_under_way() -> None:
    import base64

    secret = base64.b64encode(os.urandom(32)).decode()
    now = 10 * ROTATION_S + 5.0
    today, tomorrow = keys_of(secret, now), keys_of(secret, now + ROTATION_S)
    assert list(today) == ["9", "10", "11"]
    assert {key for key in today if key in tomorrow} == {"10", "11"}
    assert all(today[key] == tomorrow[key] for key in ("10", "11"))
    assert len(set(today.values())) == 3
    assert keys_of("", now) == {}

    old = base64.b64decode(today["10"])
    inbound = Inbound(BETA.packed)
    inbound.set_keys({1: {int(epoch): base64.b64decode(key) for epoch, key in today.items()}})
    late = Outbound(old, 10, ALPHA.packed, BETA.packed)
    first, second, third = (late.seal(packet(b"x")) for _ in range(3))
    assert inbound.open(ALPHA.packed, first) is not None
    inbound.set_keys({1: {int(epoch): base64.b64decode(key) for epoch, key in tomorrow.items()}})
    assert inbound.open(ALPHA.packed, second) is not None
    assert inbound.open(ALPHA.packed, first) is None, "a repeated packet stays one"
    inbound.set_keys({1: {12: os.urandom(32)}})
    assert inbound.open(ALPHA.packed, third) is None
