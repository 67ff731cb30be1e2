"""Kernel encryption of overlays: the ESP tunnels as XFRM states and policies.

VXLAN device → 198.18.99.102 → policy for this network and node → ESP on the underlay → …

Each network has its own keys and is identified by the VNI in the VXLAN header: nftables marks a
frame with its VNI, and policies match that mark. The device `seal0` only holds the tunnel
addresses. A frame without a policy is dropped there and never leaves unencrypted.

The configuration persists while labkitd is down. Constants are from linux/xfrm.h.
"""

from __future__ import annotations

import errno
import hashlib
import socket
import struct
import sys
import time
from collections.abc import Collection, Iterator, Mapping
from ipaddress import IPv4Address
from typing import NamedTuple

from labkit.host.network.firewall import nft
from labkit.host.network.firewall.nft import expr
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import (
    Message,
    NetlinkError,
    NetlinkSocket,
    attribute,
    parse_attributes,
)
from labkit.host.network.overlay.esp import (
    DEVICE,
    SEALED,
    TABLE,
    Keys,
    key_material,
    tunnel_address,
    tunnel_address_requests,
)

_NETLINK_XFRM = 6
_NEWSA, _DELSA, _GETSA, _DELPOLICY, _GETPOLICY, _UPDPOLICY = 0x10, 0x11, 0x12, 0x14, 0x15, 0x19
_TEMPLATE, _AEAD, _MARK, _REPLAY = 5, 18, 21, 23
_ESP, _UDP, _TUNNEL, _IN, _OUT = 50, 17, 1, 0, 1
_NO_LIFETIME_LIMITS = struct.pack("=8Q", *[(1 << 64) - 1] * 4, 0, 0, 0, 0)
_CIPHER = b"rfc4106(gcm(aes))"
_WINDOW = 1024
_HALF_DAY_S, _PACKETS_A_SECOND = 12 * 3600, 80_000
_UNSUPPORTED_ERRNOS = (errno.ENOSYS, errno.ENOENT, errno.EPROTONOSUPPORT, errno.EOPNOTSUPP)

Hosts = Mapping[int, Collection[IPv4Address]]
"""The other nodes on each network, by VNI."""


