"""The archives of Alpine, Debian and Ubuntu: GET /mirror/PATH, with the server in `Host`."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.daemon.api.packages.files import send_file
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.host.offline.package_index.distributions import DistributionMirror


@cache
def _mirror() -> DistributionMirror:
    from labkit.host.offline.package_index.distributions import DistributionMirror

    return DistributionMirror()


async def _file(call: Call[None]) -> web.StreamResponse:
    server, path = call.request.url.host or "", call.params["path"]
    return await send_file(call.request, lambda: _mirror().get(server, path))


MIRROR_ROUTES: list[Route[None]] = [get("/mirror/{path:path}", _file)]
