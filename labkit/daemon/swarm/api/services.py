"""Endpoints of services: list, create, inspect, update, remove."""

from __future__ import annotations

from aiohttp import web

from labkit.cluster.control import Write
from labkit.cluster.swarm.api.services import create_service, remove_service, update_service
from labkit.cluster.swarm.specs import mode_of
from labkit.cluster.swarm.tasks import object_id
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.swarm.api.lookup import filter_objects, find
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.api.request_bodies import read_service
from labkit.daemon.swarm.api.responses import service_json, service_status
from labkit.host.engine.containers.names import random_name

_FILTERS = {
    "mode": lambda values, service: mode_of(service.value.spec) in values,
    "runtime": lambda values, _: "container" in values,
}


async def services(call: Call[Manager]) -> web.Response:
    """GET /services."""
    view = call.state.view
    rows = []
    for service in filter_objects(view, "services", call.filters(), _FILTERS):
        row = service_json(service, defaults=call.flag("insertDefaults"))
        if call.flag("status"):
            row["ServiceStatus"] = service_status(view, service.value)
        rows.append(row)
    return json_response(rows)


async def inspect(call: Call[Manager]) -> web.Response:
    """GET /services/X."""
    service = find(call.state.view, "services", call.params["id"])
    return json_response(service_json(service, defaults=call.flag("insertDefaults")))


async def create(call: Call[Manager]) -> web.Response:
    """POST /services/create."""
    manager, spec = call.state, read_service(await call.body())
    view, now = manager.view, manager.swarm.now()
    if not spec.get("Name"):
        spec["Name"] = random_name(lambda name: view.get(f"claims/service:{name}") is not None)
    identifier = object_id("service", spec["Name"], now)
    login = call.registry_login()
    await run_shielded(manager.change(lambda: create_service(view, identifier, spec, now, login)))
    return json_response({"ID": identifier}, status=201)


async def update(call: Call[Manager]) -> web.Response:
    """POST /services/X/update."""
    manager, version = call.state, call.integer("version") or 0
    rollback, spec = call.text("rollback") == "previous", read_service(await call.body())
    view, now = manager.view, manager.swarm.now()
    key = find(view, "services", call.params["id"]).value.id
    login, login_from = call.registry_login(), call.text("registryAuthFrom") or ""

    def decide() -> list[Write]:
        service = find(view, "services", key)
        return update_service(
            view, service, version, spec, now, rollback=rollback, login=login, login_from=login_from
        )

    await run_shielded(manager.change(decide))
    return json_response({"Warnings": None})


async def remove(call: Call[Manager]) -> web.Response:
    """DELETE /services/X."""
    manager = call.state
    key = find(manager.view, "services", call.params["id"]).value.id
    await run_shielded(
        manager.change(lambda: remove_service(manager.view, find(manager.view, "services", key)))
    )
    return web.Response()


ROUTES: tuple[Route, ...] = (
    get("/services", services),
    post("/services/create", create),
    get("/services/{id}", inspect),
    post("/services/{id}/update", update),
    delete("/services/{id}", remove),
)
