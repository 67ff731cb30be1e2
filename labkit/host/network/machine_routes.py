"""The networks that the machine reaches, which the lab's subnets avoid."""

from __future__ import annotations

from ipaddress import IPv4Network

from labkit.host.network.netlink.rtnetlink import list_routes
from labkit.host.network.netlink.sockets import NetlinkError, NetlinkSocket

_WIDEST_PREFIX = 8
"""A wider route is a default route, or one of the pieces with which a VPN overrides that."""


def machine_routes() -> list[IPv4Network]:
    """Return the routed networks of the calling thread's namespace; none if netlink is refused.

    All tables count, because many VPN clients leave the main one alone.
    """
    try:
        with NetlinkSocket() as handle:
            return [route for route in list_routes(handle) if route.prefixlen >= _WIDEST_PREFIX]
    except (NetlinkError, OSError):
        return []
