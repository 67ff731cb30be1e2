"""The endpoint that reports where containers' files are mounted from, for the mounts view."""

from __future__ import annotations

from typing import TYPE_CHECKING

from aiohttp import web

from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get
from labkit.daemon.labkitd.api.views import engine_with

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


async def mounts(call: Call[Lab]) -> web.Response:
    """GET /v1/views/mounts?container=X…: return the mounts of these containers, or of all."""
    from labkit.host.engine.reports.mount_view import mount_view

    containers = call.request.query.getall("container", [])
    engine = engine_with(call.state, containers[0] if containers else "")
    return json_response(await mount_view(engine.table, engine.volumes, containers))


ROUTES: tuple[Route, ...] = (get("/v1/views/mounts", mounts),)
