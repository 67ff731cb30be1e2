"""Network endpoints: validating their settings, allocating addresses and describing links."""

from __future__ import annotations

import ipaddress
import json
from collections.abc import Mapping
from dataclasses import replace
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Forbidden, InvalidParameter, NotFound
from labkit.host.engine.model.host_config import EndpointConfig
from labkit.host.engine.networks.dns import dns_names, unregister_dns_names
from labkit.host.engine.networks.interface_options import (
    check_interface,
    interface_name,
    interface_sysctls,
    link_addresses,
)
from labkit.host.engine.networks.model import Endpoint, EndpointAllocation, Network
from labkit.host.network.ipam import mac_for, random_mac

if TYPE_CHECKING:
    from labkit.host.engine.core.records import Write
    from labkit.host.engine.model.container import Container, Definition
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.attachments import Attachment
    from labkit.host.network.netlink.sockets import Address


def endpoints_for(networks: NetworkTable, definition: Definition) -> dict[str, Endpoint]:
    """Return the endpoints that a new container requests, its main network first."""
    if definition.config.network_disabled:
        return {"none": Endpoint(definition.id, "none", "", EndpointConfig())}
    mode = definition.host.network_mode
    if mode.startswith("container:"):
        return {}
    main = "bridge" if mode in ("", "default") else mode
    requested: dict[str, EndpointConfig] = {}
    for key, settings in (definition.networking.endpoints or {}).items():
        network = networks.get(main if key == "default" else key)
        name = network.name if network is not None else (main if key == "default" else key)
        requested[name] = settings or EndpointConfig()
    main_network = networks.get(main)
    main_name = main_network.name if main_network is not None else main
    ordered = {main_name: requested.pop(main_name, EndpointConfig()), **requested}
    if definition.config.mac_address and not ordered[main_name].mac_address:
        # Clients of API 1.43 and earlier send it in Config.
        ordered[main_name] = replace(ordered[main_name], mac_address=definition.config.mac_address)
    if len(ordered) > 1 and not {"host", "none"}.isdisjoint(ordered):
        raise InvalidParameter(
            "conflicting options: cannot attach both user-defined and non-user-defined "
            "network-modes"
        )
    return {
        name: Endpoint(
            definition.id,
            name,
            network.id if (network := networks.get(name)) is not None else "",
            settings,
        )
        for name, settings in ordered.items()
    }


def check_endpoints(networks: NetworkTable, endpoints: Mapping[str, Endpoint]) -> None:
    """Validate the endpoints' settings. A missing network is left for the start to report."""
    for endpoint in endpoints.values():
        network = networks.get(endpoint.network_id or endpoint.network_name)
        if network is not None:
            check_settings(network, endpoint.settings)


def requested_address(settings: EndpointConfig, version: int) -> Address | None:
    text = (settings.ipam_config or {}).get(f"IPv{version}Address")
    if not text:
        return None
    try:
        address = ipaddress.ip_address(str(text))
    except ValueError:
        address = None
    if address is None or address.version != version:
        raise InvalidParameter(f"invalid endpoint settings:\ninvalid IPv{version} address: {text}")
    return address


def check_settings(network: Network, settings: EndpointConfig) -> None:
    """Check the requested addresses and aliases by Docker's rules. Raises InvalidParameter."""
    requested = [
        parsed for version in (4, 6) if (parsed := requested_address(settings, version)) is not None
    ]
    prefix = f"invalid config for network {network.name}: invalid endpoint settings:\n"
    try:
        check_interface(settings)
    except InvalidParameter as error:
        raise InvalidParameter(f"{prefix}{error.message}", hint=error.hint) from None
    if network.is_built_in:
        if requested:
            raise InvalidParameter(
                f"{prefix}user specified IP address is supported on user defined networks only"
            )
        if settings.aliases:
            raise InvalidParameter(
                f"{prefix}network-scoped aliases are only supported for user-defined networks"
            )
    for address in requested:
        pools = [pool for pool in network.pools if pool.subnet.version == address.version]
        if not any(pool.is_user_chosen for pool in pools):
            raise InvalidParameter(
                f"{prefix}user specified IP address is supported only when connecting to networks "
                "with user configured subnets",
                hint=f"docker network create --subnet=… {quote(network.name)}",
            )
        if network.pool_of(address) is None:
            raise InvalidParameter(f"{prefix}no configured subnet contains IP address {address}")
    if settings.mac_address:
        _check_mac(settings.mac_address)


def _check_mac(text: str) -> None:
    octets = text.replace("-", ":").split(":")
    is_valid = len(octets) == 6 and all(
        len(octet) == 2 and all(c in "0123456789abcdefABCDEF" for c in octet) for octet in octets
    )
    if not is_valid:
        raise InvalidParameter(f"invalid MAC address: {text}")


def endpoint_rows(container: str, endpoints: Mapping[str, Endpoint]) -> list[Write]:
    """Return the SQL statements that store these endpoints."""
    return [
        (
            "INSERT OR REPLACE INTO endpoints VALUES (?, ?, ?)",
            (container, name, json.dumps(endpoint.to_json())),
        )
        for name, endpoint in endpoints.items()
    ]


