"""Bridge and interface specifications, and interface setup inside a container."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.base.errors import SystemFailure, Unsupported
from labkit.host.network.firewall.rules import BridgeRules
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import Address, NetlinkSocket


@dataclass(frozen=True, slots=True)
class BridgeSpec:
    """The desired kernel state of one bridge network."""

    rules: BridgeRules
    addresses: tuple[str, ...]
    """The gateway addresses with prefix length, such as `172.18.0.1/16`."""
    mtu: int = 0
    mac: str = ""
    is_adopted: bool = False
    """True for a pre-existing bridge (com.docker.network.bridge.name), which is never removed."""

    @property
    def name(self) -> str:
        return self.rules.bridge


@dataclass(frozen=True, slots=True)
class Attachment:
    """The specification of one network interface of a container."""

    interface: str
    """The interface name inside the container, such as `eth0`."""
    addresses: tuple[str, ...]
    mac: str
    host_name: str = ""
    """The name of the host-side veth on `bridge`, such as `veth1a2b3c4`."""
    bridge: str = ""
    mtu: int = 0
    isolated: bool = False
    has_ipv6: bool = False
    parent: str = ""
    """The parent interface on the host, for macvlan and ipvlan."""
    kind: str = "veth"
    mode: str = ""
    sysctls: tuple[tuple[str, str], ...] = field(default=())
    is_announced: bool = False
    """Whether to announce `mac` on the bridge, where peers may have an earlier container's."""


def write_sysctl(name: str, value: str) -> bool:
    """Set `net/…` in the calling thread's network namespace; False where it cannot be set."""
    try:
        with open(f"/proc/sys/{name}", "w", encoding="ascii") as file:
            file.write(value)
    except OSError:
        return False
    return True


def unsupported_driver_error(driver: str) -> Unsupported:
    """Return the error for a network driver that this kernel lacks."""
    return Unsupported(
        f"cannot create a network with the {driver} driver: this kernel has no {driver}",
        hint="use a bridge network to connect containers on one host",
    )


def configure(inside: NetlinkSocket, item: Attachment) -> None:
    """Set the addresses and sysctls of an interface inside a container, and bring it up."""
    index = rtnetlink.index_of(item.interface)
    if not index:
        raise SystemFailure(
            f"cannot configure {item.interface}: the interface is not in the container"
        )
    if not item.has_ipv6 and os.path.isdir("/proc/sys/net/ipv6"):
        write_sysctl(f"net/ipv6/conf/{item.interface}/disable_ipv6", "1")
    elif item.has_ipv6:
        write_sysctl(f"net/ipv6/conf/{item.interface}/disable_ipv6", "0")
        write_sysctl(f"net/ipv6/conf/{item.interface}/accept_ra", "0")
    if item.kind == "macvlan":  # it can send as soon as it is up, so the kernel announces it
        write_sysctl(f"net/ipv4/conf/{item.interface}/arp_notify", "1")
        write_sysctl(f"net/ipv6/conf/{item.interface}/ndisc_notify", "1")
    for name, value in item.sysctls:
        if not write_sysctl(name, value):
            raise SystemFailure(f"cannot set /proc/sys/{name} to {value}")
    inside.send(
        [
            *(rtnetlink.add_address(index, address) for address in item.addresses),
            rtnetlink.set_link(index, up=True),
        ]
    )


def set_default_routes(inside: NetlinkSocket, gateways: Sequence[Address]) -> None:
    """Add a default route through each gateway, one per IP version."""
    indexes = {"": 0}
    if any(gateway.version == 6 and gateway.scope_id for gateway in gateways):
        indexes |= {link.name: link.index for link in rtnetlink.list_links(inside)}
    inside.send(
        [
            rtnetlink.add_route("0.0.0.0/0", gateway=gateway)
            if gateway.version == 4
            else rtnetlink.add_route("::/0", gateway=gateway, index=indexes[gateway.scope_id or ""])
            for gateway in gateways
        ]
    )
