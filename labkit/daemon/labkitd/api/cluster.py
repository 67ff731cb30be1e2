"""Lab API endpoints for nodes, the swarm and fault injection (chaos)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.base.lab.node_platform import DEFAULT_PLATFORM
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.labkitd.api.node_mounts import requested_mounts
from labkit.daemon.nodes.cluster_identity import cluster_identity
from labkit.daemon.nodes.swarm_status import with_faults

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


_NODE_ACTIONS = ("start", "stop", "pause", "unpause")


def _text(body: JsonDict, name: str, default: str = "") -> str:
    value = body.get(name, default)
    if not isinstance(value, str):
        raise InvalidParameter(f"{name} must be a string")
    return value


def _count(body: JsonDict, name: str, default: int) -> int:
    value = body.get(name, default)
    if type(value) is not int:
        raise InvalidParameter(f"{name} must be a number")
    return value


def _flag(body: JsonDict, name: str) -> bool:
    value = body.get(name, False)
    if not isinstance(value, bool):
        raise InvalidParameter(f"{name} must be true or false")
    return value


def _texts(body: JsonDict, name: str) -> list[str]:
    value = body.get(name, [])
    if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
        raise InvalidParameter(f"{name} must be a list of strings")
    return value


# -- nodes ---------------------------------------------------------------------------------------


async def nodes(call: Call[Lab]) -> web.Response:
    """GET /v1/nodes: list the default host and all simulated nodes."""
    fleet = await call.state.fleet()
    return json_response(fleet.nodes.to_json())


async def add_nodes(call: Call[Lab]) -> web.Response:
    """POST /v1/nodes: add simulated nodes.

    The body is {"names": [], "count": 0, "hollow": false, "platform": "linux/amd64", "mounts": []}.
    """
    body = await call.optional_body()
    fleet = await call.state.fleet()
    added = await run_shielded(
        fleet.nodes.add(
            _texts(body, "names"),
            _count(body, "count", 0),
            hollow=_flag(body, "hollow"),
            platform=_text(body, "platform", DEFAULT_PLATFORM),
            mounts=requested_mounts(call, body),
        )
    )
    return json_response([node.to_json() for node in added], status=201)


async def remove_nodes(call: Call[Lab]) -> web.Response:
    """DELETE /v1/nodes {"names": […]}: remove simulated nodes."""
    names = _texts(await call.body(), "names")
    if not names:
        raise InvalidParameter("no nodes were specified", hint="labkit nodes rm NAME…")
    fleet = await call.state.fleet()
    await run_shielded(fleet.remove_nodes(names))
    return json_response({"removed": names})


async def change_node(call: Call[Lab]) -> web.Response:
    """POST /v1/nodes/NAME/{start,stop,pause,unpause}: change a node's state."""
    action = call.params["action"]
    if action not in _NODE_ACTIONS:
        raise InvalidParameter(
            f"unknown node action: {action}",
            hint=f"one of: {', '.join(_NODE_ACTIONS)}; to kill a node, use chaos",
        )
    fleet = await call.state.fleet()
    node = await run_shielded(fleet.change_node(call.params["name"], action))
    if action == "start":
        call.state.leftovers.start_undoing()
    return json_response(node.to_json())


async def inventory(call: Call[Lab]) -> web.Response:
    """GET /v1/inventory: return the IDs of the nodes, swarm and cluster, for ownership."""
    fleet = await call.state.fleet()
    nodes = fleet.nodes.all
    cluster, cluster_nodes = await asyncio.to_thread(cluster_identity, call.state.paths)
    running = [n for n, node in nodes.items() if node.status == "running" and node.host is not None]
    return json_response(
        {
            "nodes": {name: node.record.id for name, node in nodes.items()},
            "running": running,
            "swarm": fleet.swarm_id(),
            "cluster": cluster,
            "cluster_nodes": [name for name in cluster_nodes if name in nodes],
        }
    )


# -- swarm ---------------------------------------------------------------------------------------


async def swarm(call: Call[Lab]) -> web.Response:
    """GET /v1/swarm: return the swarm's nodes, clock and leader."""
    return json_response(await swarm_status(call.state))


