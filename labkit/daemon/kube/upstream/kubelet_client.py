"""The KubeletClient for an upstream API server. It also serves the kubelet's API.

It authenticates as its node, so the Node authorizer and the NodeRestriction plugin apply: it
watches each Secret and ConfigMap that its pods reference by name. Unlike a real kubelet it also
watches what kube-proxy and a network plugin do, with the role in addons.py.

Registration never waits for the API server, which may itself be one of the node's static pods.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import socket
import time
from collections.abc import AsyncIterator, Callable, Mapping
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from aiohttp import web

from labkit.base.kubeapi.errors import StatusError, not_found
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import supervise
from labkit.base.types import Json
from labkit.cluster.control import Update
from labkit.cluster.control.controller import Event
from labkit.cluster.kube.apiserver.metrics import stats_summary
from labkit.cluster.kube.kubelet.eviction import ANNOTATION
from labkit.cluster.kube.kubelet.volume_files import referenced_objects
from labkit.daemon.http.routing import make_runner
from labkit.daemon.http.tls import Subject, tls_context
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.controlplane.kubelet_endpoints import CLUSTER_CIDR
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.controlplane.pod_connector import EnginePodConnector
from labkit.daemon.kube.kubelet.static_pods import ManifestDirectory, mirrored_uid
from labkit.daemon.kube.upstream.events import EventSink
from labkit.daemon.kube.upstream.informers import Informers, sync_when_set
from labkit.daemon.kube.upstream.installation import kubernetes_dir
from labkit.daemon.kube.upstream.kubelet_server import KUBELET_PORT, KubeletServer
from labkit.daemon.kube.upstream.node_registration import NodeRegistration
from labkit.daemon.kube.upstream.pod_status import StatusManager
from labkit.daemon.kube.upstream.rest import RestClient, path_of

NODE_RESOURCES = (
    "endpointslices.discovery.k8s.io",
    "namespaces",
    "networkpolicies.networking.k8s.io",
    "nodes",
    "persistentvolumeclaims",
    "persistentvolumes",
    "pods",
    "services",
)
"""The resources that every node watches in full."""
_MANIFEST_POLL_S = 0.5
_REFERENCE_WAIT_S = 2.0
"""How long a pod's update waits for the objects that it references."""
_TOKEN_S = 3600
_TOKEN_RETRY_DELAYS_S = (0.05, 0.2, 0.5)
_SHUTDOWN_TIMEOUT_S = 0.5


