"""Announcements that an IP address has a new MAC address, so that peers stop using the old one.

That happens when a node takes over a service address, and when a container gets the address of an
earlier container.
"""

from __future__ import annotations

import ipaddress
import socket
import struct

from labkit.host.network.netlink.rtnetlink import add_address, delete_address, index_of
from labkit.host.network.netlink.sockets import NetlinkSocket

Address = ipaddress.IPv4Address

_UPLINK = "eth0"
_ARP = 0x0806
_IPV6 = 0x86DD
_REQUEST = 1
_NEIGHBOR_ADVERTISEMENT, _OVERRIDE, _TARGET_MAC_OPTION = 136, 0x20, 2
_ALL_NODES = ipaddress.IPv6Address("ff02::1").packed
_ALL_NODES_MAC = bytes.fromhex("333300000001")
_BROADCAST_MAC = b"\xff" * 6


def announce_addresses(now: set[Address], before: set[Address]) -> None:
    """Replace the addresses `before` with `now` in this thread's namespace. Raises NetlinkError."""
    index = index_of(_UPLINK)
    messages = [delete_address(index, f"{address}/32") for address in sorted(before - now)]
    messages += [add_address(index, f"{address}/32") for address in sorted(now)]
    with NetlinkSocket() as sock:
        sock.send(messages)
    for address in sorted(now):
        _announce(address)


def _announce(address: Address) -> None:
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as handle:
        handle.bind((_UPLINK, _ARP))
        handle.send(announcement(address, handle.getsockname()[4]))


def announcement(address: Address | ipaddress.IPv6Address, mac: bytes) -> bytes:
    """Return the Ethernet frame that tells a whole network which interface has `address`."""
    if address.version == 6:
        return _neighbor_advertisement(address.packed, mac)
    # A gratuitous ARP is a request with the address as both sender and target (RFC 5227, 2.3).
    header = struct.pack("!6s6sHHHBBH", _BROADCAST_MAC, mac, _ARP, 1, 0x0800, 6, 4, _REQUEST)
    return header + mac + address.packed + bytes(6) + address.packed


def _neighbor_advertisement(address: bytes, mac: bytes) -> bytes:
    """Return an unsolicited advertisement (RFC 4861, 7.2.6)."""
    kind = bytes([_NEIGHBOR_ADVERTISEMENT, 0])
    body = struct.pack("!B3x16sBB6s", _OVERRIDE, address, _TARGET_MAC_OPTION, 1, mac)
    length = 4 + len(body)
    pseudo_header = address + _ALL_NODES + struct.pack("!II", length, socket.IPPROTO_ICMPV6)
    # The ones' complement sum of 16-bit words is their sum modulo 0xFFFF.
    checksum = -int.from_bytes(pseudo_header + kind + body) % 0xFFFF
    ethernet = struct.pack("!6s6sH", _ALL_NODES_MAC, mac, _IPV6)
    ip = struct.pack("!IHBB", 6 << 28, length, socket.IPPROTO_ICMPV6, 255) + address + _ALL_NODES
    return ethernet + ip + kind + checksum.to_bytes(2) + body
