"""The network service of one host: create, list, inspect and remove networks and their bridges.

A network is stored before its bridge is created and deleted after the bridge is removed, so a crash
in between never leaves a bridge without an owner. NetworkSandboxes and NetworkConnector attach
containers to networks.
"""

from __future__ import annotations

import asyncio
import ipaddress
import json
import time
from collections.abc import Iterable, Mapping
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import new_id, short_id
from labkit.base.errors import Conflict, Forbidden, InvalidParameter, SystemFailure
from labkit.base.network.address_ranges import NODES, RESERVED
from labkit.base.types import JsonDict
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.model.filters import (
    Filters,
    check_names,
    check_until,
    matches_prune_filters,
)
from labkit.host.engine.networks.model import BUILT_IN, GATEWAY_BRIDGE, Endpoint, Network
from labkit.host.engine.networks.port_bindings import recorded_rules
from labkit.host.engine.networks.presentation import matches, network_json
from labkit.host.engine.networks.validation import network_from, unsupported_options
from labkit.host.network.ipam import (
    DEFAULT_POOLS,
    Pool,
    Subnet,
    choose_subnet,
    choose_subnet_of_size,
    choose_subnet_v6,
    first_gateway,
    is_size_only,
    mac_for,
)
from labkit.host.network.machine_routes import machine_routes

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.settings import Settings
    from labkit.host.engine.networks.connect import NetworkConnector
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.network.attachments import BridgeSpec
    from labkit.host.network.bridge_driver import BridgeDriver


def bridge_spec(network: Network) -> BridgeSpec | None:
    """Return the spec of the network's bridge, or None if it has no bridge."""
    from labkit.host.network.attachments import BridgeSpec
    from labkit.host.network.firewall.rules import BridgeRules

    if not network.bridge or network.config_only:
        return None
    gateways = tuple(
        f"{pool.gateway}/{pool.subnet.prefixlen}"
        for pool in network.pools
        if pool.gateway is not None and not _is_without_address(network, pool.subnet.version)
    )
    rules = BridgeRules(
        network.bridge,
        tuple(pool.subnet for pool in network.pools),
        is_internal=network.internal,
        masquerade=network.option("com.docker.network.bridge.enable_ip_masquerade", default=True),
    )
    v4 = network.gateway(4)
    mac = mac_for(v4) if v4 is not None else ""
    return BridgeSpec(rules, gateways, mtu=network.mtu, mac=mac)


def _is_without_address(network: Network, version: int) -> bool:
    """Return whether the bridge gets no address: it is `isolated`, or the gateway is elsewhere."""
    mode = network.options.get(f"com.docker.network.bridge.gateway_mode_ipv{version}")
    inhibited = network.option("com.docker.network.bridge.inhibit_ipv4", default=False)
    return mode == "isolated" or (version == 4 and inhibited)


_PRUNE_FILTERS = frozenset({"until", "label", "label!"})
_DEFAULT_BRIDGE_OPTIONS = {
    "com.docker.network.bridge.default_bridge": "true",
    "com.docker.network.bridge.enable_icc": "true",
    "com.docker.network.bridge.enable_ip_masquerade": "true",
    "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",  # noqa: S104 - Docker's own value
    "com.docker.network.bridge.name": "docker0",
    "com.docker.network.driver.mtu": "1500",
}


