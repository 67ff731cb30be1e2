"""The route of a view's request over an overlay network, if possible between two nodes."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from ipaddress import ip_address, ip_interface
from typing import TYPE_CHECKING

from labkit.base.types import JsonDict
from labkit.daemon.labkitd.overlay_endpoints import Endpoint
from labkit.daemon.labkitd.view_request import STARTING_NS, Route, Sender
from labkit.host.isolation.anchor import host_name
from labkit.host.network.capture.sample_request import listening_ports

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


_NO_BALANCER = (
    "Virtual IPs and the routing mesh do not work here (see %lab doctor), so the request goes "
    "straight to a task."
)


def is_starting(target: Endpoint, tables: Sequence[JsonDict]) -> bool:
    """Return whether a new container has yet to open a port, or to be routed to by every node."""
    if time.time_ns() - target.started_ns > STARTING_NS:
        return False
    for table in tables:
        is_concerned = target.service and table["network"] == target.table["network"]
        if is_concerned and table.get("is_balancing") and target.address not in table["backends"]:
            return True
    return not listening_ports(target.pid)


def plan_routes(
    lab: Lab,
    targets: Sequence[Endpoint],
    endpoints: Sequence[Endpoint],
    tables: Sequence[JsonDict],
    port: int,
) -> list[Route]:
    """Return the routes to try: through the published `port` or a virtual IP, then directly."""
    if all(target.table.get("is_custom") for target in targets):
        return [_custom_route(targets[0], endpoints)]
    targets = [target for target in targets if not target.table.get("is_custom")]
    entry = _entry_node(targets, [table for table in tables if not table.get("is_custom")])
    target, direct = _direct_route(lab, entry, targets, endpoints)
    # One task of several is reached at its own address.
    addresses = {endpoint.address for endpoint in targets}
    virtual = [ip for ip, tasks in entry["services"].items() if tasks and addresses >= set(tasks)]
    if not target.ports and not virtual:
        return [direct]
    if not entry["is_balancing"]:
        return [direct._replace(note=f"{_NO_BALANCER} {direct.note}".strip())]
    if target.ports:
        return [_mesh_route(lab, entry, target, port, direct), direct]
    return [direct._replace(address=virtual[0]), direct] if direct.port else [direct]


def _direct_route(
    lab: Lab, entry: JsonDict, targets: Sequence[Endpoint], endpoints: Sequence[Endpoint]
) -> tuple[Endpoint, Route]:
    """Choose a target, if possible on another node than `entry`, and the route to its address."""
    on_network = [endpoint for endpoint in targets if endpoint.table["network"] == entry["network"]]
    remote = [endpoint for endpoint in on_network if endpoint.node != entry["node"]]
    target = max(remote or on_network, key=lambda endpoint: bool(endpoint.ports))
    goals = frozenset(endpoint.place for endpoint in remote or on_network)
    sender = _sender(entry, target, endpoints)
    port = next(iter(listening_ports(target.pid)), 0)
    note = "" if remote else _same_node_note(lab, target)
    return target, Route(sender, "tcp" if port else "icmp", target.address, port, goals, note)


def _mesh_route(lab: Lab, entry: JsonDict, target: Endpoint, port: int, direct: Route) -> Route:
    """Return the route from the lab host to a published port of `entry`, preferably `port`."""
    published = max(target.ports, key=lambda row: (row["port"] == port, row["protocol"] == "tcp"))
    protocol = "udp" if published["protocol"] == "udp" else "tcp"
    # The lab host has its address on the underlay only once there are nodes.
    address = "127.0.0.1" if entry["node"] == lab.node else entry["host"]
    return Route(Sender(lab.node), protocol, address, published["port"], direct.goals, direct.note)


def _custom_route(target: Endpoint, endpoints: Sequence[Endpoint]) -> Route:
    """Return the route to an endpoint of a user's tunnel, if possible from another node.

    The sender needs only the target's subnet: a wrong VNI or port is what the view should show.
    """
    address, neighbours = ip_address(target.address), []
    for endpoint in endpoints:
        subnets = [ip_interface(text).network for text in endpoint.table.get("addresses", ())]
        if endpoint.address != target.address and any(address in subnet for subnet in subnets):
            neighbours.append(endpoint)
    neighbours.sort(
        key=lambda other: (other.node == target.node, other.table["vni"] != target.table["vni"])
    )
    sender = Sender(target.node)
    if neighbours:
        sender = Sender(neighbours[0].node, neighbours[0].container)
    note = ""
    if sender.node == target.node:
        note = (
            f"No other node has a tunnel and a sender in the subnet of {target.name}, so no "
            f"packet enters {target.table['device'] or 'a tunnel'}."
        )
    port = next(iter(listening_ports(target.pid)), 0) if target.container else 0
    return Route(sender, "tcp" if port else "icmp", target.address, port, note=note)


def _entry_node(targets: Sequence[Endpoint], tables: Sequence[JsonDict]) -> JsonDict:
    """Return the table of the network and node where the request starts.

    The node with the fewest of the tasks is the most likely to pass it on to another.
    """
    preferred = max(
        targets, key=lambda endpoint: (bool(endpoint.ports), not endpoint.table["ingress"])
    )
    candidates = [table for table in tables if table["network"] == preferred.table["network"]]
    tasks = Counter(target.node for target in targets)
    return min(candidates, key=lambda table: (tasks[table["node"]], table["node"]))


def _sender(entry: JsonDict, target: Endpoint, endpoints: Sequence[Endpoint]) -> Sender:
    """Return a container on the entry node, if possible of another service, or else that node."""
    neighbours = [
        endpoint
        for endpoint in endpoints
        if endpoint.table is entry and endpoint.place != target.place
    ]
    if entry["ingress"] or not neighbours:
        # A virtual IP is an address of the node too, which the kernel would choose as the source.
        return Sender(entry["node"], address=entry["address"])
    neighbour = min(neighbours, key=lambda endpoint: endpoint.service == target.service)
    return Sender(neighbour.node, neighbour.container)


def _same_node_note(lab: Lab, target: Endpoint) -> str:
    network = target.table["network"]
    note = f"Only {host_name(target.node)} has the network {network}, so no packet enters a tunnel."
    if target.service and len(lab.commons.overlays) > 1:
        note += " Another node gets it with its first task on that network."
    return note
