"""Builders of rtnetlink requests for links, addresses, routes and neighbours.

Each builder returns a Message; send them in batches with NetlinkSocket.send. Interfaces are
identified by index, which is faster than by name and safe if the name is reused. Constants are from
linux/if_link.h, if_bridge.h, veth.h, rtnetlink.h and if_addr.h.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Sequence

from labkit.host.network.netlink.sockets import (
    NLM_F_CREATE,
    NLM_F_EXCL,
    NLM_F_REPLACE,
    Address,
    Link,
    Message,
    NetlinkSocket,
    attribute,
    nested,
    parse_attributes,
    parse_link,
)

RTM_NEWLINK, RTM_DELLINK, RTM_GETLINK, RTM_SETLINK = 16, 17, 18, 19
RTM_NEWADDR, RTM_DELADDR, RTM_GETADDR = 20, 21, 22
RTM_NEWROUTE, RTM_DELROUTE, RTM_GETROUTE = 24, 25, 26
RTM_NEWNEIGH, RTM_DELNEIGH = 28, 29
IFF_UP = 1
IFLA_ADDRESS, IFLA_IFNAME, IFLA_MTU, IFLA_LINK, IFLA_MASTER, IFLA_LINKINFO = 1, 3, 4, 5, 10, 18
IFLA_IFALIAS, IFLA_NET_NS_FD, IFLA_AF_SPEC = 20, 28, 26
IFLA_INFO_KIND, IFLA_INFO_DATA, IFLA_INFO_SLAVE_KIND, IFLA_INFO_SLAVE_DATA = 1, 2, 4, 5
_VETH_INFO_PEER = 1
_IFINFO = struct.Struct("=BxHiII")
_IFADDR = struct.Struct("=BBBBI")
_ROUTE = struct.Struct("=BBBBBBBBI")
_IFA_F_NODAD, _IFA_F_PERMANENT = 0x02, 0x80


def mac_bytes(text: str) -> bytes:
    """Parse a MAC address such as `02:42:ac:11:00:02` into six bytes."""
    return bytes(int(part, 16) for part in text.split(":"))


def _link(index: int = 0, flags: int = 0, change: int = 0) -> bytes:
    return _IFINFO.pack(socket.AF_UNSPEC, 0, index, flags, change)


def _link_attributes(
    *,
    name: str = "",
    mac: str = "",
    mtu: int = 0,
    master: int | None = None,
    namespace: int | None = None,
    alias: str = "",
) -> bytes:
    attributes = b""
    if name:
        attributes += attribute(IFLA_IFNAME, name)
    if mac:
        attributes += attribute(IFLA_ADDRESS, mac_bytes(mac))
    if mtu:
        attributes += attribute(IFLA_MTU, mtu)
    if master is not None:
        attributes += attribute(IFLA_MASTER, master)
    if namespace is not None:
        attributes += attribute(IFLA_NET_NS_FD, namespace)
    if alias:
        attributes += attribute(IFLA_IFALIAS, alias)
    return attributes


def add_link(
    name: str,
    kind: str,
    *,
    data: Sequence[bytes] = (),
    mac: str = "",
    mtu: int = 0,
    master: int | None = None,
    parent: int | None = None,
    namespace: int | None = None,
    index: int = 0,
    up: bool = True,
    alias: str = "",
) -> Message:
    """Build a request to create a virtual link (`vxlan`, `macvlan`…) with the attributes `data`.

    `parent` is the parent link's index; `namespace` is a descriptor of the target namespace.
    """
    body = _link(index, IFF_UP if up else 0, IFF_UP if up else 0)
    body += _link_attributes(
        name=name, mac=mac, mtu=mtu, master=master, namespace=namespace, alias=alias
    )
    if parent is not None:
        body += attribute(IFLA_LINK, parent)
    info = [attribute(IFLA_INFO_KIND, kind)]
    if data:
        info.append(nested(IFLA_INFO_DATA, *data))
    body += nested(IFLA_LINKINFO, *info)
    return Message(RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, body, f"create the {kind} {name}")


def add_bridge(name: str, *, mac: str = "", mtu: int = 0, alias: str = "") -> Message:
    """Build a request to create a bridge that is up and has no spanning tree."""
    return add_link(name, "bridge", mac=mac, mtu=mtu, alias=alias)


def add_veth(
    name: str,
    peer: str,
    *,
    peer_namespace: int | None = None,
    peer_mac: str = "",
    peer_index: int = 0,
    mac: str = "",
    mtu: int = 0,
    master: int | None = None,
    alias: str = "",
) -> Message:
    """Build a request to create a veth pair, with the local end up and attached to `master`.

    `peer_namespace` is a descriptor of the namespace in which the peer is created. A preset
    `peer_index` saves a lookup. The peer starts down, because the kernel cannot bring up a veth
    before it is paired.
    """
    peer_body = _link(peer_index)
    peer_body += _link_attributes(name=peer, mac=peer_mac, mtu=mtu, namespace=peer_namespace)
    body = _link(0, IFF_UP, IFF_UP) + _link_attributes(
        name=name, mac=mac, mtu=mtu, master=master, alias=alias
    )
    body += nested(
        IFLA_LINKINFO,
        attribute(IFLA_INFO_KIND, "veth"),
        nested(IFLA_INFO_DATA, nested(_VETH_INFO_PEER, peer_body)),
    )
    what = f"create the veth pair {name} and {peer}"
    return Message(RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, body, what)


def set_link(
    index: int,
    *,
    up: bool | None = None,
    name: str = "",
    mac: str = "",
    mtu: int = 0,
    master: int | None = None,
    namespace: int | None = None,
    alias: str = "",
) -> Message:
    """Build a request to change a link. `master` 0 detaches it; `namespace` moves it."""
    change = IFF_UP if up is not None else 0
    body = _link(index, IFF_UP if up else 0, change)
    body += _link_attributes(
        name=name, mac=mac, mtu=mtu, master=master, namespace=namespace, alias=alias
    )
    return Message(RTM_NEWLINK, 0, body, f"change interface {index}")


def bridge_port(index: int, *, isolated: bool = False, hairpin: bool = False) -> Message:
    """Build a request to set bridge port flags. Isolated ports cannot reach each other."""
    # IFLA_BRPORT_ISOLATED and IFLA_BRPORT_MODE.
    data = attribute(33, bytes([isolated])) + attribute(4, bytes([hairpin]))
    body = _link(index) + nested(
        IFLA_LINKINFO,
        attribute(IFLA_INFO_SLAVE_KIND, "bridge"),
        nested(IFLA_INFO_SLAVE_DATA, data),
    )
    return Message(RTM_NEWLINK, 0, body, f"set the flags of bridge port {index}")


def disable_port(index: int) -> Message:
    """Build a request that disables learning and flooding on a bridge port and flushes its FDB.

    Setting the port state is not enough: the kernel resets it if the carrier comes up late.
    """
    off = bytes([0])
    # IFLA_BRPORT_LEARNING, _UNICAST_FLOOD, _MCAST_FLOOD and _BCAST_FLOOD; then _FLUSH.
    data = b"".join(attribute(kind, off) for kind in (8, 9, 27, 30)) + attribute(24, b"")
    body = _link(index) + nested(
        IFLA_LINKINFO,
        attribute(IFLA_INFO_SLAVE_KIND, "bridge"),
        nested(IFLA_INFO_SLAVE_DATA, data),
    )
    return Message(RTM_NEWLINK, 0, body, f"disable bridge port {index}")


def delete_link(index: int) -> Message:
    """Build a request to delete a link (and a veth's peer). A missing link is ignored."""
    what = f"remove interface {index}"
    return Message(RTM_DELLINK, 0, _link(index), what, (errno.ENODEV,))


def _address(kind: int, flags: int, index: int, text: str, what: str) -> Message:
    interface = ipaddress.ip_interface(text)
    is_v6 = interface.version == 6
    address_flags = _IFA_F_PERMANENT | (_IFA_F_NODAD if is_v6 else 0)
    body = _IFADDR.pack(
        socket.AF_INET6 if is_v6 else socket.AF_INET,
        interface.network.prefixlen,
        address_flags,
        0,
        index,
    )
    # IFA_LOCAL and IFA_ADDRESS, which differ only on point-to-point links; 4 is IFA_BROADCAST.
    body += attribute(2, interface.ip.packed) + attribute(1, interface.ip.packed)
    if not is_v6 and interface.network.prefixlen < 31:
        body += attribute(4, interface.network.broadcast_address.packed)
    ignore = (errno.EEXIST,) if kind == RTM_NEWADDR else (errno.EADDRNOTAVAIL, errno.ENODEV)
    return Message(kind, flags, body, f"{what} address {text}", ignore)


def add_address(index: int, text: str) -> Message:
    """Build a request to add an address such as `172.18.0.1/16`, unless it exists.

    IPv6 addresses skip duplicate address detection and are usable at once.
    """
    return _address(RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL, index, text, "add")


def delete_address(index: int, text: str) -> Message:
    """Build a request to delete an address. A missing address is ignored."""
    return _address(RTM_DELADDR, 0, index, text, "remove")


def _route(
    kind: int,
    flags: int,
    destination: str,
    gateway: Address | None,
    index: int,
    metric: int,
    *,
    source: Address | None = None,
    table: int = 254,
    route_type: int = 1,
    onlink: bool = False,
) -> Message:
    network = ipaddress.ip_network(destination)
    family = socket.AF_INET6 if network.version == 6 else socket.AF_INET
    # RT_SCOPE_LINK for a direct IPv4 route, RT_SCOPE_HOST for a local one, as ip-route(8) chooses.
    scope = 253 if gateway is None and network.version == 4 and route_type == 1 else 0
    if route_type == 2:
        scope = 254
    # 3 is RTPROT_BOOT, the default of `ip route add`; 4 is RTNH_F_ONLINK. The attributes are
    # RTA_DST, RTA_GATEWAY, RTA_OIF, RTA_PRIORITY and RTA_PREFSRC.
    body = _ROUTE.pack(
        family, network.prefixlen, 0, 0, table, 3, scope, route_type, 4 if onlink else 0
    )
    if network.prefixlen:
        body += attribute(1, network.network_address.packed)
    if gateway is not None:
        body += attribute(5, gateway.packed)
    if index:
        body += attribute(4, index)
    if metric:
        body += attribute(6, metric)
    if source is not None:
        body += attribute(7, source.packed)
    via = f" via {gateway}" if gateway is not None else ""
    verb = "add" if kind == RTM_NEWROUTE else "remove"
    ignore = () if kind == RTM_NEWROUTE else (errno.ESRCH, errno.ENODEV)
    return Message(kind, flags, body, f"{verb} the route to {destination}{via}", ignore)


def add_route(
    destination: str,
    *,
    gateway: Address | None = None,
    index: int = 0,
    metric: int = 0,
    source: Address | None = None,
    table: int = 254,
    route_type: int = 1,
    onlink: bool = False,
) -> Message:
    """Build a request to add a route, replacing any with the same destination and metric.

    `route_type` is RTN_* (1 unicast, 2 local, 6 blackhole, 7 unreachable).
    """
    return _route(
        RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, destination, gateway, index, metric,
        source=source, table=table, route_type=route_type, onlink=onlink,
    )  # fmt: skip


def delete_route(
    destination: str, *, gateway: Address | None = None, index: int = 0, metric: int = 0
) -> Message:
    """Build a request to delete a route. A missing route is ignored."""
    return _route(RTM_DELROUTE, 0, destination, gateway, index, metric)


def add_neighbour(index: int, address: Address, mac: str) -> Message:
    """Build a request to add or replace a permanent neighbour entry (ARP or NDP)."""
    family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
    # struct ndmsg with NUD_PERMANENT and RTN_UNICAST, then NDA_DST and NDA_LLADDR.
    body = struct.pack("=BxxxiHBB", family, index, 0x80, 0, 1)
    body += attribute(1, address.packed) + attribute(2, mac_bytes(mac))
    flags = NLM_F_CREATE | NLM_F_REPLACE
    return Message(RTM_NEWNEIGH, flags, body, f"set the neighbour {address}")


def delete_neighbour(index: int, address: Address) -> Message:
    """Build a request to remove a neighbour entry."""
    family = socket.AF_INET6 if address.version == 6 else socket.AF_INET
    body = struct.pack("=BxxxiHBB", family, index, 0, 0, 0) + attribute(1, address.packed)
    return Message(RTM_DELNEIGH, 0, body, f"delete the neighbour {address}")


def list_links(handle: NetlinkSocket) -> list[Link]:
    """Return every interface in the socket's namespace."""
    request = Message(RTM_GETLINK, 0, _link(), "list interfaces")
    return [parse_link(body) for kind, body in handle.dump(request) if kind == RTM_NEWLINK]


def list_addresses(handle: NetlinkSocket) -> list[tuple[int, ipaddress.IPv4Interface]]:
    """Return each IPv4 address in the socket's namespace, after the index of its interface."""
    request = Message(RTM_GETADDR, 0, _IFADDR.pack(socket.AF_INET, 0, 0, 0, 0), "list addresses")
    addresses = []
    for _, body in handle.dump(request):
        _, prefix_length, _, _, index = _IFADDR.unpack_from(body)
        local = parse_attributes(body, _IFADDR.size)[2]  # IFA_LOCAL
        addresses.append((index, ipaddress.IPv4Interface((local, prefix_length))))
    return addresses


def list_routes(handle: NetlinkSocket) -> list[ipaddress.IPv4Network]:
    """Return the destinations of the IPv4 unicast routes in all tables of a socket's namespace."""
    request = Message(RTM_GETROUTE, 0, _ROUTE.pack(socket.AF_INET, *[0] * 8), "list routes")
    destinations = []
    for _, body in handle.dump(request):
        family, prefix_length, *_, route_type, _ = _ROUTE.unpack_from(body)
        if family == socket.AF_INET and route_type == 1:  # RTN_UNICAST
            address = parse_attributes(body, _ROUTE.size).get(1, bytes(4))  # RTA_DST
            destinations.append(ipaddress.IPv4Network((address, prefix_length)))
    return destinations


def index_of(name: str) -> int:
    """Return the index of interface `name` in this thread's namespace, or 0 if it is missing."""
    try:
        return socket.if_nametoindex(name)
    except OSError:
        return 0
