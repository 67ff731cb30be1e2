"""The control process's API for labkitd, on a socket that only the lab's owner can open.

POST /certificates/NAME   a certificate for a kubelet whose node has come up
POST /hollow              set the number of hollow nodes
POST /delete              delete the object with this key, if it exists
GET  /status              nodes and pods, counted
GET  /objects/RESOURCE    every object of a kind, such as deployments.apps
GET  /considered          the scheduler's evaluation of each node for a pod
GET  /past                the history of a workload and of the objects it owns
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeAlias

import orjson
from aiohttp import web

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.errors import StoreTimeoutError
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import is_built_in
from labkit.base.kubeapi.timestamps import stamp
from labkit.base.kubeapi.version import VERSION
from labkit.base.types import Json
from labkit.cluster.control import Object, View, Write
from labkit.cluster.kube.apiserver.registry.timeline import newest_workload, past_of
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL, hollow_node
from labkit.cluster.kube.manual_deletions import add_judgements
from labkit.cluster.kube.scheduler.controller import explain_scheduling
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import build_app, get, post
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.controlplane.kubelet_endpoints import json_handler
from labkit.daemon.kube.controlplane.node_updates import address_of

Certify: TypeAlias = Callable[[str, Json], Awaitable[Json]]


def _workload_pods(view: View) -> list[Object]:
    """Return the pods that have containers, which are those that views and checks are about."""
    return [pod for pod in view.every("pods") if not is_built_in(pod.value)]


class ControlApi:
    """The endpoints for labkitd, served through any running API server."""

    def __init__(self, cluster: Callable[[], Cluster], certify: Certify) -> None:
        self._cluster = cluster
        self._certify = certify

    def app(self) -> web.Application:
        """Build the application with all endpoints."""
        routes = [
            post("/certificates/{name}", json_handler(self._certify)),
            post("/hollow", json_handler(self._hollow)),
            post("/delete", json_handler(self._delete)),
            get("/status", json_handler(self._status)),
            get("/health", json_handler(self._health)),
            get("/objects/{name}", json_handler(self._objects)),
            get("/past", self._workload_history),
            get("/considered", self._explain_scheduling),
        ]
        return build_app(None, routes)

    async def _hollow(self, _: str, body: Json) -> Json:
        """Create or delete hollow nodes to reach the requested count."""
        count, now = int(body["count"]), self._cluster().now()
        names = {f"nodes/hollow-{number + 1}": number for number in range(count)}
        writes = [
            Write(key, hollow_node(key.rpartition("/")[2], number, stamp(now), VERSION), 0)
            for key, number in names.items()
            if self._cluster().registry.get_latest(key) is None
        ]
        existing = self._cluster().view.every("nodes", "nodes/hollow-")
        writes += [Write(node.key, None) for node in existing if node.key not in names]
        await self._cluster().commit(writes)
        return {}

    async def _delete(self, _: str, body: Json) -> Json:
        if self._cluster().registry.get_latest(body["key"]) is not None:
            await self._cluster().delete(body["key"])
        return {}

    async def _status(self, _: str, __: Json) -> Json:
        return cluster_status(self._cluster().view)

    async def _health(self, _: str, __: Json) -> Json:
        try:
            await self._cluster().read_barrier()
        except StoreTimeoutError:
            return {"problems": ["its store has no quorum"]}
        return {"problems": []}

    async def _objects(self, resource: str, _: Json) -> Json:
        view = self._cluster().view
        objects = _workload_pods(view) if resource == "pods" else view.every(resource)
        return {"items": [obj.value for obj in objects]}

    async def _explain_scheduling(self, call: Call[None]) -> web.Response:
        return scheduling_response(call, self._cluster().view)

    async def _workload_history(self, call: Call[None]) -> web.Response:
        cluster = self._cluster()
        await cluster.load_history()
        registry = cluster.registry
        return history_response(call, registry.view, registry.history, registry.catalog)


def cluster_status(view: View) -> Json:
    """Return the real nodes with their state, and the numbers of hollow nodes and of pods."""
    nodes, hollow = [], 0
    for node in view.every("nodes"):
        if HOLLOW_LABEL in labels_of(node.value):
            hollow += 1
            continue
        name = node.value["metadata"]["name"]
        ready = is_condition_true(node.value.get("status"), "Ready")
        nodes.append({"name": name, "ready": ready, "address": address_of(node.value),
                      "pods": len(view.by("pods", "node", name))})  # fmt: skip
    return {"nodes": nodes, "hollow": hollow, "pods": len(_workload_pods(view))}


def scheduling_response(call: Call[None], view: View) -> web.Response:
    """Explain the scheduling of the named pod, or else of the newest pending or newest pod."""
    name = call.text("name")
    namespace = call.text("namespace") or "default"
    if name:
        target = view.get(f"pods/{namespace}/{name}")
    else:
        pending = [pod for pod in view.every("pods") if not pod.value["spec"].get("nodeName")]
        candidates = pending or _workload_pods(view)
        target = max(candidates, key=lambda pod: pod.created, default=None)
    body = None
    if target is not None:
        metadata, spec = target.value["metadata"], target.value["spec"]
        body = {
            "name": metadata["name"],
            "namespace": metadata["namespace"],
            "node": spec.get("nodeName") or "",
            **explain_scheduling(view, target.value),
        }
    return web.Response(body=orjson.dumps(body), content_type="application/json")


def history_response(
    call: Call[None], view: View, history: WatchHistory, catalog: Catalog
) -> web.Response:
    """Return a workload's history: ?key=…&after=REVISION, or ?word=deploy/web&namespace=…"""
    query = call.request.query
    key = query.get("key") or newest_workload(
        view, history, catalog, query.get("word", ""), query.get("namespace", "")
    )
    past = past_of(view, history, key, int(query.get("after") or 0)) if key else None
    if past is not None:
        add_judgements(past, view, history)
    return web.Response(body=orjson.dumps(past), content_type="application/json")
