"""The limit on the pods of one workload, which keeps a mistyped count from exhausting memory.

Kubernetes has no such limit; its control plane does not share a laptop with its nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from labkit.base.kubeapi import errors

_BASE_LIMIT = 5000
_PODS_PER_NODE = 110
_CLUSTER_PODS_MAX = 150_000
"""The largest cluster that Kubernetes supports."""
_COUNT_FIELDS = {
    "deployments.apps": "spec.replicas",
    "replicasets.apps": "spec.replicas",
    "statefulsets.apps": "spec.replicas",
    "jobs.batch": "spec.parallelism",
    "cronjobs.batch": "spec.jobTemplate.spec.parallelism",
}


def max_replicas(node_count: int) -> int:
    """Return the number of pods that one workload may have in a cluster of this size."""
    return min(max(_BASE_LIMIT, _PODS_PER_NODE * node_count), _CLUSTER_PODS_MAX)


def check_replicas(
    list_objects: Callable[[str], Iterable[Mapping[str, Any]]],
    resource: str,
    obj: Mapping[str, Any],
    before: Mapping[str, Any] | None,
) -> None:
    """Raise Forbidden if a write raises a workload's pod count above the limit.

    A workload that is already above the limit can still be edited, scaled down and deleted.
    """
    field = _COUNT_FIELDS.get(resource)
    if field is None:
        return
    requested = _count(obj, field)
    if requested <= max(_BASE_LIMIT, _count(before, field)):
        return
    limit = max_replicas(sum(1 for _ in list_objects("nodes")))
    if requested > limit:
        raise errors.forbidden(
            resource,
            obj["metadata"]["name"],
            f"{field} is {requested}, but a workload has at most {limit} pods in this cluster "
            f"({_BASE_LIMIT}, or {_PODS_PER_NODE} per node up to {_CLUSTER_PODS_MAX})",
        )


def _count(obj: Any, field: str) -> int:
    for name in field.split("."):
        obj = (obj or {}).get(name)
    return int(obj or 0)
