"""The endpoints that tell the grader whether a lab has settled, and whether it has failed."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import INTERNAL_ERROR_LINE, INTERNAL_ERRORS, Route, get
from labkit.host.engine.reports.startup import is_starting

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.model.container import Container


async def activity(call: Call[Lab]) -> web.Response:
    """GET /v1/activity: return the live containers, the nodes, the clusters and the last fault.

    It loads no cluster code and records no event, so polling leaves the lab as it is.
    """
    lab = call.state
    engines = {"default": lab.engine, **lab.engines}
    fleet = await lab.fleet() if lab.has_fleet else None
    return json_response(
        {
            "containers": [
                _summary(container)
                for engine in engines.values()
                for container in engine.table.by_id.values()
                if container.state.status in ("running", "restarting")
            ],
            "nodes": {node["name"]: node["status"] for node in lab.nodes},
            "has_kubernetes": "kube" in lab.controls.all,
            "has_swarm": any(name != "kube" for name in lab.controls.all),
            "has_raft": fleet is not None and fleet.has_swarm,
            "last_fault": fleet.chaos.log[-1] if fleet is not None and fleet.chaos.log else None,
        }
    )


async def internal_errors(call: Call[Lab]) -> web.Response:
    """GET /v1/internal-errors: count the requests that a bug has failed, in any of the servers."""

    def count_logged() -> int:
        logs = call.state.paths.home.glob("*/control.log")
        return sum(log.read_bytes().count(f"{INTERNAL_ERROR_LINE}\n".encode()) for log in logs)

    return json_response(len(INTERNAL_ERRORS) + await asyncio.to_thread(count_logged))


def _summary(container: Container) -> JsonDict:
    state = container.state
    return {
        "id": container.id,
        "name": container.name,
        "status": state.status,
        "health": (state.health or {}).get("Status", ""),
        "is_starting": is_starting(container),
    }


ROUTES: tuple[Route, ...] = (
    get("/v1/activity", activity),
    get("/v1/internal-errors", internal_errors),
)
