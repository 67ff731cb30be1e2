"""The records of Docker's embedded DNS server for one container, and upstream forwarding."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Protocol

from labkit.base.dockerapi.ids import short_id
from labkit.host.engine.networks.model import Endpoint, Network
from labkit.host.network.namespaces import open_namespace

if TYPE_CHECKING:
    from labkit.host.engine.model.container import Container
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.netlink.sockets import Address


# In the second file, systemd-resolved lists the servers behind its stub at 127.0.0.53.
_RESOLV_CONF = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf")
_DOCKER_FALLBACK = ("8.8.8.8", "8.8.4.4")


class _ExternalNames(Protocol):
    async def resolve(self, query: bytes) -> bytes | None: ...


def dns_names(container: Container, endpoint: Endpoint) -> tuple[str, ...]:
    """Return a container's DNS names on a user-defined network: name, aliases, ID, hostname."""
    names = [container.name, *(endpoint.settings.aliases or ()), short_id(container.id)]
    if container.config.hostname:
        names.append(container.config.hostname)
    return tuple(dict.fromkeys(names))


def runs_own_dns(container: Container) -> bool:
    """Return whether the container declares its own DNS server (EXPOSE 53, -p …:53)."""
    ports = (*(container.config.exposed_ports or ()), *(container.host.port_bindings or ()))
    return any(port.partition("/")[0] == "53" for port in ports)


def register_dns_names(network: Network, endpoint: Endpoint) -> None:
    """Add an endpoint's names to the network's DNS records."""
    if network.has_dns and endpoint.live is not None:
        for name in {name.lower() for name in endpoint.live.dns_names}:
            network.directory.setdefault(name, []).append(endpoint)


def unregister_dns_names(network: Network, endpoint: Endpoint) -> None:
    """Remove an endpoint's names from the network's DNS records."""
    if endpoint.live is None:
        return
    for name in {name.lower() for name in endpoint.live.dns_names}:
        holders = network.directory.get(name, [])
        if endpoint in holders:
            holders.remove(endpoint)
        if not holders:
            network.directory.pop(name, None)


def machine_resolvers() -> list[str]:
    """Return the machine's name servers, or those behind its stub resolver on the loopback."""
    servers: list[str] = []
    for path in _RESOLV_CONF:
        try:
            with open(path, encoding="utf-8", errors="replace") as file:
                lines = [line.split() for line in file]
        except OSError:
            continue
        servers = [fields[1] for fields in lines if len(fields) > 1 and fields[0] == "nameserver"]
        if any(not text.startswith("127.") for text in servers):
            break
    return servers


def reachable_resolvers() -> tuple[str, ...]:
    """Return the name servers for a container that asks them itself, as on the default bridge.

    It cannot reach the machine's loopback, where systemd-resolved and dnsmasq listen. If there is
    no other server, the result is Docker's fallback.
    """
    servers = machine_resolvers()
    others = tuple(text for text in servers if not text.startswith("127.") and text != "::1")
    return others or (_DOCKER_FALLBACK if servers else ())


async def query_machine_resolvers(data: bytes) -> bytes | None:
    """Send a DNS query to the machine's name servers; return None if none responds."""
    from labkit.host.network.dns.server import query_resolvers

    return await query_resolvers(machine_resolvers(), data, _machine_socket)


class ContainerNames:
    """The DNS names that one container can resolve. Implements the DNS server's NameLookup."""

    def __init__(
        self,
        container: Container,
        networks: NetworkTable,
        plumbing: BridgeDriver | None,
        way_out: _ExternalNames,
    ) -> None:
        self._container = container
        self._networks = networks
        self._plumbing = plumbing
        self._uplink = way_out

    def _dns_endpoints(self) -> Iterator[tuple[Network, Endpoint]]:
        for endpoint in self._networks.endpoints_of(self._container.id).values():
            network = self._networks.by_id.get(endpoint.network_id)
            if network is not None and network.has_dns and endpoint.live is not None:
                yield network, endpoint

    def _link_target(self, endpoint: Endpoint, name: str) -> str | None:
        """Return the container that a link alias of this endpoint refers to, if any."""
        for entry in endpoint.settings.links or ():
            target, _, alias = entry.partition(":")
            if (alias or target.rpartition("/")[2]).lower() == name:
                return target.lstrip("/").lower()
        return None

    def addresses(self, name: str) -> Sequence[Address] | None:
        """Return the addresses of a name on the first of the container's networks that has it."""
        for network, endpoint in self._dns_endpoints():
            key = name
            # Docker also resolves NAME.NETWORK. Names may contain dots, so the whole name is tried
            # first.
            suffix = f".{network.name.lower()}"
            if key not in network.directory and key.endswith(suffix):
                key = key.removesuffix(suffix)
            key = self._link_target(endpoint, key) or key
            if key in network.services:
                return network.services[key]
            holders = network.directory.get(key)
            if holders:
                return [
                    address
                    for holder in holders
                    if holder.live is not None
                    for address in holder.live.addresses
                ]
        return None

    def name_of(self, address: Address) -> str | None:
        """Return the reverse DNS name of an address: `web.shop` for container web on
        network shop.
        """
        for network, _ in self._dns_endpoints():
            if network.pool_of(address) is None:
                continue
            for holder in network.endpoints.values():
                if holder.live is not None and address in holder.live.addresses:
                    return f"{holder.live.dns_names[0]}.{network.name}"
        return None

    # -- forwarding ----------------------------------------------------

    async def forward(self, data: bytes) -> bytes | None:
        """Forward a query to the container's `--dns` servers from inside it, or to the machine's.

        Nothing is forwarded if all of the container's networks are internal.
        """
        from labkit.host.network.dns.server import query_resolvers

        if all(network.internal for network, _ in self._dns_endpoints()):
            return None
        servers = self._container.host.dns
        if servers:
            return await query_resolvers(servers, data, self._container_socket)
        response = await self._uplink.resolve(data)
        if response is not None:
            return response
        return await query_machine_resolvers(data)

    async def _container_socket(self, server: str) -> socket.socket:
        plumbing, shim = self._plumbing, self._container.shim
        if plumbing is None or shim is None:
            raise OSError("the container is not running")
        namespace = open_namespace(shim.init_pid)
        try:
            return await plumbing.socket(namespace, _family(server), socket.SOCK_DGRAM)
        finally:
            os.close(namespace)


def _family(server: str) -> int:
    return socket.AF_INET6 if ":" in server else socket.AF_INET


async def _machine_socket(server: str) -> socket.socket:
    await asyncio.sleep(0)
    sock = socket.socket(_family(server), socket.SOCK_DGRAM)
    sock.setblocking(False)
    return sock
