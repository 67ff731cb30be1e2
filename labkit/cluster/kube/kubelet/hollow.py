"""Hollow kubelets, as in Kubemark: pods run without processes, so thousands fit in one process.

Each stage of a pod is one write: bound → running and ready → (completed) → deleted.
"""

from __future__ import annotations

import hashlib
import ipaddress
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import condition, conditions_of
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import has_ended, is_built_in, is_terminating, node_of, phase
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.network.address_ranges import HOLLOW_PODS
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.kubelet.actions import ContainerExit, SandboxStatus
from labkit.cluster.kube.kubelet.allocation import desired_allocation
from labkit.cluster.kube.kubelet.container_state import (
    ContainerKind,
    ContainerState,
    initial_containers,
    started,
)
from labkit.cluster.kube.kubelet.pod_state import PodState
from labkit.cluster.kube.kubelet.status import status_of, with_times

HOLLOW_LABEL = "labkit.io/hollow"
_UNCACHEABLE_FIELDS = ("initContainers", "ephemeralContainers", "readinessGates", "resources")
_STATUS_CACHE_MAX = 64
WORK_S = 1.0
"""The time after which a pod with restartPolicy Never or OnFailure completes."""


def on_node(pod: Json) -> Iterable[str]:
    """Return the node that has to run a pod, for an index."""
    node = node_of(pod)
    return (node,) if node and not is_built_in(pod) else ()


def hollow_node(name: str, number: int, now: str, version: str) -> dict[str, Any]:
    """Build a hollow Node object that is Ready from the start."""
    amounts = {"cpu": "32", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "110"}
    first = int(HOLLOW_PODS.network_address) + (number << 8)
    times = {"lastHeartbeatTime": now, "lastTransitionTime": now}
    labels = {
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
        HOLLOW_LABEL: "true",
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"podCIDR": f"{ipaddress.ip_address(first)}/24"},
        "status": {
            "capacity": amounts,
            "allocatable": amounts,
            "addresses": [{"type": "Hostname", "address": name}],
            "conditions": [
                {"type": "Ready", "status": "True", "reason": "KubeletReady",
                 "message": "kubelet is posting ready status", **times}
            ],
            "nodeInfo": {"kubeletVersion": version, "operatingSystem": "linux",
                         "architecture": "amd64", "containerRuntimeVersion": "hollow://1"},
        },
    }  # fmt: skip


