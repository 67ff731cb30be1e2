"""A kubelet's Node object and Lease in an upstream API server."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from labkit.base.kubeapi.conditions import conditions_of, is_condition_true
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.temporary_node import initial_node_spec
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Update
from labkit.cluster.control.controller import Event
from labkit.daemon.kube.kubelet.node_status import conditions, pressures
from labkit.daemon.kube.upstream.rest import RestClient, path_of

# The kubelet's default nodeLeaseDurationSeconds.
_LEASE_S = 40


class NodeRegistration:
    """The registration and heartbeat of one node. Call `sync` whenever `changed` is set."""

    def __init__(
        self,
        client: RestClient,
        name: str,
        pod_cidr: str,
        record_event: Callable[[Event], None],
    ) -> None:
        self._client = client
        self._name = name
        self._key = f"nodes/{name}"
        self._pod_cidr = pod_cidr
        self._record_event = record_event
        self.labels: Json = {}
        self.status: Json = {}
        """The node's status without its conditions."""
        self.shortages: Sequence[str] = ()
        """The resources whose eviction threshold is crossed."""
        self.is_registered = False
        """True once this kubelet has written the node's status."""
        self.changed = asyncio.Event()

    def on_update(self, update: Update) -> None:
        """Request a sync if the Node was deleted or marked as not ready."""
        if update.key == self._key and (
            update.now is None or not is_condition_true(update.now.value.get("status"), "Ready")
        ):
            self.changed.set()

    async def sync(self) -> None:
        """Create or update the Node, and renew its Lease. Raises LabkitError."""
        now = time.time()
        try:
            node = await self._client.request("GET", path_of(self._key))
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            node = await self._client.create(self._key, await self._new_node(now))
        await self._renew_lease(node, now)
        before = conditions_of(node["status"])
        current = conditions(now, before, self.shortages)
        becomes_ready = not self.is_registered or not is_condition_true(node["status"], "Ready")
        if not becomes_ready and pressures(before) == pressures(current):
            return
        own_types = {condition["type"] for condition in current}
        # A merge patch replaces the whole list, so conditions that others set are sent too.
        others = [condition for condition in before if condition["type"] not in own_types]
        patch = {"status": {**await self._versioned_status(), "conditions": [*current, *others]}}
        await self._client.request("PATCH", f"{path_of(self._key)}/status", patch)
        if not self.is_registered:
            self._record_event(Event(self._key, "Starting", "Starting kubelet."))
        self.is_registered = True
        if becomes_ready:
            message = f"Node {self._name} status is now: NodeReady"
            self._record_event(Event(self._key, "NodeReady", message))
        for resource in self.shortages:
            message = f"Attempting to reclaim {resource}"
            self._record_event(Event(self._key, "EvictionThresholdMet", message, warning=True))

    async def _versioned_status(self) -> JsonDict:
        """Return the status with the server's version, because no kubelet may be newer."""
        version = (await self._client.request("GET", "/version"))["gitVersion"]
        info = {**self.status.get("nodeInfo", {}), "kubeletVersion": version}
        return {**self.status, "nodeInfo": info}

    async def _new_node(self, now: float) -> JsonDict:
        return {
            "metadata": {"labels": self.labels},
            "spec": initial_node_spec(self.labels, self._pod_cidr),
            "status": {**await self._versioned_status(), "conditions": conditions(now)},
        }

    async def _renew_lease(self, node: Json, now: float) -> None:
        key = f"leases.coordination.k8s.io/kube-node-lease/{self._name}"
        owner = {"apiVersion": "v1", "kind": "Node", "name": self._name}
        lease = {
            "metadata": {"ownerReferences": [{**owner, "uid": node["metadata"]["uid"]}]},
            "spec": {
                "holderIdentity": self._name,
                "leaseDurationSeconds": _LEASE_S,
                "renewTime": micro_stamp(now),
            },
        }
        try:
            await self._client.request("PATCH", path_of(key), lease)
        except StatusError as error:
            if error.reason != "NotFound":
                raise
            await self._client.create(key, lease)
