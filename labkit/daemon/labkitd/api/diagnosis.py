"""The endpoints that give `labkit.client.diagnosis` the facts that no public API has."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
from pathlib import Path
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound, Unavailable
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get, post
from labkit.daemon.labkitd.api.engines import tunnel_to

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
    clusters = {
        "has_cluster": "kube" in lab.controls.all,
        "has_swarm": any(name != "kube" for name in lab.controls.all),
    }
    return json_response({"nodes": rows, "links": links, "closed_ports": closed_ports, **clusters})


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
    return _probe_of(call.state, call.text("node") or _DEFAULT_NODE, call.text("id") or "")


def _probe_of(lab: Lab, node: str, identifier: str) -> NetworkProbe:
    from labkit.daemon.labkitd.network_probe import NetworkProbe

    engine = _engines(lab).get(node)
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


async def connect(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/diagnosis/connect {"node", "id", "address", "port"}: tunnel a TCP connection.

    It starts in the container's network. So a lab that has only its socket can be visited.
    """
    match await call.body():
        case {"node": str(node), "id": str(identifier), "address": str(address), "port": int(port)}:
            if 0 < port < 65536:
                sock = await _probe_of(call.state, node, identifier).connect(address, port)
                return await tunnel_to(call, *await asyncio.open_connection(sock=sock))
    raise InvalidParameter("a connection needs a node, an id, an address, and a port up to 65535")


def _engines(lab: Lab) -> dict[str, Engine]:
    return {_DEFAULT_NODE: lab.engine, **lab.engines}


def _engine(call: Call[Lab]) -> Engine:
    node = call.text("node") or _DEFAULT_NODE
    engine = _engines(call.state).get(node)
    if engine is None:
        raise NotFound(f"node {node} has no engine that runs")
    return engine


async def outbound(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/outbound: return the recorded attempts, by container ID or Pod UID."""
    records = {}
    for engine in _engines(call.state).values():
        for container in list(engine.table.by_id.values()):
            if container.outbound is not None:
                identifier = (container.config.labels or {}).get(_POD_UID, container.id)
                records[identifier] = await container.outbound.read(container.state.pid)
    return json_response(records)


async def packages(_call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/packages: return the package managers that got only cached packages."""
    from labkit.host.offline.package_index.fallbacks import offline_managers

    return json_response(offline_managers())


async def probes(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/probes: return the probes whose latest run has failed, by Pod UID."""
    return json_response((await call.state.kubernetes()).probe_failures())


async def pod_containers(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/pod?node=&id=: inspect the containers of the Pod with this UID."""
    engine, containers = _engine(call), []
    for container in list(engine.table.by_id.values()):
        if (container.config.labels or {}).get(_POD_UID) == (call.text("id") or ""):
            with contextlib.suppress(NotFound):
                containers.append(await engine.containers.inspect(container.id))
    return json_response(containers)


async def files(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/files?node=&id=&path=…: describe mounts, processes and these paths."""
    from labkit.daemon.labkitd.file_probe import read_files

    engine, paths = _engine(call), call.request.query.getall("path", [])
    container = engine.table.find(call.text("id") or "")
    try:
        return json_response(await asyncio.to_thread(read_files, engine, container, paths))
    except (OSError, ValueError) as error:
        raise Unavailable(f"cannot read the files of {container.name}: {error}") from error


def _env_files_record(call: Call[Lab]) -> Path:
    engine = _engine(call)
    return engine.paths.container_dir(engine.table.find(call.text("id") or "").id) / "env-files"


async def record_env_files(call: Call[Lab]) -> web.Response:
    """POST /v1/diagnosis/env-files?node=&id=: store which files gave a container its variables."""
    text = json.dumps(await call.optional_body())
    await asyncio.to_thread(_env_files_record(call).write_text, text)
    return json_response({})


async def env_files(call: Call[Lab]) -> web.Response:
    """GET /v1/diagnosis/env-files?node=&id=: return what was stored, or an empty object."""
    with contextlib.suppress(OSError, ValueError):
        return json_response(json.loads(await asyncio.to_thread(_env_files_record(call).read_text)))
    return json_response({})


ROUTES: tuple[Route, ...] = (
    get("/v1/diagnosis/nodes", nodes),
    get("/v1/diagnosis/sockets", sockets),
    get("/v1/diagnosis/attempt", attempt),
    post("/v1/diagnosis/connect", connect),
    get("/v1/diagnosis/outbound", outbound),
    get("/v1/diagnosis/packages", packages),
    get("/v1/diagnosis/probes", probes),
    get("/v1/diagnosis/pod", pod_containers),
    get("/v1/diagnosis/files", files),
    get("/v1/diagnosis/env-files", env_files),
    post("/v1/diagnosis/env-files", record_env_files),
)
