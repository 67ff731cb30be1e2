"""Packet capture endpoints (/v1/captures): start, inspect, download, stop and delete."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import NotFound
from labkit.base.network.port_argument import port_in
from labkit.base.output.listing import abbreviate
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.labkitd import view_request
from labkit.daemon.labkitd.api.views import engine_with
from labkit.daemon.labkitd.overlay_endpoints import (
    Endpoint,
    custom_tables,
    endpoints_named,
    list_endpoints,
    overlay_tables,
    tunnel_ends,
    underlay_addresses,
)
from labkit.host.engine.networks.captures import PODS, UNDERLAY
from labkit.host.isolation.anchor import host_name
from labkit.host.network.overlay.underlay import GATEWAY

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.networks.captures import Captures
    from labkit.host.network.capture.recorder import Capture


_START_TIMEOUT_S = 4
_VXLAN_PORT = 4789


def _hosts(call: Call[Lab]) -> dict[str, Captures]:
    """Return each host's captures by host name, with the default host first."""
    lab = call.state
    others = {name: engine.captures for name, engine in lab.engines.items()}
    return {lab.node: lab.engine.captures, **others}


def _captures(call: Call[Lab]) -> Captures:
    """Return the captures of the host that has this id, or else of the default host."""
    hosts = list(_hosts(call).values())
    return next((captures for captures in hosts if call.params["id"] in captures), hosts[0])


async def list_all(call: Call[Lab]) -> web.Response:
    """GET /v1/captures: list the captures of all hosts, oldest first."""
    rows = [row for captures in _hosts(call).values() for row in captures.summaries()]
    return json_response(sorted(rows, key=lambda row: int(row["started_ns"])))


async def start(call: Call[Lab]) -> web.Response:
    """POST /v1/captures {target, filter, packets, seconds, nodes}: start a packet capture.

    The target is on the default host, or is given as NODE/CONTAINER. With `nodes`, its packets are
    traced across overlay networks on all nodes. The target `pods` selects all pods of the
    Kubernetes cluster. With `nodes`, it may also be a service or a task, such as `shop.1`.
    """
    body, hosts = await call.body(), _hosts(call)
    if body.get("target") == PODS and any(captures.pods() for captures in hosts.values()):
        body["nodes"] = True
    elif body.get("nodes") and (query := str(body.get("target") or "")):
        endpoints = list_endpoints(call.state, await overlay_tables(call.state))
        name, tasks = endpoints_named(endpoints, query)
        if tasks and name == query and query != tasks[0].container:
            capture = await run_shielded(_capture_all(call, name, tasks, body))
            return json_response(capture.describe(), status=201)
    node, slash, name = str(body.get("target") or "").partition("/")
    if slash and node in hosts:
        body, target_host = {**body, "target": name}, hosts[node]
    else:
        container_hosts = [captures for captures in hosts.values() if captures.has_container(node)]
        target_host = (
            container_hosts[0] if body.get("nodes") and container_hosts else hosts[call.state.node]
        )
    capture_hosts = list(hosts.values()) if body.get("nodes") else []
    capture = await run_shielded(_start(call.state, target_host, body, capture_hosts))
    return json_response(capture.describe(), status=201)


async def _start(
    lab: Lab, host: Captures, body: JsonDict, everywhere: Sequence[Captures]
) -> Capture:
    """Start a capture that knows the users' tunnels. Nothing in a packet says that it is VXLAN."""
    devices = await custom_tables(lab)
    ends = _describe_ends(lab, devices)
    ports = [table["port"] for table in devices]
    # With a port, the capture listens on the bridges, also of a tunnel that is still to be built.
    if any(body.get("target") in end["containers"].values() for end in ends):
        ports = ports or [_VXLAN_PORT]
    capture = await host.start(body, everywhere, lab.cables, ports)
    capture.tunnel_ends = ends
    return capture


def _describe_ends(lab: Lab, devices: Sequence[JsonDict]) -> list[JsonDict]:
    """Return the tunnels' ends. `node` is a host name, and `context` its name in commands."""
    ends = tunnel_ends(lab, devices, with_unbuilt=True)
    return [end | {"node": host_name(end["node"]), "context": end["node"]} for end in ends]


