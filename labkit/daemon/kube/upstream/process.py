"""The control process of a cluster with the upstream control plane.

It relays the machine's loopback to the API server on its node, writes LABKIT_RUN/kubeconfig, and
runs the add-ons. It answers labkitd as control_api.py describes, from the public API alone.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.gateway_api import GATEWAY_RESOURCES
from labkit.base.kubeapi.workloads import WORKLOADS
from labkit.base.lab.usage import USAGE
from labkit.base.network.socket_relay import relay
from labkit.base.tasks import run_supervised
from labkit.base.types import Json
from labkit.cluster.control import Update
from labkit.cluster.kube.apiserver.registry.related import KINDS
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory
from labkit.cluster.kube.scheduler.controller import Scheduler
from labkit.cluster.kube.volumes import CLASSES, VOLUMES
from labkit.daemon.common.request_usage import report_usage
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.node_host import NodeHost
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import build_app, get, post
from labkit.daemon.http.tls import Subject, tls_context
from labkit.daemon.kube.apiserver.credentials import ADMIN, Credentials, kubeconfig, write_private
from labkit.daemon.kube.controlplane.control_api import (
    cluster_status,
    history_response,
    scheduling_response,
)
from labkit.daemon.kube.controlplane.kubelet_endpoints import json_handler
from labkit.daemon.kube.controlplane.node_listener import NodeListener
from labkit.daemon.kube.controlplane.process import bind_api_port
from labkit.daemon.kube.upstream.addons import API_SERVICE, METRICS_NAME, METRICS_PORT, Addons
from labkit.daemon.kube.upstream.authors import origin_of
from labkit.daemon.kube.upstream.informers import Informers
from labkit.daemon.kube.upstream.installation import kubernetes_dir
from labkit.daemon.kube.upstream.manifests import API_PORT
from labkit.daemon.kube.upstream.metrics_server import metrics_app, scrape_forever
from labkit.daemon.kube.upstream.rest import CATALOG, RestClient, path_of

_GATEWAY_CRDS = {
    f"customresourcedefinitions.apiextensions.k8s.io/{name}": name for name in GATEWAY_RESOURCES
}
_WATCHED = (
    *_GATEWAY_CRDS,
    *WORKLOADS,
    *KINDS,
    CLASSES,
    VOLUMES,
    "endpointslices.discovery.k8s.io",
    "ingresses.networking.k8s.io",
    "namespaces",
    "nodes",
)
_HISTORY_MAX = 5000
_NODE_POLL_S = 0.5
_HEALTH_TIMEOUT_S = 5.0
_STARTUP_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


async def serve(context: Context) -> None:
    """Run until cancelled. The options `node` and `address` locate the control plane."""
    credentials = await asyncio.to_thread(Credentials, context.home)
    async with contextlib.AsyncExitStack() as stack:
        process = _UpstreamProcess(context, credentials)
        stack.push_async_callback(process.close)
        listener = stack.enter_context(bind_api_port(context.home))
        listener.listen()
        listener.setblocking(False)
        await context.listen("kubelets", process.control_app())
        server = f"https://127.0.0.1:{listener.getsockname()[1]}"
        text = kubeconfig(server, credentials.authority.certificate, credentials.issue(ADMIN))
        write_private(context.paths.kubeconfig, text)
        stack.callback(context.paths.kubeconfig.unlink, missing_ok=True)
        context.ready()
        await process.run(listener)


class _UpstreamProcess:
    """The clients and listeners of the control process."""

    def __init__(self, context: Context, credentials: Credentials) -> None:
        self._context = context
        self._credentials = credentials
        self._node, self._address = str(context.options["node"]), str(context.options["address"])
        own = credentials.issue(Subject("labkit-addons", ("system:masters",)))
        tls = tls_context(own, credentials.authority.certificate)
        self._client = RestClient(self._address, tls, self._node_socket, "labkit-addons")
        self._informers = Informers(self._client)
        self._view = self._informers.view
        for kind, indexes in Scheduler.indexes.items():  # for `scheduling_response`
            for name, index in indexes.items():
                self._view.index(kind, name, index)
        self._addons = Addons(self._client, self._informers, credentials, self._node)
        self._history = WatchHistory(_HISTORY_MAX)
        self._informers.subscribe(self._add_to_history)
        self._informers.subscribe(self._follow_gateway_crds)
        self._metrics = NodeListener(
            context.paths, partial(metrics_app, self._view), self._metrics_tls, METRICS_PORT
        )

    async def run(self, listener: socket.socket) -> None:
        """Run all tasks until cancelled, and relay the connections to `listener`."""
        self._informers.watch_only(_WATCHED)
        tasks: dict[str, Callable[[], Awaitable[None]]] = {
            "API relay": partial(self._relay_forever, listener),
            "add-on objects": self._addons.install_forever,
            "add-on events": self._addons.events.run,
            "add-on controllers": self._run_controllers,
            "metrics API": self._serve_metrics,
            "metrics scraper": partial(scrape_forever, self._client, self._view),
        }
        await asyncio.gather(*(run_supervised(name, work) for name, work in tasks.items()))

    async def close(self) -> None:
        """Close all listeners and connections."""
        await self._metrics.close()
        await self._informers.close()
        await self._client.close()

    def _node_socket(self) -> socket.socket:
        """Create a socket on the control-plane node. Raises Unavailable if the node is down."""
        with NodeHost(self._context.paths, self._node) as host:
            return host.socket()

    async def _run_controllers(self) -> None:
        await self._informers.wait_synced(_WATCHED)
        # A controller that saw Gateways before their class would delete their Services. A CRD
        # that serves none of the lab's versions never syncs.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_HEALTH_TIMEOUT_S):
                await self._informers.wait_synced(self._gateway_resources())
        await self._addons.run_controllers(self._context.home / "volumes")

    def _gateway_resources(self) -> list[str]:
        return [name for key, name in _GATEWAY_CRDS.items() if self._view.get(key) is not None]

    def _follow_gateway_crds(self, update: Update) -> None:
        if update.key in _GATEWAY_CRDS:
            self._informers.watch_only([*_WATCHED, *self._gateway_resources()])

    def _add_to_history(self, update: Update) -> None:
        kind = update.key.partition("/")[0]
        if kind in (*WORKLOADS, *KINDS) and self._informers.has_synced([kind]):
            revision = update.now.revision if update.now is not None else self._view.revision
            self._history.add(revision, update, origin_of(update, time.time()))

    # -- listeners ---------------------------------------------------------------------------------

    async def _relay_forever(self, listener: socket.socket) -> None:
        """Pass TCP connections on unchanged, so that the API server authenticates each client."""
        async with asyncio.TaskGroup() as group:
            group.create_task(report_usage(self._context.paths))
            while True:
                connection, _ = await asyncio.get_running_loop().sock_accept(listener)
                group.create_task(self._relay(connection))

    async def _relay(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(LabkitError, OSError), self._node_socket() as inner:
            inner.setblocking(False)
            await asyncio.get_running_loop().sock_connect(inner, (self._address, API_PORT))
            for end in (connection, inner):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with USAGE.busy():
                await relay(connection, inner)

    async def _serve_metrics(self) -> None:
        """Listen on the control-plane node whenever it runs."""
        while True:
            with contextlib.suppress(LabkitError):
                await self._metrics.open(self._node, "127.0.0.1")
            await asyncio.sleep(_NODE_POLL_S)

    def _metrics_tls(self, _: tuple[str, ...]) -> ssl.SSLContext:
        pki = kubernetes_dir(self._context.paths.host_data(self._node)) / "pki"
        own = self._credentials.authority.issue(
            Subject("metrics-server"), datetime.now(UTC), timedelta(days=365), names=(METRICS_NAME,)
        )
        return tls_context(own, (pki / "front-proxy-ca.crt").read_bytes(), server=True)

    # -- the API for labkitd -----------------------------------------------------------------------

    def control_app(self) -> web.Application:
        """Build the application for labkitd."""
        routes = [
            post("/delete", json_handler(self._delete)),
            get("/status", json_handler(self._status)),
            get("/health", json_handler(self._health)),
            get("/pending", json_handler(self._pending)),
            get("/objects/{name}", json_handler(self._objects)),
            get("/past", self._workload_history),
            get("/considered", self._explain_scheduling),
        ]
        return build_app(None, routes)

    async def _is_api_server_ready(self) -> bool:
        try:
            async with asyncio.timeout(_HEALTH_TIMEOUT_S):
                await self._client.request("GET", "/readyz")
        except (LabkitError, TimeoutError):
            return False
        return True

    async def _delete(self, _: str, body: Json) -> Json:
        if await self._get(body["key"]) is not None:
            await self._client.request("DELETE", path_of(body["key"]))
        return {}

    async def _status(self, _: str, __: Json) -> Json:
        return {**cluster_status(self._view), "api_ready": await self._is_api_server_ready()}

    async def _health(self, _: str, __: Json) -> Json:
        if not await self._is_api_server_ready():
            return {"problems": ["kube-apiserver is not ready"]}
        problems = []
        for component in ("kube-controller-manager", "kube-scheduler"):
            pod = await self._get(f"pods/kube-system/{component}-{self._node}")
            containers = pod["status"].get("containerStatuses") if pod else None
            if not any("running" in container["state"] for container in containers or ()):
                problems.append(f"{component} does not run")
        return {"problems": problems}

    async def _pending(self, _: str, __: Json) -> Json:
        """Return what a starting cluster still lacks before it can run a user's pods, or ""."""
        if not self._informers.has_synced(_WATCHED) or not self._addons.is_installed:
            return {"waiting_for": "the lab's add-ons"}
        for key in ("configmaps/default/kube-root-ca.crt", "serviceaccounts/default/default"):
            if await self._get(key) is None:
                return {"waiting_for": "kube-controller-manager"}
        for node in self._view.every("nodes"):
            taints = {taint["key"] for taint in node.value["spec"].get("taints") or ()}
            if is_condition_true(node.value["status"], "Ready") and taints & set(_STARTUP_TAINTS):
                return {"waiting_for": "kube-controller-manager"}
        api_service = await self._get(API_SERVICE)
        if api_service is not None and not is_condition_true(api_service["status"], "Available"):
            return {"waiting_for": "the metrics API"}
        return {"waiting_for": ""}

    async def _get(self, key: str) -> Json | None:
        try:
            return await self._client.request("GET", path_of(key))
        except StatusError:
            return None

    async def _objects(self, resource: str, _: Json) -> Json:
        """List a resource such as `deployments.apps`. One that is not served has no objects."""
        plural, _dot, group = resource.partition(".")
        try:
            root = "/api/v1"
            if group:
                discovery = await self._client.request("GET", f"/apis/{group}")
                root = f"/apis/{discovery['preferredVersion']['groupVersion']}"
            listed = await self._client.request("GET", f"{root}/{plural}")
        except StatusError as error:
            if error.http_status != 404:
                raise
            return {"items": []}
        type_meta = {
            "apiVersion": listed["apiVersion"],
            "kind": listed["kind"].removesuffix("List"),
        }
        return {"items": [{**type_meta, **item} for item in listed["items"]]}

    async def _workload_history(self, call: Call[None]) -> web.Response:
        return history_response(call, self._view, self._history, CATALOG)

    async def _explain_scheduling(self, call: Call[None]) -> web.Response:
        return scheduling_response(call, self._view)
