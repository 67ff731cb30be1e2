"""VXLAN devices (vxlan(8), RFC 7348), which carry overlay traffic between hosts.

Learning and flooding are off. The device answers ARP from its neighbour table and sends each frame
to the host listed in its forwarding database (FDB).
"""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Mapping
from typing import NamedTuple

from labkit.host.network.attachments import write_sysctl
from labkit.host.network.ipam import mac_for
from labkit.host.network.netlink.rtnetlink import (
    add_address,
    add_link,
    add_neighbour,
    delete_address,
    delete_link,
    delete_neighbour,
    index_of,
    list_addresses,
    list_links,
    mac_bytes,
)
from labkit.host.network.netlink.sockets import (
    NLM_F_CREATE,
    NLM_F_REPLACE,
    Message,
    NetlinkSocket,
    attribute,
    parse_attributes,
)

# linux/if_link.h: IFLA_VXLAN_…
_ID, _LOCAL, _LEARNING, _PORT, _PROXY = 1, 4, 7, 15, 11
# linux/neighbour.h
_NDA_DST, _NDA_LLADDR = 1, 2
_NTF_SELF, _NTF_MASTER, _NUD_PERMANENT = 0x02, 0x04, 0x80
_AF_BRIDGE = 7
_RTM_NEWNEIGH, _RTM_DELNEIGH, _RTM_GETNEIGH = 28, 29, 30

Tunnel = Mapping[ipaddress.IPv4Address, ipaddress.IPv4Address]
"""The host of each remote overlay address."""


class VxlanEntry(NamedTuple):
    """A VXLAN device's neighbour and forwarding entry for one overlay address."""

    address: str
    """Empty for a MAC address without an IP address."""
    mac: str
    host: str
    """The host to which its frames are sent; empty if unknown."""


class Device(NamedTuple):
    """A VXLAN device as the kernel reports it, created by the engine or by a user."""

    name: str
    vni: int
    port: int
    bridge: str
    """The bridge to which it is attached, if any."""
    addresses: list[ipaddress.IPv4Interface]
    """The host's own addresses on the device or on its bridge."""
    is_up: bool = True


def list_devices() -> list[Device]:
    """Return the VXLAN devices in this thread's namespace."""
    with NetlinkSocket() as sock:
        links, addresses = list_links(sock), list_addresses(sock)
    names = {link.index: link.name for link in links}
    devices = []
    for link in links:
        if link.kind != "vxlan":
            continue
        settings = parse_attributes(link.data)
        (vni,) = struct.unpack("=I", settings[_ID])
        (port,) = struct.unpack("!H", settings[_PORT])
        own = [address for index, address in addresses if index in (link.index, link.master)]
        devices.append(Device(link.name, vni, port, names.get(link.master, ""), own, link.is_up))
    return devices


def device_of(network: str) -> str:
    """Return the name of an overlay's VXLAN device."""
    return f"vx-{network[:12]}"


def read_tunnel(name: str) -> list[VxlanEntry]:
    """Return a VXLAN device's neighbour and FDB entries; empty if the device is missing."""
    index = index_of(name)
    if not index:
        return []
    with NetlinkSocket() as sock:
        neighbours, forwarding = (
            [
                # struct ndmsg has 12 bytes, with the interface index at 4.
                parse_attributes(body, 12)
                for kind, body in sock.dump(_list_neighbours(family))
                if kind == _RTM_NEWNEIGH and struct.unpack_from("=i", body, 4)[0] == index
            ]
            for family in (socket.AF_INET, _AF_BRIDGE)
        )
    hosts: dict[bytes, list[str]] = {}  # the default entry has one for each peer
    for attributes in forwarding:
        if len(attributes.get(_NDA_DST, b"")) == 4:
            host = socket.inet_ntoa(attributes[_NDA_DST])
            hosts.setdefault(attributes[_NDA_LLADDR], []).append(host)
    addresses = {
        attributes[_NDA_LLADDR]: socket.inet_ntoa(attributes[_NDA_DST])
        for attributes in neighbours
        if len(attributes.get(_NDA_LLADDR, b"")) == 6
    }
    return sorted(
        VxlanEntry(addresses.get(mac, ""), mac.hex(":"), host)
        for mac in hosts.keys() | addresses.keys()
        for host in hosts.get(mac, [""])
    )


