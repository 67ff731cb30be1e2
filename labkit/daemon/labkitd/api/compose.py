"""The endpoint that provides the Compose view with data about multi-container applications."""

from __future__ import annotations

from typing import TYPE_CHECKING

from aiohttp import web

from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


async def compose(call: Call[Lab]) -> web.Response:
    """GET /v1/views/compose?project=X…: return the resources of these Compose projects, or
    of all.
    """
    from labkit.host.engine.reports.compose_view import compose_view

    engine = call.state.engine
    projects = call.request.query.getall("project", [])
    return json_response(
        await compose_view(
            engine.table, engine.network_table, engine.volumes, engine.connections, projects
        )
    )


ROUTES: tuple[Route, ...] = (get("/v1/views/compose", compose),)
