"""The sending of the one request that a view follows, on any kind of network.

labkitd opens the socket in the sender's network namespace, so no image needs a client program.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.errors import Unavailable
from labkit.base.types import JsonDict
from labkit.host.network.capture.sample_request import (
    connect,
    open_socket,
    send_https_request,
    send_request,
)
from labkit.host.network.namespaces import open_namespace

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.network.capture.recorder import Capture


STARTING_NS = 3_000_000_000
"""How long after its start a container may take to open its port."""
_ATTEMPTS = 20


class Sender(NamedTuple):
    """A container on a node, or the node itself."""

    node: str
    container: str = ""
    address: str = ""


class Route(NamedTuple):
    """From where a request goes to which address."""

    sender: Sender
    protocol: str
    address: str
    port: int
    goals: frozenset[str] = frozenset()
    """The containers that it should reach, if not every backend will do."""
    note: str = ""
    target_port: int = 0
    """The port at which it arrives, if that is translated."""
    host: str = ""
    path: str = "/"
    is_routed: bool = False
    """True if the address is in the lab, but not on a link of the sender."""
    uses_tls: bool = False


async def send_along(lab: Lab, routes: Sequence[Route], capture: Capture) -> JsonDict:
    """Send one request, and return its source port, the time of its end, and the route's note.

    The load balancer picks a task at random, so a connection to another is closed unused.
    """
    attempts = [routes[0]] * _ATTEMPTS + [routes[-1]]
    status = ""
    while True:
        route, started_ns = attempts.pop(0), time.time_ns()
        with await _open_socket(lab, route) as handle:
            try:
                await connect(handle, route.address, route.port)
            except OSError:
                pass  # the capture shows where it failed
            else:
                can_retry = attempts and route.goals and route.protocol == "tcp"
                if can_retry and not _has_reached(capture, route, started_ns):
                    continue
                if route.uses_tls:
                    status = await send_https_request(handle, route.host, route.path)
                else:
                    await send_request(handle, route.host, route.path)
            return {
                "port": handle.getsockname()[1] if route.port else None,
                "ended_ns": time.time_ns(),
                "note": route.note,
                "host": route.host,
                "path": route.path,
                "tls": route.uses_tls,
                "status": status,
            }


def _has_reached(capture: Capture, route: Route, since_ns: int) -> bool:
    capture.read_waiting()
    for captured in capture.packets:
        if captured.at_ns < since_ns or captured.direction != "out":
            continue
        tcp = captured.packet.layer("TCP")
        is_accepting = tcp is not None and {"SYN", "ACK"} <= set(tcp.fields["flags"])
        if is_accepting and capture.places[captured.place].name in route.goals:
            return True
    return False


async def _open_socket(lab: Lab, route: Route) -> socket.socket:
    """Open the sender's socket, whose connection no record takes for the application's."""
    (node, name, source), engines = route.sender, {lab.node: lab.engine, **lab.engines}
    engine = engines.get(node)
    container = engine.table.find(name) if engine and name else None
    if engine is None or (container and not container.shim):
        raise Unavailable(
            f"cannot send a request from {name or node}: it has stopped", hint="try again"
        )
    plumbing = engine.plumbing
    namespace = open_namespace(container.shim.init_pid) if container else os.dup(plumbing.namespace)
    try:
        handle: socket.socket = await plumbing.worker.run(
            namespace, partial(open_socket, route.protocol, source, is_routed=route.is_routed)
        )
    except OSError as error:
        raise Unavailable(f"cannot send a request from {node}: {error.strerror}") from error
    finally:
        os.close(namespace)
    own_port = handle.getsockname()[1]
    engine.connections.probes.append((own_port, route.target_port or route.port))
    if container and container.outbound is not None:
        container.outbound.probes.append((own_port, route.port))
    return handle