class UpstreamKubeletClient:
    """The connection between one kubelet and the upstream API server at `api_address`."""

    def __init__(
        self,
        paths: LabPaths,
        credentials: Credentials,
        api_address: str,
        node: str,
        address: str,
        number: int,
        make_socket: Callable[[], socket.socket],
    ) -> None:
        """Create the client for the node with this position in the cluster, which fixes its pod
        CIDR. `make_socket` creates a TCP socket on the node.
        """
        authority = credentials.authority
        subject = Subject(f"system:node:{node}", ("system:nodes",))
        own = authority.issue(
            subject, datetime.now(UTC), timedelta(days=365), names=(node, address)
        )
        self._server_tls = tls_context(own, authority.certificate, server=True)
        self._paths = paths
        self._node = node
        self._address = address
        self._make_socket = make_socket
        self._cluster_id = authority.digest[:32]
        # Node N gets the Nth /24 of the cluster's range, so no server has to allocate it.
        self._pod_cidr = str(ipaddress.IPv4Network((CLUSTER_CIDR[number << 8], 24)))
        tls = tls_context(own, authority.certificate)
        self._client = RestClient(api_address, tls, make_socket, "kubelet")
        self._informers = Informers(self._client)
        self._view = self._informers.view
        self._events = EventSink(self._client, self._view)
        self._record_event = partial(self._events.record, "kubelet", host=node)
        self._static = ManifestDirectory(kubernetes_dir(paths.host_data(node)) / "manifests", node)
        self._statuses = StatusManager(self._client, self._view, node, self._static)
        self._registration = NodeRegistration(
            self._client, node, self._pod_cidr, self._record_event
        )
        self._informers.subscribe(self._statuses.on_update)
        self._informers.subscribe(self._registration.on_update)
        self._changed = asyncio.Event()
        self._summary: Json = {"node": {"nodeName": node}, "pods": []}
        self._tasks: list[asyncio.Task[None]] = []
        self._has_sent_pods = False

    @property
    def is_ready(self) -> bool:
        """True once the node is registered and the kubelet has received all its pods."""
        return self._registration.is_registered and self._has_sent_pods

    async def close(self) -> None:
        """Stop all tasks and close all connections."""
        tasks, self._tasks = self._tasks, []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self._informers.close()
        await self._client.close()

    # -- requests of the kubelet -------------------------------------------------------------------

    async def ask(self, path: str, body: Any) -> Any:
        """Handle one of the requests that kubelet_endpoints.py describes. Raises LabkitError."""
        handlers = {
            "": self._register,
            "/alive": self._heartbeat,
            "/reports": self._report,
            "/token": self._token,
            "/usage": self._usage,
        }
        return await handlers[path](body)

    async def _register(self, body: Json) -> Json:
        self._registration.status = body["status"]
        # NodeRestriction does not let a node choose its role; addons.py sets that label.
        self._registration.labels = {
            name: value for name, value in body["labels"].items() if "node-role." not in name
        }
        if not self._tasks:
            await asyncio.to_thread(self._static.reload)
            self._start_tasks()
        return {"cluster": self._cluster_id, "pods": self._pod_cidr, "every_pod": str(CLUSTER_CIDR)}

    def _start_tasks(self) -> None:
        self._informers.watch_only(NODE_RESOURCES)
        prefix, statuses = f"kubelet {self._node}", self._statuses
        self._tasks = [
            supervise(f"{prefix}: API", self._serve),
            supervise(f"{prefix}: static pods", self._poll_manifests),
            supervise(f"{prefix}: event sink", self._events.run),
        ]
        for name, wakeup, sync in (
            (f"{prefix}: node status", self._registration.changed, self._sync_node),
            (f"{prefix}: status manager", statuses.statuses_changed, statuses.sync),
            (f"{prefix}: mirror pods", statuses.mirrors_changed, statuses.sync_mirror_pods),
        ):
            self._tasks.append(supervise(name, partial(sync_when_set, wakeup, sync, name)))

    async def _sync_node(self) -> None:
        await self._informers.wait_synced(["nodes"])
        await self._registration.sync()

    async def _heartbeat(self, _: Json) -> Json:
        self._registration.changed.set()
        return {"known": True}

    async def _report(self, body: Json) -> Json:
        for key, uid, status in body.get("statuses") or ():
            self._statuses.set_status(key, uid, status)
        for fields in body.get("events") or ():
            self._record_event(Event(*fields))
        for key, uid in body.get("gone") or ():
            await self._statuses.confirm_deletion(key, uid)
        return {}

    async def _token(self, body: Json) -> Json:
        _, namespace, name = body["pod"].split("/")
        pod = self._view.value(body["pod"])
        if pod is None:
            raise not_found("pods", name)
        account = pod["spec"].get("serviceAccountName") or "default"
        spec = {
            "audiences": [body["audience"]] if body["audience"] else [],
            "expirationSeconds": _TOKEN_S,
            "boundObjectRef": {
                "apiVersion": "v1",
                "kind": "Pod",
                "name": name,
                "uid": pod["metadata"]["uid"],
            },
        }
        path = f"{path_of(f'serviceaccounts/{namespace}/{account}')}/token"
        request = partial(self._client.request, "POST", path, {"spec": spec})
        for delay_s in _TOKEN_RETRY_DELAYS_S:
            with contextlib.suppress(StatusError):  # the Node authorizer may not know the pod yet
                return {"token": (await request())["status"]["token"]}
            await asyncio.sleep(delay_s)
        return {"token": (await request())["status"]["token"]}

    async def _usage(self, body: Json) -> Json:
        pods = self._statuses.pods().values()
        self._summary = stats_summary(self._node, body["node"], pods, body["pods"], time.time())
        if list(self._registration.shortages) != body["lacking"]:
            self._registration.shortages = body["lacking"]
            self._registration.changed.set()
        node = self._view.value(f"nodes/{self._node}") or {"metadata": {}}
        return {"eviction": annotations_of(node).get(ANNOTATION)}

    # -- updates for the kubelet -------------------------------------------------------------------

    async def watch_node(self) -> AsyncIterator[Mapping[str, Any]]:
        """Yield the static pods until the API server has responded, and then all updates."""
        synced = asyncio.ensure_future(self._informers.wait_synced(NODE_RESOURCES))
        synced.add_done_callback(lambda _: self._changed.set())
        try:
            while not synced.done():
                self._changed.clear()
                yield {"static_pods": self._static.pods}
                if not synced.done():
                    await self._changed.wait()
        finally:
            synced.cancel()
        node_set = NodeSet(self._view, self._node, self._record_event)

        def on_update(update: Update) -> None:
            if node_set.changed(update):
                self._changed.set()

        unsubscribe = self._informers.subscribe(on_update)
        static_uids: set[str] = set()
        try:
            while True:
                await self._watch_references()
                self._changed.clear()
                message, static_pods = node_set.take(), self._static.pods
                pods = message["pods"].items()
                message["pods"] = {
                    # The kubelet runs a static pod from its manifest, not from its mirror pod.
                    **{uid: pod for uid, pod in pods if pod is None or not mirrored_uid(pod)},
                    **{uid: static_pods.get(uid) for uid in static_uids ^ static_pods.keys()},
                }
                static_uids = set(static_pods)
                # The kubelet ignores older revisions, but a restore of etcd turns them back.
                yield {**message, "revision": 0}
                self._has_sent_pods = True
                await self._changed.wait()
        finally:
            unsubscribe()

    async def _watch_references(self) -> None:
        """Watch the ConfigMaps and Secrets that the node's pods reference, and no others."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_REFERENCE_WAIT_S):
                while new := self._informers.watch_only({*NODE_RESOURCES, *self._references()}):
                    await self._informers.wait_synced(new)

    def _references(self) -> set[str]:
        return {
            f"{resource}/{pod.value['metadata']['namespace']}/{name}"
            for pod in self._view.by("pods", "node", self._node)
            for resource, name in referenced_objects(pod.value)
            if resource not in NODE_RESOURCES and name and "/" not in name
        }

    async def _poll_manifests(self) -> None:
        while True:
            await asyncio.sleep(_MANIFEST_POLL_S)
            if await asyncio.to_thread(self._static.reload):
                self._changed.set()
                self._statuses.mirrors_changed.set()

    async def _serve(self) -> None:
        """Serve the kubelet's API at the node's address until cancelled."""
        server = KubeletServer(
            EnginePodConnector(self._paths), self._statuses.pods, lambda: self._summary
        )
        runner = make_runner(server.app(), farewell_s=_SHUTDOWN_TIMEOUT_S, tcp_keepalive=True)
        await runner.setup()
        with self._make_socket() as listener:
            try:
                listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                listener.bind((self._address, KUBELET_PORT))
                await web.SockSite(runner, listener, ssl_context=self._server_tls).start()
                await asyncio.Event().wait()
            finally:
                await runner.cleanup()
