"""The writing of a node's pod statuses and mirror pods, like the kubelet's status manager."""

from __future__ import annotations

import asyncio
import logging
import time

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.errors import StatusError
from labkit.base.kubeapi.pods import is_terminating, node_of
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Update, View
from labkit.cluster.kube.kubelet.status import with_times
from labkit.daemon.kube.controlplane.kubelet_endpoints import KUBELET_STATUS_FIELDS
from labkit.daemon.kube.kubelet.static_pods import (
    ManifestDirectory,
    kubelet_uid,
    mirror_pod,
    mirrored_uid,
    pod_key,
)
from labkit.daemon.kube.upstream.rest import RestClient, path_of

_LOG = logging.getLogger("labkit.kubelet")
# `kubectl delete` gets the pod and then lists it by name. If the pod is replaced between these
# requests, kubectl waits forever for the deletion of the new one.
_MIRROR_RECREATION_DELAY_S = 1.0


class StatusManager:
    """The latest status of each pod of a node. `sync` writes those that the API server lacks."""

    def __init__(
        self, client: RestClient, view: View, node: str, static: ManifestDirectory
    ) -> None:
        self._client = client
        self._view = view
        self._node = node
        self._static = static
        self._statuses: dict[str, tuple[str, Json]] = {}
        """The key and status of each pod, by uid."""
        self._dirty: set[str] = set()
        self.statuses_changed = asyncio.Event()
        self.mirrors_changed = asyncio.Event()

    def set_status(self, key: str, uid: str, status: Json) -> None:
        """Store a pod's status for the next `sync`."""
        self._statuses[uid] = key, status
        self._dirty.add(uid)
        self.statuses_changed.set()

    def pods(self) -> dict[str, Json]:
        """Return the node's pods by key, each with the status that the kubelet last reported."""
        in_api = [obj.value for obj in self._view.by("pods", "node", self._node)]
        pods: dict[str, Json] = {}
        for pod in (*(pod for pod in in_api if not mirrored_uid(pod)), *self._static.pods.values()):
            _, status = self._statuses.get(pod["metadata"]["uid"], ("", pod.get("status")))
            pods[pod_key(pod)] = {**pod, "status": status or {}}
        return pods

    def on_update(self, update: Update) -> None:
        """Follow a change of a pod or node in the API."""
        obj = update.now or update.before
        if obj is None:
            return
        if update.key == f"nodes/{self._node}":
            self.mirrors_changed.set()
        if not update.key.startswith("pods/") or node_of(obj.value) != self._node:
            return
        if mirrored_uid(obj.value):
            self.mirrors_changed.set()
        uid = kubelet_uid(obj.value)
        if update.now is None:
            if uid not in self._static.pods:
                self._statuses.pop(uid, None)
        elif uid in self._statuses:
            # The node lifecycle controller marks the pods of a silent node as not ready, and a
            # new mirror pod or a restored etcd lacks the status.
            key, status = self._statuses[uid]
            if _summary(status) != _summary(obj.value.get("status") or {}):
                self.set_status(key, uid, status)

    async def sync(self) -> None:
        """Write the changed statuses. Raises LabkitError if any must be retried."""
        uids, self._dirty = list(self._dirty), set()
        results = await asyncio.gather(*map(self._write, uids), return_exceptions=True)
        errors = {uid: error for uid, error in zip(uids, results, strict=True) if error}
        self._dirty.update(errors)
        for error in errors.values():
            raise error

    async def confirm_deletion(self, key: str, uid: str) -> None:
        """Write the final status of a terminating pod, and delete it."""
        await self._write(uid)
        await self._delete(key, uid)

    async def sync_mirror_pods(self) -> None:
        """Make the node's mirror pods match its static pods. Raises LabkitError."""
        node = self._view.value(f"nodes/{self._node}")
        if node is None:
            return
        for obj in list(self._view.by("pods", "node", self._node)):
            uid = mirrored_uid(obj.value)
            if uid and (uid not in self._static.pods or is_terminating(obj.value)):
                await self._delete(obj.key, obj.value["metadata"]["uid"])
                if uid in self._static.pods:
                    await asyncio.sleep(_MIRROR_RECREATION_DELAY_S)
        for pod in list(self._static.pods.values()):
            if self._view.get(pod_key(pod)) is None:
                try:
                    await self._client.create(pod_key(pod), mirror_pod(pod, node))
                except StatusError as error:
                    if error.reason != "AlreadyExists":
                        raise

    async def _delete(self, key: str, uid: str) -> None:
        # The uid protects a new pod of the same name; the server then responds with Conflict.
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
        try:
            await self._client.request("DELETE", path_of(key), options)
        except StatusError as error:
            if error.reason not in ("NotFound", "Conflict"):
                raise

    async def _write(self, uid: str) -> None:
        key = self._statuses.get(uid, ("", {}))[0]
        pod = self._view.value(key)
        try:
            while pod is not None and kubelet_uid(pod) == uid and uid in self._statuses:
                patch = _status_patch(pod, self._statuses[uid][1], time.time())
                try:
                    await self._client.request("PATCH", f"{path_of(key)}/status", patch)
                except StatusError as error:
                    if error.reason != "Conflict":
                        raise
                    pod = await self._client.request("GET", path_of(key))
                else:
                    return
        except StatusError as error:
            if error.reason not in ("NotFound", "Invalid"):
                raise
            _LOG.info("the status of %s is not written: %s", key, error)
        if uid not in self._static.pods:
            self._statuses.pop(uid, None)


def _summary(status: Json) -> tuple[str | None, bool]:
    return status.get("phase"), is_condition_true(status, "Ready")


def _status_patch(pod: Json, status: Json, now: float) -> JsonDict:
    """Return the merge patch for a status. It fails if others' conditions changed meanwhile."""
    fields = {
        # In a merge patch, null removes the fields that the kubelet no longer reports.
        **dict.fromkeys(KUBELET_STATUS_FIELDS),
        **with_times(status, pod.get("status"), now),
    }
    fields.pop("qosClass", None)  # the API server sets it, and refuses any change
    return {"metadata": {"resourceVersion": pod["metadata"]["resourceVersion"]}, "status": fields}
