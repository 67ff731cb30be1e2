"""The conntrack entries of services: their translations, and their cleanup.

A TCP connection to a removed backend ends by itself. A UDP flow would keep going to the removed
backend for as long as the client sends.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Collection
from ipaddress import IPv4Address

from labkit.host.network.netlink.sockets import (
    NETLINK_NETFILTER,
    Message,
    NetlinkSocket,
    attribute,
    parse_attributes,
)

# linux/netfilter/nfnetlink_conntrack.h
_GET, _DELETE = 1 << 8 | 1, 1 << 8 | 2
_ORIGINAL, _REPLY = 1, 2
_IP, _PROTOCOL = 1, 2
_UDP = 17

Ends = tuple[str, int, str, int]
"""A packet's source, source port, destination and destination port."""


def list_translations() -> dict[Ends, Ends]:
    """Return the ends of each connection after DNAT, by its ends before.

    Runs in the host's network namespace. Raises NetlinkError.
    """
    family = struct.pack("!BBH", socket.AF_INET, 0, 0)
    translations = {}
    with NetlinkSocket(NETLINK_NETFILTER) as sock:
        for _, body in sock.dump(Message(_GET, 0, family, "list connections")):
            attributes = parse_attributes(body, len(family))
            original, reply = _ends(attributes[_ORIGINAL]), _ends(attributes[_REPLY])
            if original[2:] != reply[:2]:
                translations[original] = reply[2:] + reply[:2]
    return translations


def _ends(data: bytes) -> Ends:
    attributes = parse_attributes(data)
    addresses, ports = parse_attributes(attributes[_IP]), parse_attributes(attributes[_PROTOCOL])
    # CTA_IP_V4_SRC and _DST; CTA_PROTO_SRC_PORT and _DST_PORT, which ICMP lacks.
    return (
        socket.inet_ntoa(addresses[1]),
        int.from_bytes(ports.get(2, b"")),
        socket.inet_ntoa(addresses[2]),
        int.from_bytes(ports.get(3, b"")),
    )


def delete_udp_flows(backends: Collection[IPv4Address]) -> None:
    """Delete the conntrack entries of UDP flows that were DNATed to these addresses.

    Runs in the host's network namespace. Raises NetlinkError.
    """
    family = struct.pack("!BBH", socket.AF_INET, 0, 0)
    removed_backends = {address.packed for address in backends}
    with NetlinkSocket(NETLINK_NETFILTER) as sock:
        stale = []
        for _, body in sock.dump(Message(_GET, 0, family, "list connections")):
            attributes = parse_attributes(body, len(family))
            original, reply = (parse_attributes(attributes[end]) for end in (_ORIGINAL, _REPLY))
            # CTA_IP_V4_DST, CTA_IP_V4_SRC and CTA_PROTO_NUM. After DNAT, replies come from the
            # backend instead of the original destination.
            target = parse_attributes(original[_IP]).get(2)
            source = parse_attributes(reply[_IP]).get(1)
            protocol = parse_attributes(original[_PROTOCOL]).get(1)
            if protocol == bytes([_UDP]) and source in removed_backends and source != target:
                stale.append(attribute(_ORIGINAL | 0x8000, attributes[_ORIGINAL]))
        if stale:
            what = "delete a conntrack entry"
            sock.send(
                [Message(_DELETE, 0, family + entry, what, (errno.ENOENT,)) for entry in stale]
            )
