"""Endpoints of swarm-scoped networks."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from functools import partial
from secrets import token_bytes
from typing import Any

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.cluster.control import Object, View, Write
from labkit.cluster.swarm.objects import EMPTY, Network
from labkit.cluster.swarm.overlays import PREDEFINED, create_network, remove_network
from labkit.cluster.swarm.tasks import object_id
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.swarm.api.lookup import filter_objects, find, name_of
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.network.presentation import driver_of, present_network
from labkit.host.engine.model.filters import matches_pattern, matches_prune_filters
from labkit.host.network.machine_routes import machine_routes


def _one_of(expected: str) -> Any:
    return lambda values, _found: expected in values


def _type(values: Sequence[str], _found: Object) -> bool:
    return "custom" in values


_FILTERS = {
    "driver": lambda values, network: driver_of(network.value) in values,
    "scope": _one_of("swarm"),
    "type": _type,
    # Other Swarm objects match by prefix; dockerd filters overlay networks like local ones.
    "name": lambda values, network: matches_pattern(values, [name_of(network)]),
    "id": lambda values, network: matches_pattern(values, [network.value.id]),
}


def network_json(found: Object) -> dict[str, Any]:
    """GET /networks/X."""
    return present_network(found.value)


async def networks(call: Call[Manager]) -> web.Response:
    """GET /networks."""
    matches = filter_objects(call.state.view, "networks", call.filters(), _FILTERS)
    return json_response([network_json(network) for network in matches])


async def inspect(call: Call[Manager]) -> web.Response:
    """GET /networks/X."""
    name = call.params["id"]
    if name in PREDEFINED:
        return json_response(
            present_network(Network(name, {"Name": name, "Driver": PREDEFINED[name]}))
        )
    return json_response(network_json(find(call.state.view, "networks", name)))


async def create(call: Call[Manager]) -> web.Response:
    """POST /networks/create."""
    manager, body = call.state, await call.body()
    is_encrypted = "encrypted" in (body.get("Options") or EMPTY)
    secret = b64encode(token_bytes(32)).decode() if is_encrypted else ""
    now = manager.swarm.now()
    identifier = object_id("network", body.get("Name"), now)
    await run_shielded(
        manager.change(
            lambda: create_network(manager.view, identifier, body, now, secret, machine_routes())
        )
    )
    return json_response({"Id": identifier, "Warning": ""}, status=201)


async def remove(call: Call[Manager]) -> web.Response:
    """DELETE /networks/X."""
    manager = call.state
    identifier = find(manager.view, "networks", call.params["id"]).value.id
    await run_shielded(manager.change(partial(_removal, manager.view, identifier)))
    return web.Response(status=204)


def _removal(view: View, identifier: str) -> list[Write]:
    return remove_network(view, find(view, "networks", identifier))


async def prune(call: Call[Manager]) -> web.Response:
    """POST /networks/prune: remove the swarm's unused networks, except the ingress network."""
    manager, filters, removed = call.state, call.filters(), []
    now_ns = round(manager.swarm.now() * 1e9)
    for stored in list(manager.view.every("networks")):
        network: Network = stored.value
        labels, created_ns = network.spec.get("Labels") or {}, round(network.created_at * 1e9)
        if network.spec.get("Ingress") or not matches_prune_filters(
            filters, labels, created_ns, now_ns
        ):
            continue
        try:
            _removal(manager.view, network.id)
        except LabkitError:
            continue  # it is in use
        await run_shielded(manager.change(partial(_removal, manager.view, network.id)))
        removed.append(network.spec["Name"])
    return json_response(removed)


ROUTES: tuple[Route, ...] = (
    get("/networks", networks),
    post("/networks/create", create),
    post("/networks/prune", prune),
    get("/networks/{id}", inspect),
    delete("/networks/{id}", remove),
)
