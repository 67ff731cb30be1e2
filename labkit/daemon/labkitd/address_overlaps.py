"""The address overlaps that the lab cannot avoid, for `labkit doctor`.

Stored networks and clusters keep their addresses wherever the machine goes, and `--subnet` is
taken as given.
"""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

from labkit.base.network import address_ranges as ranges
from labkit.host.isolation.findings import Finding
from labkit.host.network.machine_routes import machine_routes

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


_FINDING_NAME = "addresses"
_FIXED_RANGES = {
    ranges.FIRST_NODES: "nodes",
    ranges.LOAD_BALANCERS: "load balancers",
    ranges.SERVICES: ranges.RESERVED[ranges.SERVICES],
    ranges.PODS: ranges.RESERVED[ranges.PODS],
    ranges.TUNNELS: ranges.RESERVED[ranges.TUNNELS],
}
_HIDES_SERVERS = (
    "while the lab uses these addresses, containers cannot reach outside servers that have them"
)


def examine_addresses(engine: Engine) -> Iterator[Finding]:
    """Yield a finding for each range of the lab that overlaps a route, or another of its ranges."""
    routes = [route for route in machine_routes() if not _is_route_to_node(route)]
    for subnet, purpose in _FIXED_RANGES.items():
        if route := next(filter(subnet.overlaps, routes), None):
            message = f"{subnet}, for {purpose}, overlaps this machine's route to {route}"
            yield Finding(_FINDING_NAME, False, message, _HIDES_SERVERS)
    for network in engine.network_table.by_id.values():
        for pool in network.pools:
            if network.bridge and isinstance(pool.subnet, IPv4Network):
                yield from _examine_network(network.name, pool.subnet, routes)


def _is_route_to_node(route: IPv4Network) -> bool:
    """Return whether a route is one that `labkit kube ip` adds."""
    return route.num_addresses == 1 and route.subnet_of(ranges.NODES)


def _examine_network(
    name: str, subnet: IPv4Network, routes: list[IPv4Network]
) -> Iterator[Finding]:
    fix = "remove the network, and create it with another --subnet"
    if name == "bridge":
        fix = "if containers need those servers: `labkit reset`, which empties the lab"
    if route := next(filter(subnet.overlaps, routes), None):
        message = f"{subnet} of network {name} overlaps this machine's route to {route}"
        yield Finding(_FINDING_NAME, False, message, _HIDES_SERVERS, fix)
    if reserved := next(filter(subnet.overlaps, _FIXED_RANGES), None):
        purpose = _FIXED_RANGES[reserved]
        message = f"{subnet} of network {name} overlaps {reserved}, which is for {purpose}"
        yield Finding(
            _FINDING_NAME, False, message, "while both are in use, one may be unreachable", fix
        )
