"""The data types of networks and endpoints, and their stored form."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from labkit.host.engine.model.go_json import read, write
from labkit.host.engine.model.host_config import EndpointConfig
from labkit.host.network.ipam import Pool

if TYPE_CHECKING:
    from labkit.host.network.netlink.sockets import Address


BUILT_IN = ("bridge", "host", "none")
GATEWAY_BRIDGE = "docker_gwbridge"
"""The bridge through which containers on overlay networks reach the outside (gateway.py)."""


@dataclass(slots=True)
class EndpointAllocation:
    """The addresses and names that an endpoint holds while its container runs."""

    endpoint_id: str
    v4: ipaddress.IPv4Address | None
    v6: ipaddress.IPv6Address | None
    mac: str
    interface: str
    """The interface name inside the container, such as eth0."""
    host_name: str
    """The name of the veth peer on the lab host, such as veth1a2b3c4."""
    dns_names: tuple[str, ...] = ()

    @property
    def addresses(self) -> tuple[Address, ...]:
        return tuple(address for address in (self.v4, self.v6) if address is not None)

    def to_json(self) -> dict[str, Any]:
        return {
            "endpoint_id": self.endpoint_id,
            "v4": str(self.v4 or ""),
            "v6": str(self.v6 or ""),
            "mac": self.mac,
            "interface": self.interface,
            "host_name": self.host_name,
            "dns_names": list(self.dns_names),
        }

    @classmethod
    def from_json(cls, found: Mapping[str, Any]) -> EndpointAllocation:
        return cls(
            found["endpoint_id"],
            ipaddress.IPv4Address(found["v4"]) if found["v4"] else None,
            ipaddress.IPv6Address(found["v6"]) if found["v6"] else None,
            found["mac"],
            found["interface"],
            found["host_name"],
            tuple(found["dns_names"]),
        )


@dataclass(slots=True)
class Endpoint:
    """A container's endpoint on one network: its settings and, while it runs, its allocation."""

    container: str
    network_name: str
    """The network's name as the user gave it, which is the key in NetworkSettings.Networks."""
    network_id: str
    """The network's ID, or "" if the network did not exist when the container was created."""
    settings: EndpointConfig
    live: EndpointAllocation | None = None
    ports: tuple[dict[str, Any], ...] = ()
    """The container's published ports, if this endpoint carries them (see Publisher)."""

    def to_json(self) -> dict[str, Any]:
        return {
            "name": self.network_name,
            "network": self.network_id,
            "settings": write(self.settings),
            "live": None if self.live is None else self.live.to_json(),
            "ports": list(self.ports),
        }

    @classmethod
    def from_json(cls, container: str, found: Mapping[str, Any]) -> Endpoint:
        return cls(
            container,
            found["name"],
            found["network"],
            read(EndpointConfig, found["settings"]),
            None if found["live"] is None else EndpointAllocation.from_json(found["live"]),
            tuple(found["ports"]),
        )


@dataclass(slots=True, eq=False)
class Network:
    """One network of a host."""

    id: str
    name: str
    driver: str
    created_ns: int
    pools: list[Pool] = field(default_factory=list)
    options: dict[str, str] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    ipam_driver: str = "default"
    ipam_options: dict[str, str] | None = None
    scope: str = "local"
    internal: bool = False
    attachable: bool = False
    ingress: bool = False
    enable_ipv4: bool = True
    enable_ipv6: bool = False
    config_only: bool = False
    config_from: str = ""
    removing: bool = False
    endpoints: dict[str, Endpoint] = field(default_factory=dict)
    """The active endpoints, by container ID."""
    directory: dict[str, list[Endpoint]] = field(default_factory=dict)
    """The endpoints for each lowercase DNS name; used only on networks with embedded DNS."""
    services: dict[str, list[Address]] = field(default_factory=dict)
    """DNS names that belong to no single container: a service's virtual IP, a stack's tasks."""

    @property
    def is_built_in(self) -> bool:
        return self.name in BUILT_IN

    @property
    def has_dns(self) -> bool:
        """True if containers resolve each other by name: not on the default bridge, host
        or none.
        """
        return not self.is_built_in and self.name != GATEWAY_BRIDGE

    @property
    def bridge(self) -> str:
        """The bridge's name on the lab host; empty for drivers without one."""
        if self.driver not in ("bridge", "overlay"):
            return ""
        return self.options.get("com.docker.network.bridge.name") or f"br-{self.id[:12]}"

    @property
    def mtu(self) -> int:
        """The network's MTU, or 0 for the kernel's default."""
        text = self.options.get("com.docker.network.driver.mtu", "0")
        return int(text) if text.isdecimal() else 0

    @property
    def interface_prefix(self) -> str:
        """The prefix of interface names inside containers."""
        return self.options.get("com.docker.network.container_iface_prefix") or "eth"

    def option(self, name: str, *, default: bool) -> bool:
        """Return the value of a boolean option, given its full name."""
        text = self.options.get(name, "")
        return default if not text else text.strip().lower() in ("1", "t", "true")

    def gateway(self, version: int) -> Address | None:
        """Return the gateway of the first pool of an IP version."""
        pool = self.pool(version)
        return None if pool is None else pool.gateway

    def pool(self, version: int) -> Pool | None:
        return next((pool for pool in self.pools if pool.subnet.version == version), None)

    def pool_of(self, address: Address) -> Pool | None:
        return next((pool for pool in self.pools if address in pool.subnet), None)

    def to_json(self) -> dict[str, Any]:
        """Return the form stored in the database."""
        return {
            "id": self.id,
            "name": self.name,
            "driver": self.driver,
            "created_ns": self.created_ns,
            "pools": [{**pool.to_json(), "user": pool.is_user_chosen} for pool in self.pools],
            "options": self.options,
            "labels": self.labels,
            "ipam_driver": self.ipam_driver,
            "ipam_options": self.ipam_options,
            "scope": self.scope,
            "internal": self.internal,
            "attachable": self.attachable,
            "ingress": self.ingress,
            "enable_ipv4": self.enable_ipv4,
            "enable_ipv6": self.enable_ipv6,
            "config_only": self.config_only,
            "config_from": self.config_from,
        }

    @classmethod
    def from_json(cls, found: Mapping[str, Any]) -> Network:
        """Build a Network from the result of `to_json`."""
        values = {key: value for key, value in found.items() if key != "pools"}
        pools = [
            Pool(
                ipaddress.ip_network(entry["Subnet"]),
                ipaddress.ip_address(entry["Gateway"]) if "Gateway" in entry else None,
                ipaddress.ip_network(entry["IPRange"]) if "IPRange" in entry else None,
                {
                    name: ipaddress.ip_address(text)
                    for name, text in entry.get("AuxiliaryAddresses", {}).items()
                },
                is_user_chosen=entry["user"],
            )
            for entry in found["pools"]
        ]
        return cls(**values, pools=pools)
