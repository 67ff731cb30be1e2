"""The control plane's endpoints for kubelets.

    POST /nodes/NAME          registers the node; returns the cluster id and pod CIDRs
    GET  /nodes/NAME/set      streams its pods and the objects that they reference
    POST /nodes/NAME/reports  pod statuses, events and confirmed pod deletions
    POST /nodes/NAME/mirrors  makes its mirror pods match its static pods
    POST /nodes/NAME/alive    renews its lease
    POST /nodes/NAME/usage    reports its pods' resource usage
    POST /nodes/NAME/token    issues a ServiceAccount token for a pod

They are served by the API server, to the client with that node's certificate. The endpoints for
labkitd are in control_api.py.

Reports go through the registry directly: a pod needs several writes before it runs.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any

import orjson
from aiohttp import web

from labkit.base.errors import Forbidden, NotFound
from labkit.base.kubeapi.conditions import condition, conditions_of, is_condition_true
from labkit.base.kubeapi.errors import StatusError, StoreTimeoutError
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import is_terminating
from labkit.base.kubeapi.temporary_node import initial_node_spec
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.base.network.address_ranges import PODS
from labkit.base.types import Json
from labkit.cluster.control import Update, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.kube.apiserver.metrics import Usage
from labkit.cluster.kube.controllers.node_lifecycle import GRACE_S
from labkit.cluster.kube.kubelet.eviction import ANNOTATION
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.cluster.kube.kubelet.status import with_times
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Handler, Route, get, post
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.tokens import AUDIENCE, Tokens
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.kubelet.node_status import conditions, pressures
from labkit.daemon.kube.kubelet.static_pods import (
    check_self_contained,
    kubelet_uid,
    mirror_pod,
    mirrored_uid,
    pod_key,
)

CLUSTER_CIDR = PODS
_LEASES = "leases.coordination.k8s.io/kube-node-lease"
# The kubelet's default nodeLeaseDurationSeconds.
_LEASE_S = 40
_BOOKMARK_S = 5.0
_USAGE_AGE_MAX_S = 60.0
KUBELET_STATUS_FIELDS = (
    "reason",
    "message",
    "initContainerStatuses",
    "ephemeralContainerStatuses",
)
"""Pod status fields that are removed when the kubelet omits them. A pod's IP address is not among
them: it remains after the pod ends.
"""


class KubeletEndpoints:
    """The endpoints for kubelets, with the time of each node's last heartbeat."""

    def __init__(
        self,
        cluster: Cluster,
        away_s: Callable[[], float],
        tokens: Tokens,
        measured: Callable[[Mapping[str, Any]], None],
    ) -> None:
        """Set up the endpoints.

        `away_s` returns how long labkitd, which runs the kubelets, has been down. `measured`
        receives the resource usage of all pods whenever it changes.
        """
        self._cluster = cluster
        self._away_s = away_s
        self._tokens = tokens
        self._measured = measured
        self.on_usage: Callable[[str, Json], None] = lambda _name, _body: None
        """A callback for each usage report that a kubelet sends to this server."""
        self._last_heartbeat: dict[str, float] = {}
        cluster.subscribe(self._on_update)
        self._register_lock = asyncio.Lock()
        cluster.view.index("pods", "node", on_node)

    def routes(self) -> list[Route[None]]:
        """Return the routes that kubelets call."""
        return [
            post("/nodes/{name}", json_handler(self._register)),
            get("/nodes/{name}/set", self._stream_node_updates),
            post("/nodes/{name}/reports", json_handler(self._reports)),
            post("/nodes/{name}/mirrors", json_handler(self._sync_mirror_pods)),
            post("/nodes/{name}/alive", json_handler(self._renew_lease)),
            post("/nodes/{name}/usage", json_handler(self._usage)),
            post("/nodes/{name}/token", json_handler(self._token)),
        ]

    def _on_update(self, update: Update) -> None:
        """Count a Lease update as a heartbeat: a kubelet talks to only one of the API servers."""
        if update.key.startswith(_LEASES):
            self._record_heartbeat(update.key.rpartition("/")[2])

    def _record_heartbeat(self, name: str) -> None:
        """Record a heartbeat. A lost node's age is reset at once, before any controller runs."""
        self._last_heartbeat[name] = time.monotonic()
        if self._cluster.view.silence.get(name, 0.0) > GRACE_S:
            self._cluster.view.silence = self.heartbeat_ages()

    def start_grace_period(self) -> None:
        """Count every node's silence from now, as a controller manager does when it takes over.

        Without a quorum no Lease was renewed, and a node that is already lost never renews one.
        """
        for node in self._cluster.view.every("nodes"):
            ready = condition(node.value.get("status") or {}, "Ready") or {}
            name, is_lost = node.value["metadata"]["name"], ready.get("status") == "Unknown"
            if self._cluster.view.get(f"{_LEASES}/{name}") is not None:
                self._last_heartbeat[name] = time.monotonic() - (2 * GRACE_S if is_lost else 0)

    def heartbeat_ages(self) -> dict[str, float]:
        """Return the seconds since each node's last heartbeat; all are 0 while labkitd is down."""
        if self._away_s():
            for name in self._last_heartbeat:
                self._last_heartbeat[name] = time.monotonic()
        now = time.monotonic()
        return {name: now - at for name, at in self._last_heartbeat.items()}

    # -- nodes --------------------------------------------------

    async def _register(self, name: str, body: Json) -> Json:
        key = f"nodes/{name}"
        async with self._register_lock:  # no two nodes may get the same pod CIDR
            while not await self._try_register(name, body):
                pass
        self._event(name, key, "NodeReady", f"Node {name} status is now: NodeReady")
        node = self._cluster.registry.get_latest(key)
        kube_system = self._cluster.registry.get_latest("namespaces/kube-system")
        assert node is not None
        assert kube_system is not None
        return {
            "cluster": kube_system["metadata"]["uid"],
            "pods": node["spec"]["podCIDR"],
            "every_pod": str(CLUSTER_CIDR),
        }

    async def _try_register(self, name: str, body: Json) -> bool:
        """Create or update a Node and its Lease; False if another API server took its pod CIDR."""
        key, labels = f"nodes/{name}", body["labels"]
        self._record_heartbeat(name)
        status = {**body["status"], "conditions": conditions(self._cluster.now())}
        if self._cluster.registry.get_latest(key) is not None:
            # A worker may have become a control-plane node.
            await self._cluster.commit([Write(key, {"metadata": {"labels": labels}})])
            await self._renew_lease(name, {"status": status})
            return True
        spec = initial_node_spec(labels, self._free_pod_cidr())
        node = {"metadata": {"name": name, "labels": labels}, "spec": spec, "status": status}
        if await self._cluster.commit([Write(key, node, NEW)]) is None:
            return False
        self._event(name, key, "Starting", "Starting kubelet.")
        await self._renew_lease(name, {})
        return True

    def _free_pod_cidr(self) -> str:
        taken = {
            (node.value.get("spec") or {}).get("podCIDR")
            for node in self._cluster.view.every("nodes")
        }
        subnets = CLUSTER_CIDR.subnets(new_prefix=24)
        return next(str(net) for net in subnets if str(net) not in taken)

    async def _renew_lease(self, name: str, body: Json) -> Json:
        """Renew a node's Lease, then update its status, so that a lost node becomes Ready again."""
        self._record_heartbeat(name)
        now = self._cluster.now()
        key = f"{_LEASES}/{name}"
        spec = {
            "holderIdentity": name,
            "leaseDurationSeconds": _LEASE_S,
            "renewTime": micro_stamp(now),
        }
        writes = []
        node = self._cluster.registry.get_latest(f"nodes/{name}")
        if node is None:
            return {"known": False}
        if self._cluster.registry.get_latest(key) is None:
            writes.append(Write(key, {"metadata": {"name": name}, "spec": spec}, NEW))
        else:
            writes.append(Write(key, {"spec": spec}))
        before = conditions_of(node["status"])
        if not is_condition_true(node["status"], "Ready") or body.get("status"):
            status = {**(body.get("status") or {}), "conditions": conditions(now, before)}
            writes.append(Write(f"nodes/{name}", {"status": status}))
        await self._cluster.commit(writes)
        return {"known": True}

    async def _usage(self, name: str, body: Json) -> Json:
        self.record_usage(name, body)
        self.on_usage(name, body)
        return {"eviction": await self._update_pressure_conditions(name, body.get("lacking") or ())}

    def record_usage(self, name: str, body: Json) -> None:
        """Replace the resource usage that a node reported before, and drop that of lost nodes."""
        view, now, window_s = self._cluster.view, self._cluster.now(), float(body["window_s"])
        node_pods = view.by("pods", "node", name)
        node_keys = {pod.key for pod in node_pods} | {f"nodes/{name}"}
        load = {
            key: used
            for key, used in view.load.items()
            if key not in node_keys and view.get(key) and now - used.at < _USAGE_AGE_MAX_S
        }
        for pod in node_pods:
            containers = body["pods"].get(kubelet_uid(pod.value))
            if containers:
                used = {container: (cpu, memory) for container, (cpu, memory) in containers.items()}
                load[pod.key] = Usage(now, window_s, used)
        if body["node"]:
            load[f"nodes/{name}"] = Usage(now, window_s, {"": tuple(body["node"])})
        self._measured(load)

    async def _update_pressure_conditions(self, name: str, lacking: Sequence[str]) -> str | None:
        """Update the node's pressure conditions, and return its eviction threshold annotation."""
        key = f"nodes/{name}"
        node = self._cluster.registry.get_latest(key)
        if node is None:
            return None
        before = conditions_of(node.get("status"))
        after = conditions(self._cluster.now(), before, lacking)
        if pressures(before) != pressures(after):
            await self._cluster.commit([Write(key, {"status": {"conditions": after}})])
            for resource in lacking:
                message = f"Attempting to reclaim {resource}"
                self._event(name, key, "EvictionThresholdMet", message, is_warning=True)
        return annotations_of(node).get(ANNOTATION)

    # -- updates sent to a node --------------------------------------------------------------------

    async def _stream_node_updates(self, call: Call[None]) -> web.StreamResponse:
        name = call.params["name"]
        _check_sender(call)
        # The kubelet may have newer data from another API server.
        await self._cluster.read_barrier()
        changed = asyncio.Event()
        node_set = NodeSet(
            self._cluster.view, name, partial(self._cluster.record, "kubelet", host=name)
        )

        def on_update(update: Update) -> None:
            if node_set.changed(update):
                changed.set()

        stop = self._cluster.subscribe(on_update)
        response = web.StreamResponse()
        await response.prepare(call.request)
        try:
            while True:
                changed.clear()
                await response.write(orjson.dumps(node_set.take()) + b"\n")
                try:
                    async with asyncio.timeout(_BOOKMARK_S):
                        await changed.wait()
                except TimeoutError:
                    # Check that this server itself still receives updates.
                    await self._cluster.read_barrier()
        except (ConnectionError, StoreTimeoutError):
            return response
        finally:
            stop()

    async def _token(self, name: str, body: Json) -> Json:
        """Issue a ServiceAccount token for a pod on this node."""
        pod = self._cluster.registry.get_latest(str(body["pod"]))
        if pod is None or pod["spec"].get("nodeName") != name or mirrored_uid(pod):
            raise NotFound(f"{body['pod']} is not on node {name}")
        account = pod["spec"].get("serviceAccountName") or "default"
        account_key = f"serviceaccounts/{pod['metadata']['namespace']}/{account}"
        service_account = self._cluster.registry.get_latest(account_key)
        if service_account is None:
            raise NotFound(f'serviceaccounts "{account}" not found')
        token, expires_at = self._tokens.issue(
            service_account, pod=pod, audiences=(body.get("audience") or AUDIENCE,)
        )
        return {"token": token, "ends": expires_at}

    # -- reports from a node -----------------------------------------------------------------------

    async def _sync_mirror_pods(self, name: str, body: Json) -> Json:
        """Delete outdated mirror pods and create missing ones. Return why any was refused."""
        node = self._cluster.view.value(f"nodes/{name}")
        if node is None:
            raise NotFound(f'nodes "{name}" not found')
        static_pods, mirrored, errors = body["pods"], set(), []
        for obj in list(self._cluster.view.by("pods", "node", name)):
            uid = mirrored_uid(obj.value)
            is_current = uid in static_pods and uid not in mirrored
            # A deleted mirror pod returns only at the kubelet's next request: `kubectl delete` can
            # wait forever for a pod that is replaced at once.
            mirrored.add(uid)
            if uid and (not is_current or is_terminating(obj.value)):
                await self._cluster.commit([Write(obj.key, None, obj.revision)], f"kubelet {name}")
        for uid, pod in static_pods.items():
            if uid not in mirrored and (error := await self._create_mirror_pod(name, node, pod)):
                errors.append(f"{pod_key(pod)}: {error}")
        return {"errors": errors}

    async def _create_mirror_pod(self, name: str, node: Json, pod: Json) -> str:
        """Create a static pod's mirror, or return why it was refused."""
        check_self_contained(pod)
        if pod["spec"]["nodeName"] != name:
            raise Forbidden(f"node {name} may create only its own mirror pods")
        key, namespace = pod_key(pod), pod["metadata"]["namespace"]
        if self._cluster.view.get(f"namespaces/{namespace}") is None:
            return f'namespaces "{namespace}" not found'
        if self._cluster.registry.get_latest(key) is not None:
            return "another pod has this name"
        try:
            await self._cluster.commit([Write(key, mirror_pod(pod, node), NEW)], f"kubelet {name}")
        except StatusError as error:
            return error.message
        return ""

    async def _reports(self, name: str, body: Json) -> Json:
        self._record_heartbeat(name)
        writes, now = [], self._cluster.now()
        for key, uid, status in body.get("statuses") or ():
            if pod := self._pod_on_node(name, key, uid):
                writes.append(_status_write(key, pod, status, now))
        for key, uid in body.get("gone") or ():
            if (pod := self._pod_on_node(name, key, uid)) and is_terminating(pod):
                writes.append(_final_delete(key, pod))
        for involved_object, reason, message, is_warning in body.get("events") or ():
            self._event(name, involved_object, reason, message, is_warning=is_warning)
        if writes:
            await self._cluster.commit(writes, f"kubelet {name}")
        return {}

    def _pod_on_node(self, node: str, key: str, uid: str) -> Json | None:
        """Return a reported pod, unless it is an earlier one of that name, or another node's."""
        pod = self._cluster.registry.get_latest(key)
        if pod and kubelet_uid(pod) == uid and pod["spec"].get("nodeName") == node:
            return pod
        return None

    def _event(
        self,
        node: str,
        involved_object: str,
        reason: str,
        message: str,
        *,
        is_warning: bool = False,
    ) -> None:
        self._cluster.record("kubelet", Event(involved_object, reason, message, is_warning), node)


