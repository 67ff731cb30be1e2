"""Network endpoints: list, inspect, create, remove, prune, connect and disconnect."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from aiohttp import web

from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, Filters, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post

Rows = list[JsonDict]


class _Networks(Protocol):
    def list(self, filters: Filters) -> Rows: ...
    def inspect(self, reference: str) -> JsonDict: ...
    async def create(self, body: Mapping[str, Any]) -> JsonDict: ...
    async def remove(self, reference: str) -> None: ...
    async def prune(self, filters: Filters) -> JsonDict: ...
    async def connect(self, reference: str, body: Mapping[str, Any]) -> None: ...
    async def disconnect(self, reference: str, body: Mapping[str, Any]) -> None: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def networks(self) -> _Networks: ...


async def networks(call: Call[Host]) -> web.Response:
    """GET /networks: list networks."""
    return json_response(call.state.networks.list(call.filters()))


async def network(call: Call[Host]) -> web.Response:
    """GET /networks/X?scope=: inspect a network."""
    details = call.state.networks.inspect(call.params["id"])
    if call.text("scope") not in (None, details["Scope"]):
        raise NotFound(f"network {call.params['id']} not found")
    return json_response(details)


async def network_create(call: Call[Host]) -> web.Response:
    """POST /networks/create: create a network."""
    created = await run_shielded(call.state.networks.create(await call.body()))
    return json_response(created, status=201)


async def network_prune(call: Call[Host]) -> web.Response:
    """POST /networks/prune: remove unused networks."""
    return json_response(await run_shielded(call.state.networks.prune(call.filters())))


async def network_remove(call: Call[Host]) -> web.Response:
    """DELETE /networks/X: remove a network."""
    await run_shielded(call.state.networks.remove(call.params["id"]))
    return web.Response(status=204)


async def network_connect(call: Call[Host]) -> web.Response:
    """POST /networks/X/connect: connect a container to a network."""
    body = await call.body()
    await run_shielded(call.state.networks.connect(call.params["id"], body))
    return web.Response(status=200)


async def network_disconnect(call: Call[Host]) -> web.Response:
    """POST /networks/X/disconnect: disconnect a container from a network."""
    body = await call.body()
    await run_shielded(call.state.networks.disconnect(call.params["id"], body))
    return web.Response(status=200)


ROUTES: tuple[Route[Host], ...] = (
    get("/networks", networks),
    post("/networks/create", network_create),
    post("/networks/prune", network_prune),
    get("/networks/{id}", network),
    delete("/networks/{id}", network_remove),
    post("/networks/{id}/connect", network_connect),
    post("/networks/{id}/disconnect", network_disconnect),
)
