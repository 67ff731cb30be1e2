"""Remote pyroute2 calls on a lab host or node, for lessons that build a network by hand."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.isolation.spec import HostNamespaces


async def _namespaces(lab: Lab, name: str) -> HostNamespaces:
    fleet = await lab.fleet()
    node = fleet.nodes.all.get(name)
    namespaces = lab.host if name == "default" else node.namespaces if node is not None else None
    if namespaces is not None:
        return namespaces
    if node is None and name != "default":
        raise NotFound(f"No such node: {name[:80]}", hint="labkit nodes")
    raise Conflict(f"{name} has no network now", hint=f"labkit nodes start {name}")


async def call_netlink(call: Call[Lab]) -> web.Response:
    """POST /v1/netlink {"node", "method", "words": [], "named": {}}: call an IPRoute method.

    If the kernel rejects the request, the response is 200 with "ok": false, because some lessons
    demonstrate such failures.
    """
    from labkit.host.network.namespaces import NamespaceWorker
    from labkit.host.network.netlink.iproute import NetlinkRefusal, call_iproute

    body = await call.body()
    node, method = body.get("node", "default"), body.get("method")
    args, kwargs = body.get("words") or [], body.get("named") or {}
    if not isinstance(node, str) or not isinstance(method, str):
        raise InvalidParameter("node and method must be strings")
    if not isinstance(args, list) or not isinstance(kwargs, dict):
        raise InvalidParameter("words must be a list and named an object")
    namespaces = await _namespaces(call.state, node)

    def work() -> list[Any]:
        return call_iproute(method, args, kwargs)

    try:
        with call.state.hand_made.watching_links(node, namespaces.net):
            result = await run_shielded(
                asyncio.to_thread(NamespaceWorker.run_nowait, namespaces.net, work)
            )
    except NetlinkRefusal as refusal:
        return json_response({"ok": False, "error": str(refusal), "errno": refusal.errno})
    return json_response({"ok": True, "answer": result})


async def list_features(call: Call[Lab]) -> web.Response:
    """GET /v1/netlink/features: list the optional network features that the lab's kernel has."""
    from labkit.host.network.features import probe_features
    from labkit.host.network.namespaces import NamespaceWorker

    namespaces = await _namespaces(call.state, "default")
    probe = asyncio.to_thread(NamespaceWorker.run_nowait, namespaces.net, probe_features)
    return json_response(await run_shielded(probe))


ROUTES: tuple[Route, ...] = (
    post("/v1/netlink", call_netlink),
    get("/v1/netlink/features", list_features),
)