def _status_write(key: str, pod: Json, status: Json, now: float) -> Write:
    old = pod.get("status") or {}
    removed = [field for field in KUBELET_STATUS_FIELDS if field in old and field not in status]
    return Write(key, {"status": {**dict.fromkeys(removed), **with_times(status, old, now)}})


def _final_delete(key: str, pod: Json) -> Write:
    """Return the write that deletes a pod, or only ends its grace period if it has finalizers."""
    if pod["metadata"].get("finalizers"):
        return Write(key, {"metadata": {"deletionGracePeriodSeconds": 0}})
    return Write(key, None)


def _check_sender(call: Call[None]) -> None:
    """Raise Forbidden if a TLS client is not the node that the path names."""
    transport = call.request.transport
    if transport is None or transport.get_extra_info("ssl_object") is None:
        return
    subject = (transport.get_extra_info("peercert") or {}).get("subject", ())
    if (("commonName", f"system:node:{call.params['name']}"),) not in subject:
        raise Forbidden(f"only node {call.params['name']} may send this request")


def json_handler(work: Callable[[str, Json], Awaitable[Json]]) -> Handler:
    """Wrap a function of the path's name and the JSON body as a handler that returns JSON."""

    async def handle(call: Call[None]) -> web.Response:
        if "name" in call.params:
            _check_sender(call)
        body = orjson.loads(await call.request.read() or b"{}")
        response = await work(call.params.get("name", ""), body)
        return web.Response(body=orjson.dumps(response), content_type="application/json")

    return handle
