"""The containers on the lab's overlay networks and users' tunnels, by the names that people see."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.network.port_argument import port_in
from labkit.base.types import JsonDict
from labkit.host.engine.networks.addresses import labels_of
from labkit.host.network.overlay.underlay import GATEWAY, address_of

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


_PREDEFINED_BRIDGES = ("bridge", "docker_gwbridge")
_NO_DEVICE: JsonDict = {
    "is_custom": True,
    "device": "",
    "vni": 0,
    "port": 0,
    "is_up": False,
    "entries": [],
    "address": "",
    "services": {},
    "names": {},
    "ports": [],
}


class Endpoint(NamedTuple):
    """A running container's place on one overlay network."""

    node: str
    container: str
    """Empty for the node itself, which has an address on a tunnel without containers."""
    name: str
    """The container's name without a task's ID, such as `shop.1`."""
    service: str
    pid: int
    started_ns: int
    address: str
    table: JsonDict
    """The network's tables on this node, from `Overlays.tables`."""

    @property
    def place(self) -> str:
        """The container's name in a capture across nodes."""
        return f"{self.node}/{self.container}"

    @property
    def ports(self) -> list[JsonDict]:
        """The published ports that the routing mesh leads to this endpoint."""
        return [port for port in self.table["ports"] if self.address in port["tasks"]]


async def overlay_tables(lab: Lab) -> list[JsonDict]:
    """Return the tables of each overlay network on each node."""
    tables = []
    for overlays in list(lab.commons.overlays.values()):
        tables += await overlays.tables()
    devices = await custom_tables(lab)
    loose_ends = [end for end in tunnel_ends(lab, devices) if not end["is_attached"]]
    return tables + devices + loose_ends


def underlay_addresses(lab: Lab) -> dict[str, str]:
    """Return the address of each node on the underlay, by name."""
    addresses = {name: str(address_of(number)) for number, name in lab.cables.items()}
    return {lab.node: str(GATEWAY), **addresses}


async def custom_tables(lab: Lab) -> list[JsonDict]:
    """Return a table for each VXLAN device that a user has created, on any node."""
    addresses = underlay_addresses(lab)
    tables: list[JsonDict] = []
    for node, engine in {lab.node: lab.engine, **lab.engines}.items():
        for tunnel in await engine.captures.custom_tunnels():
            table = {"node": node, "host": addresses[node], "is_custom": True, **tunnel}
            # The gateway of a bridge network has the same address on every node.
            own = [] if tunnel["network"] else tunnel["addresses"]
            address = own[0].partition("/")[0] if own else ""
            tables.append(table | {"address": address, "services": {}, "names": {}, "ports": []})
    return tables


def tunnel_ends(
    lab: Lab, devices: Sequence[JsonDict], *, with_unbuilt: bool = False
) -> list[JsonDict]:
    """Return a table for each bridge network that a user's tunnel joins, or is meant to join.

    `devices` come from `custom_tables`. Networks belong together if they have the same subnet, so
    an end is also listed while its VXLAN device is detached, or missing (`device` is empty).
    `with_unbuilt` adds networks of the same name on several nodes, none of which has a device yet.
    """
    hosts = underlay_addresses(lab)
    by_subnet: dict[str, list[JsonDict]] = {}
    for node, engine in (
        {lab.node: lab.engine, **lab.engines}.items() if devices or with_unbuilt else ()
    ):
        for network in engine.captures.bridge_networks():
            end = _tunnel_end({"node": node, "host": hosts[node], **network}, devices)
            if end["is_attached"] or network["network"] not in _PREDEFINED_BRIDGES:
                by_subnet.setdefault(network["subnets"][0], []).append(end)
    ends = []
    for group in by_subnet.values():
        has_attached = any(end["is_attached"] for end in group)
        is_unbuilt = with_unbuilt and len({end["network"] for end in group}) == 1
        if has_attached or (group[1:] and (is_unbuilt or any(end["device"] for end in group))):
            ends += group
    return ends


def _tunnel_end(network: JsonDict, devices: Sequence[JsonDict]) -> JsonDict:
    """Return a bridge network with the VXLAN device on its bridge, or an unused one of its node."""
    local = [device for device in devices if device["node"] == network["node"]]
    attached = [device for device in local if device["bridge"] == network["bridge"]]
    unused = [device for device in local if not device["bridge"] and not device["addresses"]]
    device = next(iter(attached + unused), _NO_DEVICE)
    return device | network | {"is_attached": bool(attached), "addresses": network["subnets"]}


def list_endpoints(lab: Lab, tables: Sequence[JsonDict]) -> list[Endpoint]:
    """Return the endpoints on the networks of `tables`, oldest first."""
    engines, endpoints = {lab.node: lab.engine, **lab.engines}, []
    for table in tables:
        if table["node"] not in engines:
            continue
        if not table["network"]:
            node = table["node"]
            if table["address"]:
                endpoints.append(Endpoint(node, "", node, "", 0, 0, table["address"], table))
            continue
        containers = engines[table["node"]].captures.attached(table["network"])
        for address, container in containers.items():
            labels = labels_of(container)
            endpoint = Endpoint(
                table["node"],
                container.name,
                container.name.removesuffix(f".{labels.get('com.docker.swarm.task.id')}"),
                labels.get("com.docker.swarm.service.name", ""),
                container.shim.init_pid,
                container.state.started_at_ns,
                address,
                table,
            )
            endpoints.append(endpoint)
    return sorted(endpoints, key=lambda endpoint: endpoint.started_ns)


def endpoints_named(endpoints: Sequence[Endpoint], query: str) -> tuple[str, list[Endpoint]]:
    """Return the name and the endpoints of the container, task or service that `query` names.

    A published port, a network, a stack, a stack's service or "" names the newest such service.
    """
    for endpoint in reversed(endpoints):
        if query and query in (endpoint.name, endpoint.container, endpoint.place):
            return endpoint.name, [other for other in endpoints if other.place == endpoint.place]
    related = [endpoint for endpoint in endpoints if query and endpoint.service == query]
    if not related:
        related = [endpoint for endpoint in endpoints if not query or _is_related(endpoint, query)]
    if not related:
        return query, []
    # A service is as old as its oldest task, and is preferred to a container, often its client.
    services = list(dict.fromkeys(endpoint.service for endpoint in related if endpoint.service))
    if not services:
        return endpoints_named(endpoints, related[-1].place)
    return services[-1], [endpoint for endpoint in endpoints if endpoint.service == services[-1]]


def _is_related(endpoint: Endpoint, query: str) -> bool:
    names = (endpoint.table["network"], endpoint.table["device"], *endpoint.service.split("_", 1))
    return query in names or any(port["port"] == port_in(query) for port in endpoint.ports)
