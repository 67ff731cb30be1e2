"""The route of the course panel's section on disk space."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado import web

from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict


def _usage_without(names: list[str]) -> JsonDict:
    """Remove these parts, and describe the rest. Raises LabkitError."""
    from labkit.client.storage import find_parts, free_bytes, list_parts, remove_parts

    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    if names:
        remove_parts(paths, find_parts(paths, names))
    parts = list_parts(paths)
    return {
        "total": format_size(sum(part.size_bytes for part in parts), digits=3),
        "free": format_size(free_bytes(paths), digits=3),
        "parts": [
            {
                "name": part.name,
                "size": format_size(part.size_bytes, digits=3),
                "frees": format_size(part.freed_bytes, digits=3) if part.freed_bytes else "",
                "loss": part.loss,
            }
            for part in parts
        ],
    }


class _DiskHandler(APIHandler):
    auth_resource = "kernels"  # it does what otherwise takes a cell

    @web.authenticated
    @authorized
    async def get(self) -> None:
        await self._respond([])

    @web.authenticated
    @authorized
    async def post(self) -> None:
        body = self.get_json_body()
        name = body.get("remove") if isinstance(body, dict) else None
        if not isinstance(name, str):
            raise web.HTTPError(400, "'remove' must be the name of a lab, 'cache' or 'trash'")
        await self._respond([name])

    async def _respond(self, removed: list[str]) -> None:
        try:
            body = await asyncio.to_thread(_usage_without, removed)
        except (LabkitError, OSError) as error:
            self.set_status(409)
            body = {"message": str(error)}
        self.finish(json.dumps(body))


def add_disk_handler(serverapp: Any) -> None:
    """Register the route."""
    route = url_path_join(serverapp.web_app.settings["base_url"], "labkit", "api", "disk")
    serverapp.web_app.add_handlers(".*$", [(route, _DiskHandler)])
