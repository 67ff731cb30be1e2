"""Container lifecycle endpoints: create, list, inspect, start, stop, remove and others."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.versions import (
    adapt_container,
    adapt_container_summary,
    with_old_defaults,
)
from labkit.daemon.http.call import Call, Filters, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post

Rows = list[JsonDict]
_CONSOLE_CELLS_MAX = 65535  # struct winsize holds unsigned shorts (ioctl_tty(2))


class _Containers(Protocol):
    """Container operations. A reference is an ID, a name or an ID prefix."""

    async def create(
        self, body: Mapping[str, Any], *, name: str | None, platform: str | None
    ) -> JsonDict: ...
    async def list(
        self,
        *,
        all: bool,  # noqa: A002 - the API's parameter name
        limit: int | None,
        size: bool,
        filters: Filters,
    ) -> Rows: ...
    async def inspect(self, reference: str, *, size: bool) -> JsonDict: ...
    async def start(self, reference: str) -> None: ...
    async def stop(
        self,
        reference: str,
        *,
        timeout: float | None,  # noqa: ASYNC109 - a grace period, not a deadline
        signal: str | None,
    ) -> None: ...
    async def restart(
        self,
        reference: str,
        *,
        timeout: float | None,  # noqa: ASYNC109 - a grace period, not a deadline
        signal: str | None,
    ) -> None: ...
    async def kill(self, reference: str, *, signal: str | None) -> None: ...
    async def pause(self, reference: str) -> None: ...
    async def unpause(self, reference: str) -> None: ...
    async def rename(self, reference: str, new_name: str) -> None: ...
    async def update(self, reference: str, body: Mapping[str, Any]) -> JsonDict: ...
    async def resize(self, reference: str, *, rows: int, columns: int) -> None: ...
    async def top(self, reference: str, ps_args: str | None) -> JsonDict: ...
    async def changes(self, reference: str) -> Rows: ...
    async def remove(self, reference: str, *, force: bool, volumes: bool, link: bool) -> None: ...
    async def prune(self, filters: Filters) -> JsonDict: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def containers(self) -> _Containers: ...


def _no_content() -> web.Response:
    return web.Response(status=204)


async def create(call: Call[Host]) -> web.Response:
    """POST /containers/create?name=&platform=: create a container.

    After a 404, the client pulls the image and retries.
    """
    body = with_old_defaults(await call.body(), call.version)
    created = await run_shielded(
        call.state.containers.create(body, name=call.text("name"), platform=call.text("platform"))
    )
    return json_response(created, status=201)


async def list_all(call: Call[Host]) -> web.Response:
    """GET /containers/json: list containers."""
    limit = call.integer("limit")
    rows = await call.state.containers.list(
        all=call.flag("all"),
        limit=limit if limit and limit > 0 else None,
        size=call.flag("size"),
        filters=call.filters(),
    )
    return json_response([adapt_container_summary(row, call.version) for row in rows])


async def inspect(call: Call[Host]) -> web.Response:
    """GET /containers/X/json: inspect a container."""
    container = await call.state.containers.inspect(call.params["id"], size=call.flag("size"))
    return json_response(adapt_container(container, call.version))


async def start(call: Call[Host]) -> web.Response:
    """POST /containers/X/start: start a container. Since API 1.24, the body must be empty."""
    if await call.optional_body():
        raise InvalidParameter(
            "starting container with non-empty request body was deprecated since API v1.22 "
            "and removed in v1.24"
        )
    await run_shielded(call.state.containers.start(call.params["id"]))
    return _no_content()


async def stop(call: Call[Host]) -> web.Response:
    """POST /containers/X/stop?t=&signal=: stop a container."""
    await run_shielded(
        call.state.containers.stop(
            call.params["id"], timeout=call.integer("t"), signal=call.text("signal")
        )
    )
    return _no_content()


async def restart(call: Call[Host]) -> web.Response:
    """POST /containers/X/restart?t=&signal=: restart a container."""
    await run_shielded(
        call.state.containers.restart(
            call.params["id"], timeout=call.integer("t"), signal=call.text("signal")
        )
    )
    return _no_content()


async def kill(call: Call[Host]) -> web.Response:
    """POST /containers/X/kill?signal=: send a signal to a container."""
    await run_shielded(call.state.containers.kill(call.params["id"], signal=call.text("signal")))
    return _no_content()


async def pause(call: Call[Host]) -> web.Response:
    """POST /containers/X/pause: freeze a container's processes."""
    await run_shielded(call.state.containers.pause(call.params["id"]))
    return _no_content()