def network_of(networks: NetworkTable, endpoint: Endpoint) -> Network:
    if endpoint.network_id:
        network = networks.by_id.get(endpoint.network_id)
    else:
        network = networks.get(endpoint.network_name)
    if network is None:
        reference = endpoint.network_id or endpoint.network_name
        command = f"docker network create {quote(endpoint.network_name)}"
        raise NotFound(
            f"failed to set up container networking: network {reference} not found",
            hint=f"run `{command}`, then create the container again",
        )
    if network.config_only:
        raise Forbidden(f"cannot attach to configuration-only network {network.name}")
    endpoint.network_id = network.id
    return network


def require_networks(networks: NetworkTable, container: Container) -> None:
    """Raise NotFound unless all of the container's networks exist."""
    for endpoint in networks.endpoints_of(container.id).values():
        network_of(networks, endpoint)


def allocate(
    container: Container, network: Network, endpoint: Endpoint, number: int
) -> EndpointAllocation:
    """Allocate the addresses and names of one endpoint. On failure nothing stays allocated."""
    from labkit.host.network.bridge_driver import new_veth_name

    allocated: list[Address] = []
    by_version: dict[int, Any] = {4: None, 6: None}
    try:
        for version, enabled in ((4, network.enable_ipv4), (6, network.enable_ipv6)):
            pool = network.pool(version)
            if pool is None or not enabled:
                continue
            requested = requested_address(endpoint.settings, version)
            if requested is not None:
                pool = network.pool_of(requested) or pool
            by_version[version] = pool.allocate(container.id, requested)
            allocated.append(by_version[version])
    except BaseException:
        for address in allocated:
            release_address(network, address, container.id)
        raise
    base = by_version[4] or by_version[6]
    mac = endpoint.settings.mac_address.replace("-", ":").lower()
    if not mac and base is not None:
        mac = mac_for(base) if _has_derived_mac(network, endpoint) else random_mac()
    interface = interface_name(endpoint.settings) or f"{network.interface_prefix}{number}"
    live = EndpointAllocation(
        new_id(), by_version[4], by_version[6], mac, interface, new_veth_name()
    )
    if network.has_dns:
        live.dns_names = dns_names(container, endpoint)
    return live


def _has_derived_mac(network: Network, endpoint: Endpoint) -> bool:
    """Return whether other nodes must be able to compute the MAC address from the IP address.

    Unlike in Docker, that includes a fixed address on a bridge that the user has named. Exercises
    build overlays by hand that way, and work that was handed in spells out those MAC addresses.
    """
    if network.driver == "overlay":
        return True
    is_fixed = requested_address(endpoint.settings, 4) is not None
    return is_fixed and "com.docker.network.bridge.name" in network.options


def release_address(network: Network, address: Address, owner: str) -> None:
    pool = network.pool_of(address)
    if pool is not None:
        pool.release(address, owner)


def attachment(network: Network, live: EndpointAllocation, settings: EndpointConfig) -> Attachment:
    from labkit.host.network.attachments import Attachment

    prefixes = [
        f"{address}/{pool.subnet.prefixlen}"
        for address in live.addresses
        if (pool := network.pool_of(address)) is not None
    ]
    link_local = link_addresses(settings)
    kind = "veth" if network.bridge else network.driver
    return Attachment(
        live.interface,
        (*prefixes, *link_local),
        live.mac,
        host_name=live.host_name,
        bridge=network.bridge,
        mtu=network.mtu,
        isolated=not network.option("com.docker.network.bridge.enable_icc", default=True),
        has_ipv6=live.v6 is not None or any(":" in cidr for cidr in link_local),
        parent=network.options.get("parent", ""),
        kind=kind,
        mode=network.options.get(f"{kind}_mode", ""),
        sysctls=interface_sysctls(settings, live.interface),
        is_announced=network.driver == "bridge",
    )


def main_endpoint(networks: NetworkTable, container: str) -> tuple[Network, Endpoint] | None:
    """Return the endpoint with the default route: by priority, then dual-stack, then name."""
    candidates = [
        (network, endpoint)
        for endpoint in networks.endpoints_of(container).values()
        if endpoint.live is not None
        and (network := networks.by_id.get(endpoint.network_id)) is not None
        and not network.internal
        and network.driver != "overlay"  # its bridge only leads to the other nodes
        and any(pool.gateway is not None for pool in network.pools)
    ]
    if not candidates:
        return None
    return min(
        candidates,
        key=lambda pair: (
            -pair[1].settings.gateway_priority,
            not (pair[1].live and pair[1].live.v4 and pair[1].live.v6),
            pair[0].name,
        ),
    )


def gateways(networks: NetworkTable, container: str) -> list[Address]:
    main = main_endpoint(networks, container)
    if main is None:
        return []
    network, endpoint = main
    live = endpoint.live
    assert live is not None
    addresses = [
        pool.gateway
        for address in live.addresses
        if (pool := network.pool_of(address)) is not None and pool.gateway is not None
    ]
    # A link-local address needs its interface as the scope.
    return [
        ipaddress.ip_address(f"{gateway}%{live.interface}")
        if gateway.version == 6 and gateway.is_link_local
        else gateway
        for gateway in addresses
    ]


def release_endpoint(networks: NetworkTable, endpoint: Endpoint) -> EndpointAllocation | None:
    """Release an endpoint's addresses, names and ports, and return its former allocation."""
    network = networks.by_id.get(endpoint.network_id)
    live, endpoint.ports = endpoint.live, ()
    if network is not None:
        unregister_dns_names(network, endpoint)
        network.endpoints.pop(endpoint.container, None)
        if live is not None:
            for address in live.addresses:
                release_address(network, address, endpoint.container)
    endpoint.live = None
    return live
