"""Layer 2 announcement of service addresses, each owned by one node at a time.

The node adds them to its underlay interface to respond to ARP. On takeover it sends a gratuitous
ARP, so that peers stop using the previous node.
"""

from __future__ import annotations

import ipaddress
import socket
import struct

from labkit.host.network.netlink.rtnetlink import add_address, delete_address, index_of
from labkit.host.network.netlink.sockets import NetlinkSocket

__all__ = ["announce_addresses"]

Address = ipaddress.IPv4Address

_UPLINK = "eth0"
_ARP = 0x0806
_REQUEST = 1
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
        mac = handle.getsockname()[4]
        # An ARP announcement is a request with the address as both sender and target (RFC 5227,
        # 2.3).
        header = struct.pack("!6s6sHHHBBH", _BROADCAST_MAC, mac, _ARP, 1, 0x0800, 6, 4, _REQUEST)
        handle.send(header + mac + address.packed + bytes(6) + address.packed)
