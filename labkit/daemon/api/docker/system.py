"""System endpoints: ping, version, events, disk usage, registry login and plugins."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound, Unsupported
from labkit.daemon.api.docker.streams import send_json_lines
from labkit.daemon.api.docker.versions import adapt_disk_usage
from labkit.daemon.common.version import PING_HEADERS
from labkit.daemon.http.call import Call, Filters, json_response
from labkit.daemon.http.routing import Route, delete, get, post

_DF_TYPES = {
    "container": ("Containers",),
    "image": ("Images", "LayersSize"),
    "volume": ("Volumes",),
    "build-cache": ("BuildCache",),
}


class _System(Protocol):
    def version(self) -> dict[str, Any]: ...
    async def disk_usage(self) -> dict[str, Any]: ...


class _Events(Protocol):
    def stream(
        self, *, since_ns: int | None, until_ns: int | None, filters: Filters
    ) -> AsyncIterator[dict[str, Any]]: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def system(self) -> _System: ...
    @property
    def events(self) -> _Events: ...


async def ping(call: Call[object]) -> web.Response:
    """HEAD and GET /_ping: answer the health check that every client sends first."""
    body = b"" if call.request.method == "HEAD" else b"OK"
    return web.Response(body=body, headers=PING_HEADERS, content_type="text/plain", charset="utf-8")


async def version(call: Call[Host]) -> web.Response:
    """GET /version: return the engine and API versions."""
    return json_response(call.state.system.version())


async def events(call: Call[Host]) -> web.StreamResponse:
    """GET /events: stream past events from `since`, then live events until `until`."""
    stream = call.state.events.stream(
        since_ns=call.nanoseconds("since"),
        until_ns=call.nanoseconds("until"),
        filters=call.filters(),
    )
    return await send_json_lines(call.request, stream)


async def disk_usage(call: Call[Host]) -> web.Response:
    """GET /system/df: report disk usage, optionally for the object types given as `type`."""
    requested = call.request.query.getall("type", [])
    unknown = [kind for kind in requested if kind not in _DF_TYPES]
    if unknown:
        raise InvalidParameter(f"unknown object type: {unknown[0][:64]}")
    usage: dict[str, Any] = await call.state.system.disk_usage()
    if requested:
        keys = {key for kind in requested for key in _DF_TYPES[kind]}
        usage = {key: value for key, value in usage.items() if key in keys}
    return json_response(adapt_disk_usage(usage, call.version))


async def auth(call: Call[object]) -> web.Response:
    """POST /auth: check the credentials with the registry."""
    from labkit.host.image.registry.login import check_login

    return json_response(await check_login(await call.body()))


async def plugins(_: Call[object]) -> web.Response:
    """GET /plugins: return an empty list, because plugins are not supported."""
    return json_response([])


async def no_such_plugin(call: Call[object]) -> web.Response:
    """Respond with 404 to GET /plugins/X/json and all other operations on an installed plugin."""
    raise NotFound(f'plugin "{call.params["name"]}" not found')


async def no_plugins(_: Call[object]) -> web.Response:
    """Reject plugin installation, because a plugin would run on this machine as root."""
    raise Unsupported(
        "plugins are not supported: the lab has only its built-in volume and network drivers"
    )


ROUTES: tuple[Route[Host], ...] = (
    Route("HEAD", "/_ping", ping),
    get("/_ping", ping),
    get("/version", version),
    get("/events", events),
    get("/system/df", disk_usage),
    post("/auth", auth),
    get("/plugins", plugins),
    get("/plugins/privileges", no_plugins),
    post("/plugins/pull", no_plugins),
    post("/plugins/create", no_plugins),
    get("/plugins/{name:path}/json", no_such_plugin),
    *(
        post(f"/plugins/{{name:path}}/{action}", no_such_plugin)
        for action in ("enable", "disable", "upgrade", "push", "set")
    ),
    delete("/plugins/{name:path}", no_such_plugin),
)