async def _capture_all(
    call: Call[Lab], name: str, targets: list[Endpoint], body: JsonDict
) -> Capture:
    """Start a capture of several containers across all nodes."""
    hosts = _hosts(call)
    body = {**body, "target": targets[0].container}
    capture = await _start(call.state, hosts[targets[0].node], body, list(hosts.values()))
    capture.members = {target.place for target in targets}
    capture.addresses = frozenset(target.address for target in targets)
    if targets[0].service or not targets[0].container:
        capture.target = name
    return capture


async def request(call: Call[Lab]) -> web.Response:
    """POST /v1/captures/request {target, live}: send one request across an overlay, and capture it.

    `endpoints_named` reads the target. With `live`, the capture of a container goes on.
    """
    from labkit.daemon.labkitd.overlay_request import is_starting, plan_routes

    lab, body = call.state, await call.body()
    query = str(body.get("target") or "")
    deadline = time.monotonic() + _START_TIMEOUT_S
    while True:
        tables = await overlay_tables(lab)
        endpoints = list_endpoints(lab, tables)
        name, targets = endpoints_named(endpoints, query)
        is_ready = not any(is_starting(target, tables) for target in targets)
        if is_ready or time.monotonic() > deadline:
            break
        await asyncio.sleep(0.2)
    if not endpoints:
        raise NotFound(
            "no service or container is on an overlay network or a VXLAN tunnel",
            hint="%swarm service create --name shop -p 8080:80 busybox httpd -f",
        )
    if not targets:
        names = sorted({endpoint.service or endpoint.name for endpoint in endpoints})
        raise NotFound(
            f"no service, task, container or published port '{query}' is on an overlay network",
            hint=f"one of: {abbreviate(names, 12)}",
        )
    routes = plan_routes(lab, targets, endpoints, tables, port_in(query))
    # The view of a user's tunnel follows new captures instead: each records the tunnel's state.
    is_on_tunnel = all(target.table.get("is_custom") for target in targets)
    is_live = bool(body.get("live")) and not targets[0].service and not is_on_tunnel
    capture = await run_shielded(
        _capture_all(call, name, targets, {"seconds": 600 if is_live else 60})
    )
    return await _send(call, routes, capture, is_live=is_live)


async def request_container(call: Call[Lab]) -> web.Response:
    """POST /v1/captures/request/container {id, port}: capture a request to it on its own host.

    `port` selects one of the container's published ports.
    """
    from labkit.daemon.labkitd.bridge_request import plan_route

    body = await call.body()
    identifier = str(body.get("id") or "")
    engine = engine_with(call.state, identifier)
    container = engine.table.find(identifier)
    route = await plan_route(engine, container, port_in(str(body.get("port"))))
    capture = await run_shielded(engine.captures.start({"target": container.name}))
    return await _send(call, [route], capture)


async def request_pods(call: Call[Lab]) -> web.Response:
    """POST /v1/captures/request/pods {address, port, protocol}: capture a request in the cluster.

    The sender is the Pod with the address `source` on `node`, or `node`, or else the lab host.
    `host`, `path` and `tls` are those of the HTTP request, and `note` is stored with the capture.
    """
    from labkit.daemon.labkitd.pod_request import read_route

    hosts = _hosts(call)
    route = read_route(await call.body(), hosts, call.state.node)
    starting = hosts[call.state.node].start({"target": PODS}, list(hosts.values()))
    return await _send(call, [route], await run_shielded(starting))


async def _send(
    call: Call[Lab],
    routes: Sequence[view_request.Route],
    capture: Capture,
    *,
    is_live: bool = False,
) -> web.Response:
    """Send a view's request during its capture, which then ends unless it `is_live`."""
    capture.destinations = {(route.address, route.port) for route in routes}
    try:
        sent = await view_request.send_along(call.state, routes, capture)
    except BaseException:
        for captures in _hosts(call).values():
            if capture.id in captures:
                captures.remove(capture.id)
        raise
    capture.request = sent | {"goes_on": is_live}
    if not is_live:
        capture.stop("the request is complete")
    return json_response(capture.describe(), status=201)


