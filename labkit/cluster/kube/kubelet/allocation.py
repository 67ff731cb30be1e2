"""The CPU and memory that a node has granted to a pod, like the kubelet's allocation manager.

After a resize the pod's spec holds the desired resources, and its allocation the previous ones
until the node has room for the new ones and has applied them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeAlias

from labkit.base.kubeapi.pod_resources import pod_totals
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json, JsonDict
from labkit.cluster.kube.kubelet.actions import ActionFailure

Allocation: TypeAlias = Mapping[str, Json]
"""The `resources` of each container by its name, and those of the pod under POD_LEVEL."""
POD_LEVEL = ""
_LISTS = ("initContainers", "containers")


def desired_allocation(pod: Json) -> Allocation:
    """Return the resources that a pod's spec asks for."""
    spec = pod["spec"]
    return {POD_LEVEL: spec.get("resources") or {}} | {
        container["name"]: container.get("resources") or {}
        for field in _LISTS
        for container in spec.get(field) or ()
    }


def reported_allocation(pod: Json) -> Allocation:
    """Return the allocation in a pod's status, which an earlier kubelet wrote, else the desired."""
    status = pod.get("status") or {}
    entries = [
        {**status, "name": POD_LEVEL},
        *(status.get("initContainerStatuses") or ()),
        *(status.get("containerStatuses") or ()),
    ]
    reported = {entry["name"]: entry.get("resources") for entry in entries}
    return {name: reported.get(name) or value for name, value in desired_allocation(pod).items()}


def with_allocation(pod: Json, allocation: Allocation) -> JsonDict:
    """Return a pod whose spec has these resources."""
    spec = {**pod["spec"], "resources": allocation.get(POD_LEVEL) or {}}
    for field in spec.keys() & _LISTS:
        spec[field] = [
            {**container, "resources": allocation.get(container["name"]) or {}}
            for container in spec[field]
        ]
    return {**pod, "spec": spec}


def lack_of_room(
    desired: Json, current: Json, others: Iterable[Json], allocatable: Mapping[str, str]
) -> ActionFailure | None:
    """Return why a node cannot resize a pod: never (Infeasible), or not now (Deferred)."""
    requests, old_requests = (pod_totals(pod["spec"], "requests") for pod in (desired, current))
    other_requests = [pod_totals(pod["spec"], "requests") for pod in others]
    for name, unit in (("cpu", 1000), ("memory", 1)):
        if requests.get(name, 0) <= old_requests.get(name, 0):
            continue
        requested, capacity = int(requests[name] * unit), int(exact(allocatable[name]) * unit)
        used = int(sum(other.get(name, 0) for other in other_requests) * unit)
        amounts = f"{name}, requested: {requested}"
        if requested > capacity:
            message = f"Node didn't have enough capacity: {amounts}, capacity: {capacity}"
            return ActionFailure("Infeasible", message)
        if requested + used > capacity:
            amounts += f", used: {used}, capacity: {capacity}"
            return ActionFailure("Deferred", f"Node didn't have enough resource: {amounts}")
    return None
