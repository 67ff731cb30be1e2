"""Endpoints of secrets and configs, which differ mainly in whether their data can be read."""

from __future__ import annotations

from aiohttp import web

from labkit.cluster.swarm.api.secrets_configs import (
    CONFIG,
    SECRET,
    FileKind,
    create_file,
    remove_file,
    update_file,
)
from labkit.cluster.swarm.tasks import object_id
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.swarm.api.lookup import filter_objects, find, name_of
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.api.request_bodies import read_file
from labkit.daemon.swarm.api.responses import file_json

_FILTERS = {SECRET: {"names": lambda values, obj: name_of(obj) in values}, CONFIG: {}}
"""In Docker, `name` matches a prefix; `names` matches exactly and exists only for secrets."""


def _routes(kind: FileKind) -> tuple[Route, ...]:
    async def listing(call: Call[Manager]) -> web.Response:
        matches = filter_objects(call.state.view, kind.plural, call.filters(), _FILTERS[kind])
        return json_response([file_json(obj) for obj in matches])

    async def inspect(call: Call[Manager]) -> web.Response:
        return json_response(file_json(find(call.state.view, kind.plural, call.params["id"])))

    async def create(call: Call[Manager]) -> web.Response:
        manager, body = call.state, read_file(await call.body())
        now = manager.swarm.now()
        identifier = object_id(kind.word, body.get("Name"), now)
        await run_shielded(
            manager.change(lambda: create_file(manager.view, kind, identifier, body, now))
        )
        return json_response({"ID": identifier}, status=201)

    async def update(call: Call[Manager]) -> web.Response:
        manager, body, version = (
            call.state,
            read_file(await call.body()),
            call.integer("version") or 0,
        )
        key = find(manager.view, kind.plural, call.params["id"]).value.id
        now = manager.swarm.now()
        await run_shielded(
            manager.change(lambda: update_file(manager.view, kind, key, version, body, now))
        )
        return web.Response()

    async def remove(call: Call[Manager]) -> web.Response:
        manager = call.state
        key = find(manager.view, kind.plural, call.params["id"]).value.id
        await run_shielded(manager.change(lambda: remove_file(manager.view, kind, key)))
        return web.Response(status=204)

    return (
        get(f"/{kind.plural}", listing),
        post(f"/{kind.plural}/create", create),
        get(f"/{kind.plural}/{{id}}", inspect),
        post(f"/{kind.plural}/{{id}}/update", update),
        delete(f"/{kind.plural}/{{id}}", remove),
    )


ROUTES: tuple[Route, ...] = (*_routes(SECRET), *_routes(CONFIG))