class HollowKubelets:
    """The kubelets of all hollow nodes.

    The key is a node: all its pods are handled in one pass, so that no address is assigned twice.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {"pods": {"node": on_node}}

    def __init__(self) -> None:
        self._status_cache: dict[tuple[int, int], tuple[Any, dict[str, Any]]] = {}
        """The status of pods started in the same second, by the identity of their
        container list.
        """

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.now is None or not update.key.startswith("pods/"):
            return ()
        pod = update.now.value
        if not (
            is_terminating(pod)
            or phase(pod) == "Pending"
            or _runs_to_completion(pod)
            or _is_stale(pod)
        ):
            return ()
        node_key = f"nodes/{node_of(pod)}"
        node = view.value(node_key)
        return (node_key,) if node is not None and _is_hollow(node) else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        node = view.value(key)
        if node is None or not _is_hollow(node):
            return Outcome()
        node_pods = view.by("pods", "node", node["metadata"]["name"])
        writes: list[Write] = []
        completion_times: list[float] = []
        addresses: Iterator[str] | None = None
        for obj in node_pods:
            pod = obj.value
            if is_terminating(pod):
                writes.append(Write(obj.key, None, obj.revision))
            elif has_ended(pod):
                continue
            elif phase(pod) == "Pending":
                addresses = addresses or _free_addresses(node, node_pods)
                writes.append(
                    Write(obj.key, {"status": self._running_status(obj, next(addresses), now)})
                )
            elif _is_stale(pod):
                started_at = seconds_of(pod["status"].get("startTime"), now)
                writes.append(
                    _status(obj, _running(obj, pod["status"].get("podIP", ""), started_at), now)
                )
            elif _runs_to_completion(pod):
                ready = condition(pod.get("status"), "Ready") or {}
                completes_at = seconds_of(ready.get("lastTransitionTime"), now) + WORK_S
                if now < completes_at:
                    completion_times.append(completes_at)
                else:
                    writes.append(_status(obj, _completed(obj, now), now))
        return Outcome(writes, min(completion_times, default=None))

    def _running_status(self, obj: Object, address: str, now: float) -> dict[str, Any]:
        """Return the status of a started pod.

        It is cached, because thousands of pods start at once and differ only in addresses and IDs.
        """
        pod = obj.value
        spec, conditions = pod["spec"], conditions_of(pod.get("status"))
        is_uncacheable = any(spec.get(field) for field in _UNCACHEABLE_FIELDS)
        is_uncacheable = is_uncacheable or pod["metadata"].get("generation") != 1
        if is_uncacheable or any(entry["type"] != "PodScheduled" for entry in conditions):
            run = _running(obj, address, now)
            return with_times(status_of(run), pod.get("status"), now)
        containers = spec["containers"]
        cached = self._status_cache.get((id(containers), int(now)))
        if cached is None:
            if len(self._status_cache) >= _STATUS_CACHE_MAX:
                self._status_cache.clear()
            status = with_times(status_of(_running(obj, address, now)), None, now)
            cached = self._status_cache[id(containers), int(now)] = containers, status
        status = cached[1]
        statuses = [
            {**entry, "containerID": f"docker://{_container_id(pod, entry['name'])}"}
            for entry in status["containerStatuses"]
        ]
        return {
            **status,
            "podIP": address,
            "podIPs": [{"ip": address}],
            "containerStatuses": statuses,
            "conditions": [*status["conditions"], *conditions],
        }


def _is_stale(pod: Json) -> bool:
    """Return whether a pod's spec has changed since its status was written."""
    observed = (pod.get("status") or {}).get("observedGeneration", 1)
    return bool(observed != pod["metadata"].get("generation", 1))


def _runs_to_completion(pod: Json) -> bool:
    return pod["spec"].get("restartPolicy") in ("Never", "OnFailure")


def _container_id(pod: Json, name: str) -> str:
    text = f"{pod['metadata'].get('uid')} {name}"
    return hashlib.blake2s(text.encode(), digest_size=8).hexdigest()


def _is_hollow(node: Json) -> bool:
    return HOLLOW_LABEL in labels_of(node)


def _status(obj: Object, run: PodState, now: float) -> Write:
    return Write(obj.key, {"status": with_times(status_of(run), obj.value.get("status"), now)})


def _simulate_start(container: ContainerState, pod: Json, now: float) -> ContainerState:
    """Return a container as started: an init container has completed, and any other is running."""
    container = replace(
        container, id=_container_id(pod, container.name), started_at=now, image_id="hollow"
    )
    if container.kind is ContainerKind.INIT:
        return container.after_exit(ContainerExit(container.name, 0, 0, now))
    return replace(started(container, {}, now), is_ready=True)


def _free_addresses(node: Json, pods: Iterable[Object]) -> Iterator[str]:
    """Yield the addresses of a node's pod CIDR that no pod uses."""
    taken = {(pod.value.get("status") or {}).get("podIP") for pod in pods}
    net = node["spec"]["podCIDR"].rpartition(".")[0]  # a /24
    addresses = (f"{net}.{host}" for host in range(2, 255))
    return (address for address in addresses if address not in taken)


def _running(obj: Object, address: str, now: float) -> PodState:
    pod = obj.value
    containers = tuple(
        _simulate_start(container, pod, now) for container in initial_containers(pod)
    )
    return PodState(
        pod,
        containers,
        now,
        is_mounted=True,
        network=SandboxStatus("", address),
        allocation=desired_allocation(pod),
    )


def _completed(obj: Object, now: float) -> PodState:
    pod = obj.value
    containers = tuple(
        _simulate_start(container, pod, now - WORK_S) for container in initial_containers(pod)
    )
    ended = tuple(
        container
        if container.ended is not None
        else container.after_exit(ContainerExit(container.name, 0, 0, now))
        for container in containers
    )
    start_time = seconds_of(pod["status"].get("startTime"), now)
    return PodState(
        pod, ended, start_time, is_mounted=True, is_resting=True, allocation=desired_allocation(pod)
    )
