"""The endpoints that give `labkit.diagnosis` the facts that no public API has."""

from __future__ import annotations

import contextlib
import re
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.daemon.labkitd.network_probe import NetworkProbe
    from labkit.host.engine.engine import Engine

_DEFAULT_NODE = "default"
_POD_UID = "io.kubernetes.pod.uid"


async def nodes(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/nodes: return each node's containers and networks, and the faulty links.

    A paused node's own socket would not answer.
    """
    from labkit.host.network.overlay.underlay import GATEWAY

    lab = call.state
    host = {"status": "running", "address": str(GATEWAY), "is_manager": lab.membership.manages}
    rows, links = {_DEFAULT_NODE: host | await _inventory(lab.engine)}, []
    if lab.has_fleet:
        fleet = await lab.fleet()
        links = fleet.link_faults.bad()
        for node in list(fleet.nodes.all.values()):
            is_manager = node.membership is not None and node.membership.manages
            row = {"status": node.status, "address": node.address, "is_manager": is_manager}
            rows[node.name] = row | (await _inventory(node.host.engine) if node.host else {})
    closed_ports = lab.commons.mesh_ports.warnings()
    has_cluster = "kube" in lab.controls.all
    return json_response(
        {"nodes": rows, "links": links, "closed_ports": closed_ports, "has_cluster": has_cluster}
    )


async def _inventory(engine: Engine) -> JsonDict:
    containers = []
    for container in list(engine.table.by_id.values()):
        if _POD_UID not in (container.config.labels or ()):
            with contextlib.suppress(NotFound):
                containers.append(await engine.containers.inspect(container.id))
    networks = [
        {
            "Id": network.id,
            "Name": network.name,
            "Driver": network.driver,
            "Internal": network.internal,
            "Options": network.options,
            "IPAM": {"Config": [{"Gateway": str(pool.gateway)} for pool in network.pools]},
        }
        for network in engine.network_table.by_id.values()
    ]
    return {"containers": containers, "networks": networks}


def _probe(call: Call[Lab]) -> NetworkProbe:
    """Return the probe for the query's `node` and `id`, a container's ID or a Pod's UID."""
    from labkit.daemon.labkitd.network_probe import NetworkProbe

    node, identifier = call.text("node") or _DEFAULT_NODE, call.text("id") or ""
    engine = {_DEFAULT_NODE: call.state.engine, **call.state.engines}.get(node)
    for container in reversed(engine.table.by_id.values()) if engine else ():
        names = container.id, (container.config.labels or {}).get(_POD_UID)
        if engine and identifier in names and container.shim and container.state.is_live:
            return NetworkProbe(engine, container, is_pod=bool(names[1]))
    raise NotFound(f"no container or Pod {identifier} runs on node {node}")


async def sockets(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/sockets?node=&id=: return listeners and the resolver's settings."""
    return json_response(await _probe(call).observe())


async def attempt(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/attempt?node=&id=&host=&port=&protocol=&url=: resolve, and connect once."""
    host, port, url = call.text("host") or "", call.integer("port") or 0, call.text("url") or ""
    if not re.fullmatch(r"([a-z0-9_:-]{1,63}+\.?){1,20}", host) or not 0 < port < 65536:
        raise InvalidParameter("an attempt needs a host, and a port from 1 to 65535")
    if url and not re.match(r"https?://([\w.-]+|\[[\da-f:]+\])/", url):
        raise InvalidParameter("'url' must be an HTTP URL with a path")
    result = await _probe(call).attempt(host, port, call.text("protocol") or "tcp", url)
    return json_response(result._asdict())


ROUTES: tuple[Route, ...] = (
    get("/v1/diagnosis/nodes", nodes),
    get("/v1/diagnosis/sockets", sockets),
    get("/v1/diagnosis/attempt", attempt),
)
