"""The disruption controller, which computes how many evictions a PodDisruptionBudget allows."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from labkit.base.types import Json
from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import controller_key
from labkit.cluster.kube.pods import is_active, is_ready
from labkit.cluster.kube.selectors import matches

__all__ = ["DisruptionController", "budget_status"]


_KIND = "poddisruptionbudgets.policy"


class DisruptionController:
    """The controller that maintains the status of each PodDisruptionBudget."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the changed budget, or all budgets in the namespace of a changed pod."""
        kind = kind_of(update.key)
        if kind == _KIND:
            return (update.key,)
        if kind != "pods" or not view.count(_KIND):
            return ()
        namespace = update.key.split("/")[1]
        return [budget.key for budget in view.every(_KIND, f"{_KIND}/{namespace}/")]

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        """Write a budget's status if it has changed."""
        del now
        budget = view.value(key)
        if budget is None:
            return []
        namespace = budget["metadata"]["namespace"]
        pods = (pod.value for pod in view.every("pods", f"pods/{namespace}/"))
        status = budget_status(budget, pods, view)
        return [] if budget.get("status") == status else [Write(key, {"status": status})]


def budget_status(budget: Json, pods: Iterable[Json], view: View | None = None) -> dict[str, int]:
    """Compute a budget's status from the pods of its namespace and their controllers in `view`."""
    spec = budget.get("spec") or {}
    selected = [
        pod
        for pod in pods
        if is_active(pod) and matches(spec.get("selector"), pod["metadata"].get("labels"))
    ]
    healthy = sum(is_ready(pod) for pod in selected)
    is_absolute = isinstance(spec.get("minAvailable"), int)
    expected = len(selected) if is_absolute or view is None else _expected_scale(view, selected)
    desired = _desired_healthy(spec, expected)
    return {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": max(0, healthy - desired) if selected else 0,
        "expectedPods": expected,
        "observedGeneration": budget["metadata"].get("generation", 1),
    }


def _expected_scale(view: View, pods: Iterable[Json]) -> int:
    """Return the replicas that the pods' workloads ask for, so that a missing pod counts as
    unavailable. A pod without such a workload counts as one.
    """
    scales, unmanaged = {}, 0
    for pod in pods:
        key = controller_key(pod)
        if (owner := view.value(key)) is not None and view.get(parent := controller_key(owner)):
            key = parent  # the ReplicaSets of a rollout share their Deployment's replicas
        replicas = ((view.value(key) or {}).get("spec") or {}).get("replicas")
        if replicas is None:
            unmanaged += 1
        else:
            scales[key] = int(replicas)
    return sum(scales.values()) + unmanaged


def _desired_healthy(spec: Mapping[str, Any], count: int) -> int:
    """Return how many pods must be healthy. Percentages are rounded up, as in Kubernetes."""

    def resolve(value: Any) -> int:
        if isinstance(value, int):
            return value
        return -(-count * int(str(value).rstrip("%")) // 100)

    if spec.get("maxUnavailable") is not None:
        return max(0, count - resolve(spec["maxUnavailable"]))
    return resolve(spec.get("minAvailable", 1))
