"""The endpoint that the grader polls while it waits for a lab to settle."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.model.container import Container

__all__ = ["ROUTES"]

_STARTUP_NS = 5 * 10**9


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


def is_starting(container: Container) -> bool:
    """Return whether a container has just started, and does not yet wait for anything."""
    state, shim = container.state, container.shim
    is_new = state.status == "running" and time.time_ns() - state.started_at_ns < _STARTUP_NS
    return is_new and shim is not None and any(map(_is_runnable, shim.pids()))


def _summary(container: Container) -> JsonDict:
    state = container.state
    return {
        "id": container.id,
        "name": container.name,
        "status": state.status,
        "health": (state.health or {}).get("Status", ""),
        "is_starting": is_starting(container),
    }


def _is_runnable(pid: int) -> bool:
    """Return whether a process computes or waits for the disk, as one does while it starts."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return False
    # The state follows the command name, which may itself contain ")".
    return stat.rpartition(b")")[2].split()[0] in (b"R", b"D")


ROUTES: tuple[Route, ...] = (get("/v1/activity", activity),)