async def _record_translations(call: Call[Lab], capture: Capture) -> None:
    if capture.spans_nodes and capture.kind != PODS:
        for captures in _hosts(call).values():
            await captures.record_translations(capture)


async def show(call: Call[Lab]) -> web.Response:
    """GET /v1/captures/ID?after=N&own=1: return a capture with its packets after number N."""
    capture = _captures(call).get(call.params["id"])
    after = call.integer("after")
    rows = capture.rows(-1 if after is None else after, own=bool(call.integer("own")))
    return json_response({**capture.describe(), "rows": rows})


async def stop(call: Call[Lab]) -> web.Response:
    """POST /v1/captures/ID/stop: stop a capture and keep its packets."""
    capture = _captures(call).get(call.params["id"])
    capture.stop()
    await _record_translations(call, capture)
    return json_response(capture.describe())


async def pcap(call: Call[Lab]) -> web.Response:
    """GET /v1/captures/ID/pcap?place=N&own=1: return a pcap file for tcpdump or Wireshark."""
    capture = _captures(call).get(call.params["id"])
    capture_point, include_own = call.integer("place"), bool(call.integer("own"))
    data = b"".join(
        capture.pcap(() if capture_point is None else (capture_point,), own=include_own)
    )
    return web.Response(body=data, content_type="application/vnd.tcpdump.pcap")


async def flow(call: Call[Lab]) -> web.Response:
    """GET /v1/captures/ID/flows: return each packet's path, hop by hop, and the active rules.

    For a capture that spans nodes, the response includes their forwarding tables.
    """
    report = await _captures(call).flows(call.params["id"])
    if not report["nodes"] and report["places"][0]["name"] != call.state.node:
        report["host"] = report["places"][0]["name"]
    if report["kind"] == UNDERLAY:
        report["names"] = {host: node for node, host in underlay_addresses(call.state).items()}
    if report["nodes"]:
        names_per_host = [captures.names() for captures in _hosts(call).values()]
        for host_names in names_per_host:
            report["names"] |= host_names
        capture = _captures(call).get(call.params["id"])
        await _record_translations(call, capture)
        report["translations"] = list(capture.translations.items())
        report["tables"] = await overlay_tables(call.state)
        report["tunnel_ends"] = capture.tunnel_ends
        report["names"][str(GATEWAY)] = "lab host"
        for table in report["tables"]:
            report["names"] |= table["names"]
        if report["kind"] != PODS:
            _use_hostnames(report)
    return json_response(report)


def _use_hostnames(report: JsonDict) -> None:
    """Name the nodes of a capture across a swarm as `docker node ls` does."""
    for table in report["tables"]:
        table["node"] = host_name(table["node"])
        if table["host"] == str(GATEWAY):
            report["names"][table["host"]] = table["node"]
    for packet in report["flows"]:
        for hop in packet["hops"]:
            node, slash, container = hop["place"]["name"].partition("/")
            hop["place"]["name"] = host_name(node) + slash + container


async def list_tunnels(call: Call[Lab]) -> web.Response:
    """GET /v1/tunnels: list the VXLAN devices that users have created on any node."""
    return json_response(await custom_tables(call.state))


async def list_tunnel_ends(call: Call[Lab]) -> web.Response:
    """GET /v1/tunnels/ends: list the bridge networks that those devices join, or should join."""
    return json_response(_describe_ends(call.state, await custom_tables(call.state)))


async def delete_capture(call: Call[Lab]) -> web.Response:
    """DELETE /v1/captures/ID: delete a capture."""
    _captures(call).remove(call.params["id"])
    return web.Response(status=204)


ROUTES: tuple[Route, ...] = (
    get("/v1/captures", list_all),
    post("/v1/captures", start),
    post("/v1/captures/request", request),
    post("/v1/captures/request/container", request_container),
    post("/v1/captures/request/pods", request_pods),
    get("/v1/captures/{id}", show),
    get("/v1/captures/{id}/pcap", pcap),
    get("/v1/captures/{id}/flows", flow),
    post("/v1/captures/{id}/stop", stop),
    delete("/v1/captures/{id}", delete_capture),
    get("/v1/tunnels", list_tunnels),
    get("/v1/tunnels/ends", list_tunnel_ends),
)
