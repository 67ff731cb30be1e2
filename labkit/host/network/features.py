"""Probes for the optional network features of the kernel."""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from ipaddress import IPv4Address

from labkit.host.network.netlink import netem, rtnetlink
from labkit.host.network.netlink.sockets import Message, NetlinkError, NetlinkSocket
from labkit.host.network.overlay import ipsec


def probe_features() -> list[str]:
    """Return which of ipsec, ipvlan, macvlan, netem and wireguard work in this network namespace.

    Each is tried on a temporary link, because a module may be loaded on first use.
    """
    name = f"lk{secrets.token_hex(4)}"
    features = ["ipsec"] if ipsec.is_supported() else []
    with NetlinkSocket() as sock:
        sock.send([rtnetlink.add_link(name, "veth", up=False)])
        parent = rtnetlink.index_of(name)
        try:
            for kind in ("ipvlan", "macvlan", "wireguard"):
                if _is_accepted(
                    sock, [rtnetlink.add_link(f"{name}p", kind, parent=parent, up=False)]
                ):
                    sock.send([rtnetlink.delete_link(rtnetlink.index_of(f"{name}p"))])
                    features.append(kind)
            if _is_accepted(sock, netem.messages(parent, {IPv4Address("192.0.2.1"): 1})):
                features.append("netem")
        finally:
            sock.send([rtnetlink.delete_link(parent)])
    return sorted(features)


def _is_accepted(sock: NetlinkSocket, messages: Iterable[Message]) -> bool:
    try:
        sock.send(list(messages))
    except NetlinkError:
        return False
    return True