class _State(NamedTuple):
    """An XFRM security association for one direction between two nodes."""

    source: IPv4Address
    target: IPv4Address
    key: bytes
    number: int
    """The `reqid` by which a policy selects this state."""

    @property
    def spi(self) -> bytes:
        """Return the SPI, which both ends derive from the key and the addresses."""
        digest = hashlib.sha256(
            b"spi" + self.key + self.source.packed + self.target.packed
        ).digest()
        return bytes([digest[0] | 1]) + digest[1:4]  # the first 255 are reserved

    def message(self, *, is_own: bool) -> Message:
        context = self.spi, self.source.packed, self.target.packed
        # The body is a struct xfrm_usersa_info with zeroed counters (32 + 12 bytes), then an
        # xfrm_algo_aead with a 128-bit tag and an xfrm_replay_state_esn.
        material = key_material(self.key, *context)
        # A restarted node may reuse its key. Its peers would reject old sequence numbers as
        # replays, so it starts above them, at a number derived from the time of day.
        first_sequence = int(time.time()) % _HALF_DAY_S * _PACKETS_A_SECOND if is_own else 0
        body = (
            _selector(tunnel_address(self.source), tunnel_address(self.target))
            + _address(self.target) + self.spi + struct.pack("=B3x", _ESP)
            + _address(self.source) + _NO_LIFETIME_LIMITS + bytes(32 + 12)
            + struct.pack("=IIHBBB7x", 0, self.number, socket.AF_INET, _TUNNEL, 0, 0)
            + attribute(_AEAD, struct.pack("=64sII", _CIPHER, len(material) * 8, 128) + material)
            + attribute(_REPLAY, struct.pack("=6I", _WINDOW // 32, first_sequence, 0, 0, 0, _WINDOW)
                        + bytes(_WINDOW // 8))
        )  # fmt: skip
        what = f"add the IPsec state from {self.source} to {self.target}"
        return Message(_NEWSA, 0, body, what, (errno.EEXIST,))


class _Policy(NamedTuple):
    """An XFRM policy, which selects the state for matching packets."""

    source: IPv4Address
    target: IPv4Address
    mark: int
    direction: int
    number: int


def _address(address: IPv4Address | None) -> bytes:
    return (address.packed if address is not None else b"").ljust(16, b"\0")


def _selector(source: IPv4Address, target: IPv4Address, *, source_bits: int = 32) -> bytes:
    ports = bytes(8)
    family = struct.pack("=HBBB3xiI", socket.AF_INET, 32, source_bits, 0, 0, 0)
    return _address(target) + _address(source) + ports + family


def _mark_of(vni: int) -> int:
    """Return the packet mark of a VNI: its bytes in the VXLAN header, read in host order."""
    return int.from_bytes((vni << 8).to_bytes(4, "big"), sys.byteorder)


def _policy(policy: _Policy, local_address: IPv4Address) -> Message:
    """Build a policy request: outbound traffic uses the peer's tunnel; inbound must use ESP."""
    is_out = policy.direction == _OUT
    # Invert `tunnel_address`: all nodes are in one /16, so this node supplies the prefix.
    target = IPv4Address(local_address.packed[:2] + policy.target.packed[2:]) if is_out else None
    template = (
        _address(target) + struct.pack("=IB3xH2x", 0, _ESP, socket.AF_INET)
        + _address(local_address if is_out else None)
        + struct.pack("=IBBBxIII", policy.number, _TUNNEL, 0, 0, *[0xFFFFFFFF] * 3)
    )  # fmt: skip
    body = _policy_selector(policy) + _NO_LIFETIME_LIMITS + bytes(32)
    body += struct.pack("=IIBBBB4x", 0, 0, policy.direction, 0, 0, 0) + attribute(
        _TEMPLATE, template
    )
    return Message(
        _UPDPOLICY, 0, body + _mark_attribute(policy), f"add the IPsec policy for {policy.target}"
    )


def _policy_selector(policy: _Policy) -> bytes:
    return _selector(
        policy.source, policy.target, source_bits=32 if policy.direction == _OUT else 16
    )


def _mark_attribute(policy: _Policy) -> bytes:
    return attribute(_MARK, struct.pack("=II", policy.mark, 0xFFFFFFFF)) if policy.mark else b""


# -- desired state ----------------------------------------------------


def _desired_entries(
    local_address: IPv4Address, keys: Keys, hosts: Hosts
) -> Iterator[_State | _Policy]:
    if not keys:
        return
    yield _Policy(SEALED.network_address, tunnel_address(local_address), 0, _IN, 0)
    for vni, epochs in keys.items():
        # The middle of the three epochs is current; the others allow for clock skew.
        current = sorted(epochs)[len(epochs) // 2]
        for host in hosts.get(vni, ()):
            for epoch, key in epochs.items():
                yield _State(host, local_address, key, 0)
                if epoch == current:
                    reqid = vni << 3 | epoch & 7
                    yield _State(local_address, host, key, reqid)
                    yield _Policy(
                        tunnel_address(local_address),
                        tunnel_address(host),
                        _mark_of(vni),
                        _OUT,
                        reqid,
                    )


def sync_encryption(own: IPv4Address, keys: Keys, hosts: Hosts) -> None:
    """Install states and policies for these nodes, and delete all others.

    Runs in the host's network namespace. Raises NetlinkError, OSError.
    """
    _ensure_device(own)
    desired = list(_desired_entries(own, keys, hosts))
    states = {(entry.target, entry.spi): entry for entry in desired if isinstance(entry, _State)}
    policies = {entry for entry in desired if isinstance(entry, _Policy)}
    with NetlinkSocket(_NETLINK_XFRM) as sock:
        current_states, current_policies = set(_states(sock)), set(_policies(sock))
        # Add the new states, then the policies that use them, and only then delete the old ones.
        sock.send(
            [
                entry.message(is_own=entry.source == own)
                for state_id, entry in states.items()
                if state_id not in current_states
            ]
        )
        sock.send([_policy(entry, own) for entry in policies - current_policies])
        # A policy that differs only in its reqid was updated in place and must not be deleted.
        retained = {entry[:4] for entry in policies}
        sock.send(
            [_delete_policy(entry) for entry in current_policies if entry[:4] not in retained]
        )
        sock.send([_delete_state(*state_id) for state_id in current_states - states.keys()])


def _delete_state(target: IPv4Address, spi: bytes) -> Message:
    body = _address(target) + spi + struct.pack("=HBx", socket.AF_INET, _ESP)
    return Message(_DELSA, 0, body, f"delete an IPsec state for {target}", (errno.ESRCH,))


def _delete_policy(policy: _Policy) -> Message:
    body = (
        _policy_selector(policy)
        + struct.pack("=IB3x", 0, policy.direction)
        + _mark_attribute(policy)
    )
    return Message(
        _DELPOLICY, 0, body, f"delete the IPsec policy for {policy.target}", (errno.ENOENT,)
    )


def _ensure_device(local_address: IPv4Address) -> None:
    """Create the device that holds the tunnel addresses: a bridge without ports."""
    with NetlinkSocket() as sock:
        if not rtnetlink.index_of(DEVICE):
            sock.send([rtnetlink.add_bridge(DEVICE)])
        sock.send(tunnel_address_requests(rtnetlink.index_of(DEVICE), local_address))


# -- current state ----------------------------------------------------


def _states(sock: NetlinkSocket) -> Iterator[tuple[IPv4Address, bytes]]:
    """Yield the target and SPI of each XFRM state that labkit installed."""
    for _, body in sock.dump(Message(_GETSA, 0, b"", "list the kernel's keys")):
        # struct xfrm_usersa_info: sel.saddr is at 16, id.daddr at 56 and id.spi at 72.
        if IPv4Address(body[16:20]) in SEALED:
            yield IPv4Address(body[56:60]), body[72:76]


def _policies(sock: NetlinkSocket) -> Iterator[_Policy]:
    for _, body in sock.dump(Message(_GETPOLICY, 0, b"", "list the kernel's policies")):
        target, source = IPv4Address(body[:4]), IPv4Address(body[16:20])
        if target in SEALED and source in SEALED:
            # struct xfrm_userpolicy_info has 168 bytes, with dir at 160; in xfrm_user_tmpl, reqid
            # is at 44.
            attributes = parse_attributes(body, 168)
            (mark,) = struct.unpack_from("=I", attributes.get(_MARK, bytes(8)))
            (reqid,) = struct.unpack_from("=I", attributes.get(_TEMPLATE, bytes(64)), 44)
            yield _Policy(source, target, mark, body[160], reqid)


def is_supported() -> bool:
    """Return whether the kernel supports ESP with AES-GCM. Runs in a host's network namespace."""
    # Addresses reserved for documentation (RFC 5737), so the probe affects no real traffic.
    test_addresses = IPv4Address("192.0.2.1"), IPv4Address("192.0.2.2")
    probe = _State(*test_addresses, bytes(32), 0)
    try:
        with NetlinkSocket(_NETLINK_XFRM) as sock:
            sock.send([probe.message(is_own=False)])
            sock.send([_delete_state(probe.target, probe.spi)])
    except NetlinkError as error:
        if error.code in _UNSUPPORTED_ERRNOS:
            return False
        raise
    except OSError:
        return False
    return True


def mark(numbers: Collection[int]) -> None:
    """Mark the frames of these VNIs for their policies, and drop those received unencrypted."""
    messages: list[Message] = [nft.add_table(*TABLE), nft.delete_table(*TABLE)]
    vxlan = [
        expr.meta("nfproto"), expr.cmp(b"\2"), expr.meta("l4proto"), expr.cmp(bytes([_UDP])),
        expr.payload("transport", 2, 2), expr.cmp(struct.pack("!H", 4789)),
    ]  # fmt: skip
    elements = [nft.Element((number << 8).to_bytes(4, "big")) for number in sorted(numbers)]
    messages += [
        nft.add_table(*TABLE),
        nft.add_set(*TABLE, "networks", [(4, 4)], identifier=1),
        nft.add_elements(*TABLE, "networks", elements),
        nft.add_chain(*TABLE, "in-clear", kind="filter", hook="prerouting", priority=-300),
        nft.add_rule(
            *TABLE, "in-clear",
            [
                # Only a packet that IPsec has decrypted has a secpath.
                expr.meta("secpath"), expr.cmp(b"\0"), *vxlan,
                expr.payload("transport", 12, 4), expr.lookup("networks"),
                expr.counter(), expr.verdict(nft.DROP),
            ],
        ),
        # A route chain repeats the route and policy lookup when the mark changes.
        nft.add_chain(*TABLE, "by-network", kind="route", hook="output", priority=-150),
        nft.add_rule(
            *TABLE, "by-network",
            [
                *vxlan, expr.payload("network", 16, 2), expr.cmp(SEALED.network_address.packed[:2]),
                expr.payload("transport", 12, 4), expr.set_meta("mark"),
            ],
        ),
    ]  # fmt: skip
    with nft.open_socket() as sock:
        nft.commit(sock, messages)


def remove() -> None:
    """Delete all states and policies when the host leaves its last encrypted network."""
    with NetlinkSocket(_NETLINK_XFRM) as sock:
        sock.send([_delete_policy(policy) for policy in _policies(sock)])
        sock.send([_delete_state(*state_id) for state_id in _states(sock)])
