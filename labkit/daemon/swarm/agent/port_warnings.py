"""Warnings about a service's published ports, added to the manager's response.

The manager accepts any port, as Docker's does. Only labkitd knows which ones it can open on the
machine.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from aiohttp import ClientError, ClientSession, web

if TYPE_CHECKING:
    from labkit.daemon.swarm.network.mesh_ports import MeshPorts, Port


_SERVICE_WRITE = re.compile(r"/services/(?:create|([^/]+)/update)$")


async def add_port_warnings(
    request: web.Request, response: web.StreamResponse, manager: ClientSession, mesh: MeshPorts
) -> None:
    """Set `Warnings` in the response if the request stored a service with unusable ports."""
    write = _SERVICE_WRITE.search(request.path) if request.method == "POST" else None
    if write is None or not isinstance(response, web.Response) or response.status >= 300:
        return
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
    return [
        (port.get("Protocol") or "tcp", port["PublishedPort"])
        for port in (spec.get("EndpointSpec") or {}).get("Ports") or ()
        if port.get("PublishedPort", 0) in range(1, 65536) and port.get("PublishMode") != "host"
    ]
