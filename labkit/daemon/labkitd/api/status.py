"""Endpoints of the daemon itself: status, doctor, catalog and shutdown."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.api.docker.system import ping
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


async def status(call: Call[Lab]) -> web.Response:
    """GET /v1/status: return the lab's status."""
    return json_response(await call.state.status())


async def obstacle(call: Call[Lab]) -> web.Response:
    """GET /v1/obstacle: return what the work in this lab has needed and the machine lacks."""
    return json_response(await call.state.obstacle())


async def doctor(call: Call[Lab]) -> web.Response:
    """GET /v1/doctor: run the diagnostic checks and return each finding, meaning and remedy."""
    return json_response(await call.state.doctor())


async def catalog(call: Call[Lab]) -> web.Response:
    """GET /v1/catalog: list the images that this lab can build offline."""
    return json_response(call.state.catalog())


def _flags(body: dict[str, Any], *names: str) -> list[bool]:
    for name in names:
        if not isinstance(body.get(name, False), bool):
            raise InvalidParameter(f"{name} must be true or false")
    return [body.get(name, False) for name in names]


async def shutdown(call: Call[Lab]) -> web.Response:
    """POST /v1/shutdown: stop the daemon, and respond when the shutdown is complete.

    `stop_containers` stops the whole lab. `remove_data` also removes its images, containers and
    volumes.
    """
    stop_containers, remove_data = _flags(
        await call.optional_body(), "stop_containers", "remove_data"
    )
    if remove_data and not stop_containers:
        raise InvalidParameter("remove_data needs stop_containers: data in use cannot be removed")
    stopped = await run_shielded(
        call.state.shut_down(stop_containers=stop_containers, remove_data=remove_data)
    )
    return json_response({"stopped": stopped})


ROUTES: tuple[Route, ...] = (
    Route("HEAD", "/_ping", ping),
    get("/_ping", ping),
    get("/v1/status", status),
    get("/v1/obstacle", obstacle),
    get("/v1/doctor", doctor),
    get("/v1/catalog", catalog),
    post("/v1/shutdown", shutdown),
)