class Networks:
    """The service that creates, lists and removes the networks of one host."""

    def __init__(
        self,
        networks: NetworkTable,
        containers: ContainerTable,
        records: Records,
        events: EventLog,
        settings: Settings,
        plumbing: BridgeDriver | None,
        connecting: NetworkConnector,
        *,
        seed: bytes,
    ) -> None:
        self._networks = networks
        self._containers = containers
        self._records = records
        self._events = events
        self._settings = settings
        self._plumbing = plumbing
        """The kernel interface; None in hollow mode and in unit tests of the engine."""
        self._seed = seed
        """The seed for this host's private IPv6 subnets."""
        self._lock = asyncio.Lock()
        self.connect = connecting.connect
        self.disconnect = connecting.disconnect

    # -- opening ----------------------------------------------------

    async def open(self) -> None:
        """Create the built-in networks, and reconcile the lab host's links and rules with
        the rows.
        """
        await self._create_built_in()
        for endpoint in self._networks.endpoints():
            self._reserve_addresses(endpoint)
        if self._plumbing is None:
            return
        specs = [
            spec for network in self._networks.by_id.values() if (spec := bridge_spec(network))
        ]
        live = [stored for stored in self._networks.endpoints() if stored.live is not None]
        veths = [endpoint.live.host_name for endpoint in live if endpoint.live is not None]
        rules = [rule for endpoint in live for rule in recorded_rules(endpoint)]
        await self._plumbing.open(specs, rules, veths)

    def _default_pools(self) -> Iterable[ipaddress.IPv4Network]:
        """Return the address pools of daemon.json, or Docker's defaults."""
        return self._settings.subnets() or DEFAULT_POOLS

    def _routes(self) -> list[ipaddress.IPv4Network]:
        """Return the ranges that a new bridge should not hide from containers."""
        return [*RESERVED, *machine_routes()] if self._plumbing is not None else []

    def _free_subnet(self) -> ipaddress.IPv4Network:
        return choose_subnet(
            self._networks.subnets(), [NODES], self._default_pools(), self._routes()
        )

    def _free_subnet_like(self, requested: Subnet, network: Network) -> Subnet:
        """Return a subnet for a request that gives only a size. Raises InvalidParameter."""
        pools: list[Subnet] = list(self._default_pools())
        if requested.version == 6:
            pools = [choose_subnet_v6((), self._seed).supernet(new_prefix=48)]
        taken = [*self._networks.subnets(), NODES, *(pool.subnet for pool in network.pools)]
        try:
            return choose_subnet_of_size(requested.prefixlen, [*taken, *self._routes()], pools)
        except InvalidParameter:  # a VPN may route all pools
            return choose_subnet_of_size(requested.prefixlen, taken, pools)

    async def _create_built_in(self) -> None:
        rows = []
        for name, driver in zip(BUILT_IN, ("bridge", "host", "null"), strict=True):
            if name in self._networks.by_name:
                continue
            network = Network(new_id(), name, driver, time.time_ns())
            if name == "bridge":
                network.options = dict(_DEFAULT_BRIDGE_OPTIONS)
                subnet = self._free_subnet()
                network.pools = [Pool(subnet, subnet.network_address + 1)]
            self._networks.add(network)
            rows.append(self._insert_statement(network))
        if rows:
            await self._records.write(*rows)

    def _reserve_addresses(self, endpoint: Endpoint) -> None:
        """Reserve the addresses that were in use when the engine died, until recovery
        checks them.
        """
        network = self._networks.by_id.get(endpoint.network_id)
        if network is None or endpoint.live is None:
            return
        for address in endpoint.live.addresses:
            pool = network.pool_of(address)
            if pool is not None:
                pool.taken[address] = endpoint.container

    @staticmethod
    def _insert_statement(network: Network) -> tuple[str, tuple[Any, ...]]:
        return (
            "INSERT OR REPLACE INTO networks VALUES (?, ?)",
            (network.id, json.dumps(network.to_json())),
        )

    # -- create ----------------------------------------------------

    async def create(self, body: Mapping[str, Any], *, swarm_id: str = "") -> JsonDict:
        """Create a network (POST /networks/create) and return `{"Id", "Warning"}`.

        With `swarm_id`, it is this host's instance of that swarm-scoped network.
        """
        async with self._lock:
            network = network_from(body, self._networks.find, self._networks.by_name.__contains__)
            if swarm_id:
                network.id, network.scope = swarm_id, "swarm"
            self._allocate_pools(network)
            await self._check_driver(network)
            event = self._events.make("network", "create", network.id, self._attributes(network))
            self._networks.add(network)
            try:
                # Store it first: a bridge without a row is removed at the next start.
                await self._records.write(
                    self._insert_statement(network), EventLog.insert_statement(event)
                )
                spec = bridge_spec(network)
                if spec is not None and self._plumbing is not None:
                    try:
                        await self._plumbing.add_bridge(spec)
                    except BaseException:
                        await self._delete_row(network)
                        raise
            except BaseException:
                self._networks.remove(network)
                raise
            self._events.publish(event)
        warnings = unsupported_options(network)
        return {"Id": network.id, "Warning": "; ".join(warnings)}

    async def adopt(self, network: Network) -> None:
        """Add a network that is defined elsewhere, such as an overlay, unless its ID exists.

        Raises Conflict if another network has its name.
        """
        async with self._lock:
            if network.id in self._networks.by_id:
                return
            if network.name in self._networks.by_name:
                raise Conflict(f"network with name {network.name} already exists on this host")
            self._networks.add(network)
            try:
                await self._records.write(self._insert_statement(network))
                spec = bridge_spec(network)
                if spec is not None and self._plumbing is not None:
                    await self._plumbing.add_bridge(spec)
            except BaseException:
                self._networks.remove(network)
                await self._delete_row(network)
                raise

    def _allocate_pools(self, network: Network) -> None:
        """Choose the subnets and gateways that the request omits. Raises Forbidden on an
        overlap.
        """
        used = self._networks.subnets()
        for pool in network.pools:
            if is_size_only(pool.subnet) and not network.config_only:
                pool.subnet = self._free_subnet_like(pool.subnet, network)
            for other in used:
                if other.version == pool.subnet.version and pool.subnet.overlaps(other):
                    holder = next(
                        existing.name
                        for existing in self._networks.by_id.values()
                        if any(existing_pool.subnet == other for existing_pool in existing.pools)
                    )
                    raise Forbidden(
                        "invalid pool request: Pool overlaps with other one on this address space",
                        hint=f"{pool.subnet} overlaps {other} of network {holder}",
                    )
        if network.config_only:
            return
        if network.enable_ipv4 and network.pool(4) is None:
            network.pools.insert(0, Pool(self._free_subnet(), None))
        if network.enable_ipv6 and network.pool(6) is None:
            seed = self._seed
            network.pools.append(Pool(choose_subnet_v6(used, seed), None))
        for pool in network.pools:
            if pool.gateway is None:
                pool.gateway = first_gateway(pool)
        self._check_bridge(network)

    def _check_bridge(self, network: Network) -> None:
        for other in self._networks.by_id.values():
            if network.bridge and other.bridge == network.bridge and not other.config_only:
                raise Forbidden(
                    f"cannot create network {network.id} ({network.bridge}): conflicts with "
                    f"network {other.id} ({other.bridge}): networks have same bridge name"
                )

    async def _check_driver(self, network: Network) -> None:
        if network.driver not in ("macvlan", "ipvlan") or self._plumbing is None:
            return
        parent = network.options.get("parent", "")
        network.options = {**network.options, "parent": parent or self._plumbing.default_parent}
        await self._plumbing.check_lan(network.driver, network.options["parent"])

    async def _delete_row(self, network: Network) -> None:
        await self._records.write_irreversible(("DELETE FROM networks WHERE id = ?", (network.id,)))

    # -- remove, prune ----------------------------------------------------

    async def remove(self, reference: str) -> None:
        """Remove a network (DELETE /networks/X)."""
        async with self._lock:
            await self._remove(self._networks.find(reference))

    async def _remove(self, network: Network) -> None:
        if network.is_built_in:
            raise Forbidden(f"{network.name} is a pre-defined network and cannot be removed")
        if network.endpoints:
            command = f"docker network disconnect {quote(network.name)} CONTAINER"
            active_endpoints = ", ".join(
                f'name:"{self._container_name(key)}" id:"{short_id(endpoint.live.endpoint_id)}"'
                for key, endpoint in network.endpoints.items()
                if endpoint.live is not None
            )
            raise Forbidden(
                f"error while removing network: network {network.name} has active endpoints "
                f"({active_endpoints})",
                hint=f"run `{command}`, or stop the containers first",
            )
        for other in self._networks.by_id.values():
            if other.config_from == network.name:
                raise Forbidden(f"configuration network {network.name!r} is in use")
        network.removing = True
        try:
            spec = bridge_spec(network)
            if spec is not None and self._plumbing is not None:
                await self._plumbing.remove_bridge(spec)
            event = self._events.make("network", "destroy", network.id, self._attributes(network))
            await self._records.write_irreversible(
                ("DELETE FROM networks WHERE id = ?", (network.id,)),
                EventLog.insert_statement(event),
            )
        except BaseException:
            network.removing = False
            raise
        self._networks.remove(network)
        self._events.publish(event)

    async def prune(self, filters: Filters | None = None) -> JsonDict:
        """Remove the networks that no running container uses (POST /networks/prune)."""
        prune_filters = dict(filters or {})
        check_names(prune_filters, _PRUNE_FILTERS)
        check_until(prune_filters)
        now_ns = time.time_ns()
        removed = []
        async with self._lock:
            networks = tuple(self._networks.by_id.values())
            has_overlays = any(network.scope != "local" for network in networks)
            for network in networks:
                if (
                    network.is_built_in
                    or network.endpoints
                    or network.ingress
                    or network.scope != "local"
                    or (has_overlays and network.name == GATEWAY_BRIDGE)
                    or not matches_prune_filters(
                        prune_filters, network.labels, network.created_ns, now_ns
                    )
                ):
                    continue
                try:
                    await self._remove(network)
                except (Forbidden, SystemFailure):
                    continue
                removed.append(network.name)
        await self._events.emit("network", "prune", "", {"reclaimed": "0"})
        return {"NetworksDeleted": removed or None}

    # -- list, inspect ----------------------------------------------------

    def _container_name(self, identifier: str) -> str:
        container = self._containers.by_id.get(identifier)
        return container.name if container is not None else ""

    def list(self, filters: Filters | None = None) -> list[JsonDict]:
        """List networks (GET /networks)."""
        list_filters = dict(filters or {})
        rows = [
            network_json(network)
            for network in self._networks.by_id.values()
            if matches(network, list_filters, is_used=bool(network.endpoints))
        ]
        return sorted(rows, key=lambda row: str(row["Name"]))

    def inspect(self, reference: str) -> JsonDict:
        """Return the details of a network (GET /networks/X)."""
        network = self._networks.find(reference)
        names = {key: self._container_name(key) for key in network.endpoints}
        return network_json(network, names)

    @staticmethod
    def _attributes(network: Network, **extra: str) -> dict[str, str]:
        return {"name": network.name, "type": network.driver, **extra}

    # -- DNS names of services ----------------------------------------------------

    def set_service(self, reference: str, name: str, addresses: Iterable[Any]) -> None:
        """Set the addresses of a service's DNS name on a network; no addresses removes the name."""
        network = self._networks.find(reference)
        service_addresses = list(addresses)
        if service_addresses:
            network.services[name.lower()] = service_addresses
        else:
            network.services.pop(name.lower(), None)