def _list_neighbours(family: int) -> Message:
    body = struct.pack("=BxxxiHBB", family, 0, 0, 0, 0)
    return Message(_RTM_GETNEIGH, 0, body, "list neighbours")


def _device(name: str, vni: int, port: int, local: str, mtu: int, master: int) -> Message:
    """Build the request for a VXLAN device (a VTEP) that is a port of the bridge `master`."""
    data = (
        attribute(_ID, struct.pack("=I", vni)),  # the overlay's number, in each packet
        attribute(_LOCAL, socket.inet_aton(local)),  # the outer source address
        attribute(_LEARNING, b"\0"),  # off: packets add nothing to the forwarding database
        attribute(_PROXY, b"\1"),  # on: the device answers ARP requests from its neighbour table
        attribute(_PORT, struct.pack("!H", port)),  # the outer UDP port
    )
    return add_link(name, "vxlan", data=data, mtu=mtu, master=master)


def _forwarding(kind: int, index: int, mac: str, host: str, flags: int) -> Message:
    body = struct.pack("=BxxxiHBB", _AF_BRIDGE, index, _NUD_PERMANENT, _NTF_SELF, 0)
    body += attribute(_NDA_LLADDR, mac_bytes(mac)) + attribute(_NDA_DST, socket.inet_aton(host))
    return Message(kind, flags, body, f"forward {mac} to {host}")


def _delete_bridge_fdb_entry(index: int, mac: str) -> Message:
    """Build a request to delete a MAC from the bridge's FDB, since it may now be local."""
    body = struct.pack("=BxxxiHBB", _AF_BRIDGE, index, _NUD_PERMANENT, _NTF_MASTER, 0)
    body += attribute(_NDA_LLADDR, mac_bytes(mac))
    return Message(_RTM_DELNEIGH, 0, body, f"delete the bridge FDB entry of {mac}", (errno.ENOENT,))


def sync_tunnel(
    name: str,
    vni: int,
    port: int,
    local: str,
    mtu: int,
    bridge: str,
    now: Tunnel,
    before: Tunnel | None,
) -> None:
    """Ensure that the device exists on its bridge, and replace the entries `before` with `now`.

    Runs in the host's network namespace. Raises NetlinkError. If `before` is None, a device left by
    an earlier process is recreated.
    """
    with NetlinkSocket() as sock:
        index = index_of(name)
        if index and before is None:
            sock.send([delete_link(index)])
            index = 0
        if not index:
            sock.send([_device(name, vni, port, local, mtu, index_of(bridge))])
            index, before = index_of(name), {}
        before = before or {}
        messages: list[Message] = []
        # `before` and `now` map the address of each remote container to that of its node.
        for address in before:
            if address not in now:
                mac = mac_for(address)
                messages.append(delete_neighbour(index, address))
                messages.append(_forwarding(_RTM_DELNEIGH, index, mac, str(before[address]), 0))
                messages.append(_delete_bridge_fdb_entry(index, mac))
        for address, host in now.items():
            if before.get(address) != host:
                mac, flags = mac_for(address), NLM_F_CREATE | NLM_F_REPLACE
                # The neighbour table leads from the IP to the MAC address, and the forwarding
                # database from there to the node.
                messages.append(add_neighbour(index, address, mac))
                messages.append(_forwarding(_RTM_NEWNEIGH, index, mac, str(host), flags))
        if messages:
            sock.send(messages)


def sync_bridge_addresses(
    bridge: str, now: set[ipaddress.IPv4Address], before: set[ipaddress.IPv4Address]
) -> None:
    """Replace a bridge's additional addresses `before` with `now`."""
    # Hairpin traffic is intended here, so do not send ICMP redirects.
    for name in ("all", bridge):
        write_sysctl(f"net/ipv4/conf/{name}/send_redirects", "0")
    index = index_of(bridge)
    messages = [delete_address(index, f"{address}/32") for address in before - now]
    messages += [add_address(index, f"{address}/32") for address in now]
    if messages:
        with NetlinkSocket() as sock:
            sock.send(messages)


def remove_tunnel(name: str) -> None:
    """Remove a VXLAN device, if it exists."""
    index = index_of(name)
    if index:
        with NetlinkSocket() as sock:
            sock.send([delete_link(index)])
