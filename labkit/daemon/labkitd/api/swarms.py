"""The endpoint that provides the cluster view with a swarm's history."""

from __future__ import annotations

from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import Conflict
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get
from labkit.daemon.labkitd.api.cluster import swarm_status

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcess
    from labkit.daemon.labkitd.lab import Lab


async def _swarm_of(lab: Lab, node: str, cluster_id: str) -> ControlProcess:
    """Return a node's swarm; without a name, the default host's or else the first one.

    An open view passes `cluster_id`, so that it keeps its swarm when the node stops or leaves.
    """
    for control in lab.controls.all.values() if cluster_id else ():
        if control.options.get("cluster_id") == cluster_id:
            return control
    membership = lab.membership
    if node and node != lab.node:
        node_membership = (await lab.fleet()).nodes.get(node).membership
        if node_membership is None:
            raise Conflict(f"node {node} is not running", hint=f"labkit nodes start {node}")
        membership = node_membership
    if membership.cluster:
        return lab.controls.get(membership.cluster)
    for control in lab.controls.all.values() if not node else ():
        if control.options.get("cluster_id"):
            return control
    raise Conflict(
        f"node {node} is not part of a swarm" if node else "no swarm is up in this lab",
        hint="labkit swarm up, or docker swarm init",
    )


async def history(call: Call[Lab]) -> web.Response:
    """GET /v1/views/cluster?node=&cluster=&after=: return a swarm's changes since a revision."""
    control = await _swarm_of(call.state, call.text("node") or "", call.text("cluster") or "")
    after = call.integer("after")
    path = "/history" if after is None else f"/history?after={after}"
    changes = await control.ask(CONTROL, "GET", path)
    if changes.get("cluster") == (await call.state.fleet()).swarm_id():
        nodes = (await swarm_status(call.state))["nodes"]
        changes["faults"] = {node["name"]: node["fault"] for node in nodes if node["fault"]}
    return json_response(changes)


ROUTES: tuple[Route, ...] = (get("/v1/views/cluster", history),)