async def unpause(call: Call[Host]) -> web.Response:
    """POST /containers/X/unpause: resume a paused container."""
    await run_shielded(call.state.containers.unpause(call.params["id"]))
    return _no_content()


async def rename(call: Call[Host]) -> web.Response:
    """POST /containers/X/rename?name=: rename a container."""
    name = call.text("name")
    if name is None:
        raise InvalidParameter("Neither old nor new names may be empty")
    await run_shielded(call.state.containers.rename(call.params["id"], name))
    return _no_content()


async def update(call: Call[Host]) -> web.Response:
    """POST /containers/X/update: change a container's resource limits and restart policy."""
    body = await call.body()
    return json_response(await run_shielded(call.state.containers.update(call.params["id"], body)))


async def resize(call: Call[Host]) -> web.Response:
    """POST /containers/X/resize?h=&w=: resize a container's terminal."""
    rows, columns = console_size(call)
    await call.state.containers.resize(call.params["id"], rows=rows, columns=columns)
    return web.Response(status=200)


def console_size(call: Call[object]) -> tuple[int, int]:
    """Return the rows and columns of a resize request.

    Raises InvalidParameter if either is missing or out of range.
    """
    for name, dimension in (("h", "height"), ("w", "width")):
        text = (call.text(name) or "")[:64]
        if not re.fullmatch(r"[-+]?[0-9]*", text):
            raise InvalidParameter(f'invalid resize {dimension} "{text}": invalid syntax')
        if not text.lstrip("+").isdecimal() or int(text) > _CONSOLE_CELLS_MAX:
            raise InvalidParameter(f'invalid resize {dimension} "{text}": value must be 0 to 65535')
    return call.integer("h") or 0, call.integer("w") or 0


async def top(call: Call[Host]) -> web.Response:
    """GET /containers/X/top?ps_args=: list a container's processes."""
    return json_response(
        await call.state.containers.top(call.params["id"], ps_args=call.text("ps_args"))
    )


async def changes(call: Call[Host]) -> web.Response:
    """GET /containers/X/changes: list changed files. Like Docker, return null if there are none."""
    return json_response(await call.state.containers.changes(call.params["id"]) or None)


async def remove(call: Call[Host]) -> web.Response:
    """DELETE /containers/X?force=&v=&link=: remove a container."""
    await run_shielded(
        call.state.containers.remove(
            call.params["id"],
            force=call.flag("force"),
            volumes=call.flag("v"),
            link=call.flag("link"),
        )
    )
    return _no_content()


async def prune(call: Call[Host]) -> web.Response:
    """POST /containers/prune: remove stopped containers."""
    return json_response(await run_shielded(call.state.containers.prune(call.filters())))


ROUTES: tuple[Route[Host], ...] = (
    post("/containers/create", create),
    post("/containers/prune", prune),
    get("/containers/json", list_all),
    get("/containers/{id}/json", inspect),
    get("/containers/{id}/top", top),
    get("/containers/{id}/changes", changes),
    post("/containers/{id}/start", start),
    post("/containers/{id}/stop", stop),
    post("/containers/{id}/restart", restart),
    post("/containers/{id}/kill", kill),
    post("/containers/{id}/pause", pause),
    post("/containers/{id}/unpause", unpause),
    post("/containers/{id}/rename", rename),
    post("/containers/{id}/update", update),
    post("/containers/{id}/resize", resize),
    delete("/containers/{id:path}", remove),
)
