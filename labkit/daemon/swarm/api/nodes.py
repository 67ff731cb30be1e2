"""Endpoints of nodes: list, inspect, update, remove."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.cluster.control import Object
from labkit.cluster.swarm.api.nodes import check_quorum_without, remove_node, update_node
from labkit.cluster.swarm.objects import Node
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.swarm.api.lookup import filter_objects, find, label_filter
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.api.responses import node_json
from labkit.host.engine.model.filters import matches_labels


def _engine_labels(values: Sequence[str], node: Object) -> bool:
    labels = (node.value.description.get("Engine") or {}).get("Labels") or {}
    return matches_labels(values, labels)


_FILTERS = {
    "label": _engine_labels,  # as in Docker: a node's own labels are under node.label
    "engine.label": _engine_labels,
    "node.label": label_filter,
    "membership": lambda values, _: "accepted" in map(str.lower, values),
    "role": lambda values, node: node.value.spec["Role"] in map(str.lower, values),
}
_CHOICES = {"role": ("manager", "worker"), "membership": ("accepted", "pending")}


async def _reachability(manager: Manager) -> Callable[[Node], str]:
    """Return a function that gives a manager's status, as the leader sees it."""
    statuses = await manager.manager_statuses()
    return lambda node: statuses.get(node.member, "unreachable")


async def nodes(call: Call[Manager]) -> web.Response:
    """GET /nodes."""
    manager = call.state
    filters = call.filters()
    for name, choices in _CHOICES.items():
        for value in filters.get(name, ()):
            if value.lower() not in choices:
                raise InvalidParameter(
                    f"Invalid {name} filter: '{value}'", hint=f"use {' or '.join(choices)}"
                )
    matches = filter_objects(manager.view, "nodes", filters, _FILTERS)
    reachability = await _reachability(manager)
    return json_response([node_json(node, reachability) for node in matches])


async def inspect(call: Call[Manager]) -> web.Response:
    """GET /nodes/X."""
    node = find(call.state.view, "nodes", call.params["id"])
    return json_response(node_json(node, await _reachability(call.state)))


async def update(call: Call[Manager]) -> web.Response:
    """POST /nodes/X/update."""
    manager, version, spec = call.state, call.integer("version") or 0, await call.body()
    node: Node = find(manager.view, "nodes", call.params["id"]).value
    if node.spec.get("Role") == "manager" and spec.get("Role") == "worker":
        check_quorum_without(node.member, await manager.manager_statuses())
    now = manager.swarm.now()
    await run_shielded(
        manager.change(lambda: update_node(manager.view, node.id, version, spec, now))
    )
    return web.Response()


async def remove(call: Call[Manager]) -> web.Response:
    """DELETE /nodes/X."""
    manager, force = call.state, call.flag("force")
    node_id = find(manager.view, "nodes", call.params["id"]).value.id
    await run_shielded(manager.change(lambda: remove_node(manager.view, node_id, force=force)))
    return web.Response()


ROUTES: tuple[Route, ...] = (
    get("/nodes", nodes),
    get("/nodes/{id}", inspect),
    post("/nodes/{id}/update", update),
    delete("/nodes/{id}", remove),
)
