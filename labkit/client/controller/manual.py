"""The API requests of manual control: holding its Lease, and the moves that the judge accepts."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Mapping
from http.client import HTTPException

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import is_active, is_ready, node_of
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.client.controller.api import MERGE_PATCH, collection_path
from labkit.client.kube_api import KubeApi, KubeError
from labkit.cluster.control import Object, View
from labkit.cluster.kube.controllers.owners import key_of
from labkit.cluster.kube.manual_control import DURATION_S, LEASE
from labkit.cluster.kube.manual_moves import counted_pods, indexed_view, judge_bind, judge_create
from labkit.cluster.kube.volumes import CLAIMS, CLASSES, VOLUMES

_RESOURCE, _NAMESPACE, _NAME = LEASE.split("/")
_LEASES = collection_path(_RESOURCE, _NAMESPACE)
_LEASE = f"{_LEASES}/{_NAME}"
_AS_PERSON = {"fieldManager": "labkit-control"}
_AS_CHURN = {"fieldManager": "labkit-churn"}
_AS_REFEREE = {"fieldManager": "labkit-referee"}
_RENEW_S, _CHECK_S = 2.0, 0.2
_REPLICA_SETS = "replicasets.apps"
_JUDGED_RESOURCES = (_REPLICA_SETS, "pods", "nodes", "namespaces", CLAIMS, CLASSES, VOLUMES)


def _request(api: KubeApi, method: str, path: str, query: dict[str, str]) -> bool:
    """Send a request without a body, and return whether the object existed."""
    try:
        api.request(method, path, query)
    except KubeError as error:
        if error.reason != "NotFound":
            raise
        return False
    return True


def is_manual(api: KubeApi) -> bool:
    """Return whether the ReplicaSet controller and the scheduler are off."""
    return _request(api, "GET", _LEASE, {})


def switch_on(api: KubeApi) -> bool:
    """End manual control, and return whether the controllers were off."""
    return _request(api, "DELETE", _LEASE, _AS_PERSON)


def annotate(api: KubeApi, replica_set: Object, annotations: Mapping[str, str | None]) -> None:
    """Set annotations as the referee of a busy day. None removes one."""
    patch = {"metadata": {"annotations": dict(annotations)}}
    api.request("PATCH", _path_of(replica_set), _AS_REFEREE, patch, content=MERGE_PATCH)


def read_annotations(api: KubeApi, replica_set: Object) -> Mapping[str, str]:
    """Return the annotations that a ReplicaSet has now. Raises KubeError if it is gone."""
    return annotations_of(api.get(_path_of(replica_set)))


class Hold(threading.Thread):
    """A thread that keeps the controllers off while `is_wanted`, by renewing the Lease."""

    def __init__(self, api: KubeApi, is_wanted: Callable[[], bool]) -> None:
        """Switch the controllers off. The thread closes `api`. Raises KubeError."""
        super().__init__(name="labkit-manual-control", daemon=True)
        self._api = api
        self._is_wanted = is_wanted
        self._abandoned = threading.Event()
        spec = {"leaseDurationSeconds": DURATION_S, "renewTime": micro_stamp(time.time())}
        try:
            api.request("POST", _LEASES, _AS_PERSON, {"metadata": {"name": _NAME}, "spec": spec})
        except KubeError as error:
            if error.reason != "AlreadyExists":
                raise
            self._renew()
        self.start()

    def abandon(self) -> None:
        """Stop renewing the Lease, and leave it to another holder or to its expiry."""
        self._abandoned.set()
        self.join()

    def run(self) -> None:
        # After any error, the Lease is gone or expires.
        errors = contextlib.suppress(LabkitError, OSError, HTTPException)
        with contextlib.closing(self._api), errors:
            renewed_at = time.monotonic()
            while not self._abandoned.wait(_CHECK_S):
                if not self._is_wanted():
                    switch_on(self._api)
                    return
                if time.monotonic() - renewed_at >= _RENEW_S:
                    self._renew()
                    renewed_at = time.monotonic()

    def _renew(self) -> None:
        patch = {"spec": {"renewTime": micro_stamp(time.time())}}
        self._api.request("PATCH", _LEASE, _AS_PERSON, patch, content=MERGE_PATCH)


class Moves:
    """The changes that a person can make in one namespace, as the cluster is now."""

    def __init__(self, api: KubeApi, namespace: str) -> None:
        self._api = api
        self._namespace = namespace
        self._pods = collection_path("pods", namespace)
        self._view = _read_cluster(api)

    def replica_set(self, name: str) -> Object:
        """Return the named ReplicaSet, or else the only one. Raises LabkitError."""
        candidates = list(self._view.every(_REPLICA_SETS, f"{_REPLICA_SETS}/{self._namespace}/"))
        if name:
            candidates = [obj for obj in candidates if _name(obj) == name.rpartition("/")[2]]
        if not candidates:
            subject = f"ReplicaSet '{name}'" if name else "ReplicaSet"
            raise NotFound(f"namespace {self._namespace} has no {subject}", hint="%kubectl get rs")
        if len(candidates) > 1:
            names = ", ".join(map(_name, candidates))
            raise InvalidParameter(f"name one of these ReplicaSets: {names}")
        return candidates[0]

    def create(self, replica_set_name: str) -> str:
        """Create a missing Pod, and return why that is right. Raises Conflict if it is not."""
        judgement = judge_create(self._view, self.replica_set(replica_set_name), time.time())
        if judgement.write is None:
            raise Conflict(judgement.reason, hint="%kubectl get pods")
        pod, _ = self._api.request("POST", self._pods, _AS_PERSON, judgement.write.value)
        return f"{judgement.reason} You created {pod['metadata']['name']}, which has no node yet."

    def bind(self, pod_name: str, node: str) -> str:
        """Assign a Pod to a node, and return why that is right. Raises Conflict if it is not."""
        pod = self._named_pod(pod_name) if pod_name else self._waiting_pod()
        judgement = judge_bind(self._view, pod.value, node)
        if not judgement.is_right:
            message = f"{_name(pod)} was not assigned. {judgement.reason}"
            raise Conflict(message, hint="%kubectl get nodes,pods -o wide")
        self._bind(pod, node, _AS_PERSON)
        return f"{judgement.reason} Its kubelet now starts {_name(pod)}."

    def scale(self, replica_set: Object, replicas: int, *, is_disturbance: bool = False) -> None:
        """Change the desired number of Pods, for a busy day."""
        patch = {"spec": {"replicas": replicas}}
        author = _AS_CHURN if is_disturbance else _AS_REFEREE
        self._api.request("PATCH", _path_of(replica_set), author, patch, content=MERGE_PATCH)

    def lose_pod(self, replica_set: Object) -> str:
        """Delete a ReplicaSet's oldest Pod, as a disturbance. Return its name, or "" for none."""
        for pod in sorted(counted_pods(self._view, replica_set), key=_created_at):
            if _request(self._api, "DELETE", f"{self._pods}/{_name(pod)}", _AS_CHURN):
                return _name(pod)
        return ""

    def is_healthy(self, replica_set: Object) -> bool:
        """Return whether a ReplicaSet has exactly the Pods that it wants, all ready."""
        pods = counted_pods(self._view, replica_set)
        is_complete = len(pods) == replica_set.value["spec"]["replicas"]
        return is_complete and all(is_ready(pod.value) for pod in pods)

    def repair(self, replica_set: Object) -> None:
        """Make the next move that a ReplicaSet needs, if any, as the referee of a busy day."""
        pods = sorted(counted_pods(self._view, replica_set), key=lambda pod: is_ready(pod.value))
        waiting = [pod for pod in pods if not node_of(pod.value)]
        if len(pods) > replica_set.value["spec"]["replicas"]:
            _request(self._api, "DELETE", f"{self._pods}/{_name(pods[0])}", _AS_REFEREE)
        elif write := judge_create(self._view, replica_set, time.time()).write:
            self._api.request("POST", self._pods, _AS_REFEREE, write.value)
        elif waiting:
            nodes = sorted(map(_name, self._view.every("nodes")), key=self._pod_count)
            allowed = (n for n in nodes if judge_bind(self._view, waiting[0].value, n).is_right)
            if node := next(allowed, ""):
                with contextlib.suppress(KubeError):  # the learner was faster
                    self._bind(waiting[0], node, _AS_REFEREE)

    def _pod_count(self, node: str) -> int:
        return sum(is_active(pod.value) for pod in self._view.by("pods", "node", node))

    def _bind(self, pod: Object, node: str, author: dict[str, str]) -> None:
        binding = {"metadata": {"name": _name(pod)}, "target": {"name": node}}
        self._api.request("POST", f"{self._pods}/{_name(pod)}/binding", author, binding)

    def _named_pod(self, name: str) -> Object:
        pod = self._view.get(f"pods/{self._namespace}/{name.rpartition('/')[2]}")
        if pod is None:
            message = f"namespace {self._namespace} has no Pod '{name}'"
            raise NotFound(message, hint="%kubectl get pods")
        return pod

    def _waiting_pod(self) -> Object:
        pods = self._view.every("pods", f"pods/{self._namespace}/")
        for pod in sorted(pods, key=_created_at):
            if is_active(pod.value) and not node_of(pod.value):
                return pod
        raise Conflict("no Pod waits for a node", hint="%kubectl get pods -o wide")


def _read_cluster(api: KubeApi) -> View:
    view = indexed_view()
    for resource in _JUDGED_RESOURCES:
        listing = api.get(collection_path(resource))
        # The items of a list do not state their type, which an ownerReference needs.
        kind = {"apiVersion": listing["apiVersion"], "kind": listing["kind"].removesuffix("List")}
        for item in listing["items"]:
            revision = int(item["metadata"]["resourceVersion"])
            view.put(key_of(resource, item), {**kind, **item}, revision)
    return view


def _path_of(replica_set: Object) -> str:
    namespace = replica_set.value["metadata"]["namespace"]
    return f"{collection_path(_REPLICA_SETS, namespace)}/{_name(replica_set)}"


def _name(obj: Object) -> str:
    return str(obj.value["metadata"]["name"])


def _created_at(obj: Object) -> str:
    return str(obj.value["metadata"]["creationTimestamp"])
