"""Which API requests count as use of the lab. Only the polling of labkit's views does not."""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import NotFound
from labkit.base.lab.changes import CHANGES
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.usage import USAGE

if TYPE_CHECKING:
    from aiohttp.typedefs import Handler

    from labkit.host.engine.engine import Engine

_EXEC_START = re.compile(r"/exec/(\w+)/start\Z")
_INTERNAL = ("/v1/lesson", "/v1/ports", "/v1/engines/")
"""Requests between labs, and tunnels whose requests the engine at their end counts."""
_EXEC_POLL_S = 1.0
_REPORT_EVERY_S = 2.0
_OWN_AGENTS = ("labkit", "kubectl-labkit")


def count_usage(app: web.Application, engine: Engine | None = None) -> None:
    """Count the commands that `app` serves, for as long as they run, and signal their changes."""

    @web.middleware
    async def count(request: web.Request, handler: Handler) -> web.StreamResponse:
        if not _is_command(request):
            return await handler(request)
        try:
            with USAGE.busy():
                return await handler(request)
        finally:
            if engine and request.method not in ("GET", "HEAD"):  # a store signals for itself
                CHANGES.notify()
            # The shim takes over the connection of an exec without a terminal.
            match = _EXEC_START.search(request.path)
            if engine and match and "Upgrade" in request.headers:
                engine.tasks.spawn(_count_exec(engine, match[1]), "count an exec as use")

    app.middlewares.append(count)


def _is_command(request: web.Request) -> bool:
    if request.path.startswith(_INTERNAL):
        return False
    if request.method not in ("GET", "HEAD") or "Upgrade" in request.headers:
        return True
    follows_logs = request.query.get("follow", "").lower() in ("1", "true")
    return follows_logs or request.headers.get("User-Agent", "") not in _OWN_AGENTS


def last_request_file(paths: LabPaths) -> Path:
    """Return the file whose time tells labkitd when a client last used the Kubernetes API."""
    return paths.run / "kube" / "last-request"


async def report_usage(paths: LabPaths) -> None:
    """Keep that file up to date, in the control process, until cancelled."""
    reported_at = USAGE.last_at
    while True:
        await asyncio.sleep(_REPORT_EVERY_S)
        if USAGE.active or USAGE.last_at != reported_at:
            reported_at = USAGE.last_at
            with suppress(OSError):
                last_request_file(paths).touch()


async def _count_exec(engine: Engine, exec_id: str) -> None:
    with USAGE.busy(), suppress(NotFound):
        while (await engine.execs.inspect(exec_id))["Running"]:  # noqa: ASYNC110
            await asyncio.sleep(_EXEC_POLL_S)
