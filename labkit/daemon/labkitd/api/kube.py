"""Lab API endpoints that manage and query the lab's Kubernetes cluster."""

from __future__ import annotations

import ipaddress
import re
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.labkitd.api.node_mounts import requested_mounts

if TYPE_CHECKING:
    from labkit.daemon.kube.upstream.binaries import BinariesRequest
    from labkit.daemon.labkitd.lab import Lab


_DELETABLE = re.compile(r"(pods/[a-z0-9-]+|nodes)/[a-z0-9][a-z0-9.-]*")
_METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
_CONTENT_TYPES = ("application/json", "application/merge-patch+json")
_RESOURCE = re.compile(r"[a-z]+(\.[a-z0-9.-]+)?")


def _count(body: dict[str, Any], name: str) -> int:
    value = body.get(name, 0)
    if type(value) is not int:
        raise InvalidParameter(f"{name} must be a number")
    return value


def _binaries_request(body: dict[str, Any]) -> BinariesRequest | None:
    from labkit.daemon.kube.upstream.binaries import BinariesRequest

    fields = body.get("upstream")
    if fields is None:
        return None
    if not isinstance(fields, dict) or not all(
        name in BinariesRequest._fields and isinstance(text, str) and "\0" not in text
        for name, text in fields.items()
    ):
        raise InvalidParameter("upstream must be an object with a directory or a search_path")
    return BinariesRequest(**fields)


async def status(call: Call[Lab]) -> web.Response:
    """GET /v1/kube: return the cluster's state (running, stopped or absent) and its nodes.

    With `?health=1`, `problems` lists what is wrong with a running cluster's control plane.
    """
    cluster = await call.state.kubernetes()
    wants_health = call.request.query.get("health") == "1"
    return json_response(await (cluster.health() if wants_health else cluster.status()))


async def pods(call: Call[Lab]) -> web.Response:
    """GET /v1/kube/pods: list all pods as Kubernetes API objects."""
    return json_response(await (await call.state.kubernetes()).objects("pods"))


async def objects(call: Call[Lab]) -> web.Response:
    """GET /v1/kube/objects/deployments.apps: list all API objects of a resource type."""
    resource = call.params["resource"]
    # The name becomes part of a URL for the control process.
    if not _RESOURCE.fullmatch(resource):
        raise InvalidParameter(
            f"{resource} is not a valid resource name", hint="try deployments.apps or pods"
        )
    return json_response(await (await call.state.kubernetes()).objects(resource))


async def workload_history(call: Call[Lab]) -> web.Response:
    """GET /v1/kube/past?word=deploy/web&namespace=…: return a workload's change history.

    With `key` and `after` from an earlier response, only newer changes are returned.
    """
    history = await (await call.state.kubernetes()).workload_history(
        call.text("word") or "",
        call.text("namespace") or "",
        call.text("key") or "",
        call.integer("after") or 0,
    )
    return json_response(history)


async def scheduling_results(call: Call[Lab]) -> web.Response:
    """GET /v1/kube/considered?name=web-0&namespace=…: return the scheduler's result for
    each node.
    """
    cluster = await call.state.kubernetes()
    name, namespace = call.text("name") or "", call.text("namespace") or ""
    return json_response(await cluster.explain_scheduling(name, namespace))


async def start(call: Call[Lab]) -> web.Response:
    """POST /v1/kube: start the cluster and respond when all its nodes are ready.

    The body is {"nodes": 0, "hollow": 0, "control_planes": 0, "mounts": []}. For the upstream
    control plane it also has "upstream": {"directory": "", "search_path": "/usr/bin:…"}.
    """
    body = await call.optional_body()
    cluster = await call.state.kubernetes()
    nodes, hollow, control_planes = (
        _count(body, name) for name in ("nodes", "hollow", "control_planes")
    )
    work = cluster.start(
        nodes, hollow, control_planes, _binaries_request(body), requested_mounts(call, body)
    )
    status = await run_shielded(work)
    await call.state.leftovers.undo()
    return json_response(status)


async def stop(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/stop: stop the cluster's pods and keep its API objects."""
    await run_shielded((await call.state.kubernetes()).stop())
    return json_response({})


async def remove(call: Call[Lab]) -> web.Response:
    """DELETE /v1/kube: delete the cluster and all its data."""
    await run_shielded((await call.state.kubernetes()).delete())
    return json_response({})


async def load(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/load {"image": "mine:1"}: load an image onto every node."""
    image = (await call.body()).get("image")
    if not isinstance(image, str) or not image:
        raise InvalidParameter("no image was specified", hint="labkit kube load IMAGE")
    return json_response({"nodes": await run_shielded((await call.state.kubernetes()).load(image))})


async def join(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/join {"node": NAME}: add a lab node to the cluster, cordoned, for a check."""
    name = str((await call.body()).get("node") or "")
    await run_shielded((await call.state.kubernetes()).join(name))
    return json_response({})


async def delete_object(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/delete-object {"key": "pods/default/web"}: delete a pod or a node."""
    key = str((await call.body()).get("key"))
    if not _DELETABLE.fullmatch(key):
        raise InvalidParameter("key must be pods/NAMESPACE/NAME or nodes/NAME")
    await (await call.state.kubernetes()).delete_object(key)
    return json_response({})


async def request(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/request: relay one request to the API server, and return {"code", "body"}.

    The body is {"method": "GET", "path": "/api/v1/pods", "body": null, "content_type": "…"}.
    """
    fields = await call.body()
    method, path = fields.get("method"), str(fields.get("path"))
    content_type = fields.get("content_type", _CONTENT_TYPES[0])
    if method not in _METHODS or content_type not in _CONTENT_TYPES or not path.startswith("/api"):
        raise InvalidParameter("a request needs a method, a path below /api or /apis, and JSON")
    cluster = await call.state.kubernetes()
    return json_response(await cluster.request(str(method), path, fields.get("body"), content_type))


async def route(call: Call[Lab]) -> web.Response:
    """POST /v1/kube/route {"node": NAME}: route a node's address from the machine, if possible."""
    lab, name = call.state, str((await call.body()).get("node") or "")
    address, uplink = (await lab.fleet()).nodes.get(name).address, lab.engine.way_out.uplink
    if not address:
        problem = "the node has no network"
    elif uplink is None:
        problem = "only a lab that root runs on this machine's kernel can add a route"
    else:
        problem = await uplink.route_into_lab(ipaddress.IPv4Address(address))
    return json_response({"is_routed": not problem, "problem": problem})


ROUTES: tuple[Route, ...] = (
    get("/v1/kube", status),
    get("/v1/kube/pods", pods),
    get("/v1/kube/objects/{resource}", objects),
    get("/v1/kube/past", workload_history),
    get("/v1/kube/considered", scheduling_results),
    post("/v1/kube", start),
    delete("/v1/kube", remove),
    post("/v1/kube/stop", stop),
    post("/v1/kube/load", load),
    post("/v1/kube/join", join),
    post("/v1/kube/delete-object", delete_object),
    post("/v1/kube/request", request),
    post("/v1/kube/route", route),
)
