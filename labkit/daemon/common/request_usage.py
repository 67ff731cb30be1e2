"""Which API requests count as use of the lab. Views and panels only read, so reads do not."""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import NotFound
from labkit.base.usage import USAGE

if TYPE_CHECKING:
    from aiohttp.typedefs import Handler

    from labkit.host.engine.engine import Engine

_EXEC_START = re.compile(r"/exec/(\w+)/start\Z")
_INTERNAL = ("/v1/lesson", "/v1/ports", "/v1/engines/")
"""Requests between labs, and tunnels whose requests the engine at their end counts."""
_EXEC_POLL_S = 1.0


def count_usage(app: web.Application, engine: Engine) -> None:
    """Count the commands that `app` serves, for as long as they run."""

    @web.middleware
    async def count(request: web.Request, handler: Handler) -> web.StreamResponse:
        if not _is_command(request):
            return await handler(request)
        try:
            with USAGE.busy():
                return await handler(request)
        finally:
            # The shim takes over the connection of an exec without a terminal.
            if "Upgrade" in request.headers and (match := _EXEC_START.search(request.path)):
                engine.tasks.spawn(_count_exec(engine, match[1]), "count an exec as use")

    app.middlewares.append(count)


def _is_command(request: web.Request) -> bool:
    if request.method not in ("GET", "HEAD"):
        return not request.path.startswith(_INTERNAL)
    follows_logs = request.query.get("follow", "").lower() in ("1", "true")
    return follows_logs or request.headers.get("User-Agent", "").startswith("Docker-Client/")


async def _count_exec(engine: Engine, exec_id: str) -> None:
    with USAGE.busy(), suppress(NotFound):
        while (await engine.execs.inspect(exec_id))["Running"]:  # noqa: ASYNC110
            await asyncio.sleep(_EXEC_POLL_S)
