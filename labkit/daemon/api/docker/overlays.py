"""Network endpoints of a host that may be in a swarm: local networks and the manager's overlays.

Containers created on an overlay get their address from the swarm.
"""

from __future__ import annotations

import contextlib
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import LabkitError, NotFound, Unavailable
from labkit.daemon.api.docker.containers import Host as ContainerHost
from labkit.daemon.api.docker.networks import Host as NetworkHost
from labkit.daemon.api.docker.networks import network_connect, network_create, network_disconnect
from labkit.daemon.api.docker.versions import with_old_defaults
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post

if TYPE_CHECKING:
    from labkit.daemon.api.docker.swarm import Member


class Host(ContainerHost, NetworkHost, Protocol):
    """The engine interface that these endpoints need."""


def routes(member: Member) -> tuple[Route[Host], ...]:
    """Return the routes that override those with the same paths in networks.py."""
    return (
        post("/containers/create", partial(_create_container, member)),
        post("/networks/{id}/connect", partial(_connect, member)),
        post("/networks/{id}/disconnect", partial(_disconnect, member)),
        get("/networks", partial(_list_networks, member)),
        post("/networks/create", partial(_create_network, member)),
        post("/networks/prune", partial(_prune_networks, member)),
        get("/networks/{id}", partial(_inspect_network, member)),
        delete("/networks/{id}", partial(_remove_network, member)),
    )


async def _list_networks(member: Member, call: Call[Host]) -> web.Response:
    rows = call.state.networks.list(call.filters())
    try:
        overlays = await member.overlays(call.request.query_string)
    except LabkitError:
        overlays = []  # no leader: local networks can still be listed
    overlays += member.worker_ingress(call.filters())
    local_ids = {network["Id"] for network in rows}
    rows += [network for network in overlays if network["Id"] not in local_ids]
    return json_response(sorted(rows, key=lambda network: str(network["Name"])))


async def _inspect_network(member: Member, call: Call[Host]) -> web.StreamResponse:
    scope = call.text("scope")
    if scope == "swarm" and await member.overlays(""):
        return await member.forward(call.request)
    try:
        details = call.state.networks.inspect(call.params["id"])
        if scope not in (None, details["Scope"]):
            raise NotFound(f"network {call.params['id']} not found")
        overlay_details = member.overlay_details(details["Id"], verbose=call.flag("verbose"))
        return json_response({**details, **overlay_details})
    except NotFound:
        reference = call.params["id"]
        for ingress in member.worker_ingress({}):
            is_meant = reference == ingress["Name"] or ingress["Id"].startswith(reference)
            if is_meant and scope != "local":
                return json_response(ingress)
        if not await member.overlays(""):
            raise
        return await member.forward(call.request)


async def _create_network(member: Member, call: Call[Host]) -> web.StreamResponse:
    body = await call.body()
    if body.get("Driver") == "overlay" or body.get("Scope") == "swarm":
        return await member.forward(call.request)
    return await network_create(call)


async def _remove_network(member: Member, call: Call[Host]) -> web.StreamResponse:
    reference = call.params["id"]
    try:
        is_local = call.state.networks.inspect(reference)["Scope"] == "local"
    except NotFound:
        is_ingress = any(row["Name"] == reference for row in member.worker_ingress({}))
        is_local = not is_ingress and not await member.overlays("")
    if not is_local:
        return await member.forward(call.request)
    await run_shielded(call.state.networks.remove(reference))
    return web.Response(status=204)


async def _prune_networks(member: Member, call: Call[Host]) -> web.Response:
    report = await run_shielded(call.state.networks.prune(call.filters()))
    names = list(report["NetworksDeleted"] or ())
    with contextlib.suppress(Unavailable):  # no leader: report the local networks
        names += await run_shielded(member.prune_overlays(call.request.rel_url.raw_query_string))
    return json_response({"NetworksDeleted": names or None})


async def _create_container(member: Member, call: Call[Host]) -> web.Response:
    name, platform = call.text("name"), call.text("platform")
    requested = with_old_defaults(await call.body(), call.version)

    async def create() -> Any:
        body = await member.attached(requested, name or "")
        try:
            return await call.state.containers.create(body, name=name, platform=platform)
        except BaseException:
            await member.detached(body)  # the client pulls the image and retries
            raise

    return json_response(await run_shielded(create()), status=201)


async def _connect(member: Member, call: Call[Host]) -> web.Response:
    if await run_shielded(member.connect(call.params["id"], await call.body())):
        return web.Response(status=200)
    return await network_connect(call)


async def _disconnect(member: Member, call: Call[Host]) -> web.Response:
    if await run_shielded(member.disconnect(call.params["id"], await call.body())):
        return web.Response(status=200)
    return await network_disconnect(call)