async def swarm_status(lab: Lab) -> JsonDict:
    """Return the body of GET /v1/swarm. Raises Conflict without a swarm."""
    fleet = await lab.fleet()
    status = await fleet.swarm_admin().status()
    if not status:
        raise Unavailable(
            "cannot show the swarm: its managers are locked", hint="docker swarm unlock"
        )
    managers = {node["name"] for node in status["nodes"]}
    workers = [
        name for name in (*fleet.swarm_nodes(), *fleet.joined_nodes()) if name not in managers
    ]
    status["nodes"] += [{"name": name, "role": "worker", "manager": ""} for name in workers]
    for node in status["nodes"]:
        fleet_node = fleet.nodes.all.get(node["name"])
        node_info = fleet_node.to_json() if fleet_node is not None else {"status": "removed"}
        if node["name"] == lab.node:
            node_info = {"status": "running", "kind": "default host"}
        node.update({name: node_info.get(name, "") for name in ("kind", "status", "address")})
    return with_faults(status, fleet.link_faults.bad(), await fleet.node_states())


async def unpushed_images(call: Call[Lab]) -> web.Response:
    """POST /v1/unpushed-images {"cluster": "swarm", "images": […]}: return those to warn about."""
    body = await call.body()
    images = body.get("images")
    if not isinstance(images, list):
        raise InvalidParameter("images must be a list of names")
    fleet, cluster = await call.state.fleet(), _text(body, "cluster", "")
    return json_response(await fleet.newly_unpushed(cluster, [str(image) for image in images]))


async def swarm_up(call: Call[Lab]) -> web.Response:
    """POST /v1/swarm: create a swarm.

    The body is {"managers": 3, "workers": 0, "clock": "docker", "hollow": false, "mounts": []}.
    """
    body = await call.optional_body()
    fleet = await call.state.fleet()
    mounts = requested_mounts(call, body)
    await run_shielded(
        fleet.swarm_up(
            _count(body, "managers", 3),
            _count(body, "workers", 0),
            clock=_text(body, "clock", "docker"),
            hollow=_flag(body, "hollow"),
        )
    )
    await run_shielded(fleet.nodes.share(fleet.swarm_nodes(), mounts))
    await call.state.leftovers.undo()
    return await swarm(call)


async def swarm_down(call: Call[Lab]) -> web.Response:
    """DELETE /v1/swarm: remove the swarm's managers, their data and its nodes."""
    fleet = await call.state.fleet()
    kept = fleet.joined_nodes()
    await run_shielded(fleet.swarm_down(call.state.membership))
    return json_response({"kept": kept})


async def swarm_clock(call: Call[Lab]) -> web.Response:
    """POST /v1/swarm/clock {"clock": "docker" or "fast"}: set the clock, or only report it."""
    clock = _text(await call.optional_body(), "clock")
    fleet = await call.state.fleet()
    admin = fleet.steering()
    if clock:
        await admin.set_clock(clock)
    status = await admin.status()
    names = ("clock", "tick_s", "election_ticks", "heartbeat_ticks")
    return json_response({name: status[name] for name in names})


# -- chaos ---------------------------------------------------------------------------------------


async def chaos(call: Call[Lab]) -> web.Response:
    """GET /v1/chaos: return the history of injected faults and the faults that are still active."""
    fleet = await call.state.fleet()
    return json_response(fleet.chaos.status())


async def do_chaos(call: Call[Lab]) -> web.Response:
    """POST /v1/chaos {"action": "kill", "nodes": ["leader"], "amount": ""}: inject a fault."""
    body = await call.body()
    fleet = await call.state.fleet()
    work = fleet.chaos.do(_text(body, "action"), _texts(body, "nodes"), _text(body, "amount"))
    return json_response(await run_shielded(work))


ROUTES: tuple[Route, ...] = (
    get("/v1/inventory", inventory),
    get("/v1/nodes", nodes),
    post("/v1/nodes", add_nodes),
    delete("/v1/nodes", remove_nodes),
    post("/v1/nodes/{name}/{action}", change_node),
    post("/v1/unpushed-images", unpushed_images),
    get("/v1/swarm", swarm),
    post("/v1/swarm", swarm_up),
    delete("/v1/swarm", swarm_down),
    post("/v1/swarm/clock", swarm_clock),
    get("/v1/chaos", chaos),
    post("/v1/chaos", do_chaos),
)
