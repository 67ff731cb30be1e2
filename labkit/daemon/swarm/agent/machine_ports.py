"""A service's published ports are checked on the machine, before and after the manager stores it.

The manager accepts any port, as Docker's does. Only labkitd knows which ones it can open on the
machine.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from aiohttp import ClientError, ClientSession, web

from labkit.base.types import Json

if TYPE_CHECKING:
    from labkit.daemon.swarm.network.mesh_ports import MeshPorts, Port


_SERVICE_WRITE = re.compile(r"/services/(?:create|([^/]+)/update)$")


async def refuse_foreign_ports(request: web.Request, mesh: MeshPorts) -> None:
    """Raise Conflict if the request would publish a port on which another program answers."""
    if request.method != "POST" or not _SERVICE_WRITE.search(request.path):
        return
    try:
        ports = _mesh_ports(json.loads(await request.read()))
    except (ValueError, TypeError, AttributeError, RecursionError):
        return  # the manager says what is wrong with the spec
    await mesh.require_no_stranger(ports)


async def add_port_warnings(
    request: web.Request, response: web.StreamResponse, manager: ClientSession, mesh: MeshPorts
) -> None:
    """Set `Warnings` in the response if the request stored a service with unusable ports."""
    write = _SERVICE_WRITE.search(request.path) if request.method == "POST" else None
    if write is None or not isinstance(response, web.Response) or response.status >= 300:
        return
    if "rollback" not in request.query and b"publishedport" not in (await request.read()).lower():
        return  # most services publish nothing, and so need no second request
    body = json.loads(response.text or "{}")
    ports = await _requested_ports(manager, write[1] or body["ID"])
    if warnings := await mesh.check(ports):
        response.text = json.dumps({**body, "Warnings": warnings})


async def _requested_ports(manager: ClientSession, service: str) -> list[Port]:
    """Return the routing-mesh ports of the stored spec; after a rollback, the request's differ."""
    try:
        async with manager.get(f"/services/{service}", raise_for_status=True) as response:
            spec = (await response.json())["Spec"]
    except (ClientError, TimeoutError):
        return []  # the write has succeeded, and the lab's status has the same warnings
    return _mesh_ports(spec)


def _mesh_ports(spec: Json) -> list[Port]:
    return [
        (port.get("Protocol") or "tcp", int(port["PublishedPort"]))
        for port in (spec.get("EndpointSpec") or {}).get("Ports") or ()
        if port.get("PublishedPort", 0) in range(1, 65536) and port.get("PublishMode") != "host"
        if port.get("Protocol") in (None, "", "tcp", "udp")
    ]
