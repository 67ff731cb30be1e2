"""Load generator endpoints (/v1/loads), which send requests to a service while it changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from aiohttp import web

from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


async def list_all(call: Call[Lab]) -> web.Response:
    """GET /v1/loads: list the load tests."""
    return json_response([load.summary() for load in call.state.loads.every()])


async def start(call: Call[Lab]) -> web.Response:
    """POST /v1/loads: start a load test.

    The body is {"service": "web", "rate": 50, "seconds": 10, "timeout": 3, "port": 0, "path": "/"}.
    `load/options.py` has the other fields, such as "method", "headers", "data" and "read".
    """
    load = await run_shielded(call.state.loads.start(await call.body()))
    return json_response(load.summary(), status=201)


async def show(call: Call[Lab]) -> web.Response:
    """GET /v1/loads/ID: return a load test's requests and replicas over time."""
    return json_response(call.state.loads.get(call.params["id"]).timeline())


async def progress(call: Call[Lab]) -> web.Response:
    """GET /v1/loads/ID/progress: return the current replicas, and what has not settled."""
    return json_response(call.state.loads.live(call.params["id"]).progress())


async def mark(call: Call[Lab]) -> web.Response:
    """POST /v1/loads/ID/marks {"event": …}: record what the client does to the workload."""
    return json_response(call.state.loads.live(call.params["id"]).mark(await call.body()))


async def stop(call: Call[Lab]) -> web.Response:
    """POST /v1/loads/ID/stop: stop a load test and respond when its last request has finished."""
    load = call.state.loads.get(call.params["id"])
    await run_shielded(load.stop())
    return json_response(load.summary())


ROUTES: tuple[Route, ...] = (
    get("/v1/loads", list_all),
    post("/v1/loads", start),
    get("/v1/loads/{id}", show),
    get("/v1/loads/{id}/progress", progress),
    post("/v1/loads/{id}/marks", mark),
    post("/v1/loads/{id}/stop", stop),
)
