"""The route of a view's request to a container: through its published port, or over its bridge."""

from __future__ import annotations

import asyncio
import time
from shlex import quote
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict
from labkit.daemon.labkitd.view_request import STARTING_NS, Route, Sender
from labkit.host.network.capture.sample_request import listening_ports

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine
    from labkit.host.engine.model.container import Container


async def plan_route(engine: Engine, target: Container, port: int) -> Route:
    """Return the route to a container, if possible by its published `port`. Raises Conflict."""
    node, open_port = engine.paths.node, await _open_port(target)
    endpoints = engine.network_table.endpoints_of(target.id)
    published = [
        row
        for endpoint in endpoints.values()
        for row in endpoint.ports
        if ":" not in row["host"] and row["protocol"] in ("tcp", "udp")
    ]
    # Without nftables, a proxy outside the host's namespace serves the port.
    if published and engine.plumbing is not None and engine.plumbing.has_rules:
        row = max(published, key=lambda row: (row["host_port"] == port, row["port"] == open_port))
        address = row["host"].replace("0.0.0.0", "127.0.0.1")  # noqa: S104
        return Route(
            Sender(node), row["protocol"], address, row["host_port"], target_port=row["port"]
        )
    routes = []
    for network in endpoints:
        attached = engine.captures.attached(network)
        others = [container.name for container in attached.values() if container is not target]
        sender = Sender(node, others[-1] if others else "")
        for address, container in attached.items():
            if container is target and ":" not in address:
                routes.append(Route(sender, "tcp" if open_port else "icmp", address, open_port))
    if not routes:
        raise Conflict(
            f"cannot send a request to {target.name}: it has no IPv4 address",
            hint=f"docker inspect {quote(target.name)}",
        )
    return max(routes, key=lambda route: bool(route.sender.container))


async def _open_port(container: Container) -> int:
    """Return a port on which a container listens, or 0. A new container gets time to open one."""
    while container.shim is not None:
        if ports := listening_ports(container.shim.init_pid):
            return ports[0]
        if time.time_ns() - container.state.started_at_ns > STARTING_NS:
            break
        await asyncio.sleep(0.2)
    return 0
