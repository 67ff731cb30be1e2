"""The PodResizeValidator admission plugin: a resize must fit on the pod's node when it is empty."""

from __future__ import annotations

from collections.abc import Callable

from labkit.base.kubeapi.errors import forbidden
from labkit.base.kubeapi.pod_resources import pod_totals
from labkit.base.kubeapi.pods import node_of
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json


def check_node_capacity(get_latest: Callable[[str], Json | None], pod: Json) -> None:
    """Raise Forbidden if a pod requests more than its node has."""
    node = get_latest(f"nodes/{node_of(pod)}") or {}
    allocatable = (node.get("status") or {}).get("allocatable") or {}
    requests = pod_totals(pod["spec"], "requests")
    shortages = [
        f"{name}, requested: {int(requests[name] * unit)}, "
        f"allocatable: {int(exact(allocatable[name]) * unit)}"
        for name, unit in (("cpu", 1000), ("memory", 1))
        if name in allocatable and requests.get(name, 0) > exact(allocatable[name])
    ]
    if shortages:
        reason = f"node didn't have enough allocatable resources: {'; '.join(shortages)}"
        raise forbidden("pods", pod["metadata"]["name"], reason)
