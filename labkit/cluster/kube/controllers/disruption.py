"""The disruption controller, which computes how many evictions a PodDisruptionBudget allows."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import conditions_of, with_condition
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.pods import is_active, is_ready
from labkit.base.types import Json
from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import controller_key, owned_by

_KIND = "poddisruptionbudgets.policy"
_CONDITION = "DisruptionAllowed"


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
        budget = view.value(key)
        if budget is None:
            return []
        namespace = budget["metadata"]["namespace"]
        pods = _selected(budget, (pod.value for pod in view.every("pods", f"pods/{namespace}/")))
        counts, before = budget_status(budget, pods, view), budget.get("status") or {}
        status = {**counts, "conditions": _conditions(before, counts, now)}
        if {**before, **status} == before:
            return []
        return [Write(key, {"status": status}, event=_event(key, budget, pods))]


def budget_status(budget: Json, pods: Iterable[Json], view: View | None = None) -> dict[str, int]:
    """Compute a budget's status from the pods of its namespace and their controllers in `view`."""
    spec = budget.get("spec") or {}
    selected = _selected(budget, pods)
    healthy = sum(is_ready(pod) and is_active(pod) for pod in selected)
    if _is_relative(spec):
        expected = len(selected) if view is None else _expected_scale(view, selected)
    else:
        expected = 0 if spec.get("minAvailable") is None else len(selected)
    desired = _desired_healthy(spec, expected)
    return {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": max(0, healthy - desired) if expected else 0,
        "expectedPods": expected,
        "observedGeneration": budget["metadata"].get("generation", 1),
    }


def allows_eviction(budget: Json, status: Mapping[str, int], pod: Json) -> bool:
    """Return whether a budget with this status lets one of its running pods be evicted."""
    if status["disruptionsAllowed"]:
        return True
    # A pod that is not ready does not count as healthy, so its eviction uses none of the budget.
    return not is_ready(pod) and (
        budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow"
        or status["currentHealthy"] >= status["desiredHealthy"] > 0
    )


def _selected(budget: Json, pods: Iterable[Json]) -> list[Json]:
    selector = (budget.get("spec") or {}).get("selector")
    return [pod for pod in pods if matches(selector, pod["metadata"].get("labels"))]


def _is_relative(spec: Json) -> bool:
    """Return whether a budget's limit depends on how many pods there should be."""
    return spec.get("maxUnavailable") is not None or isinstance(spec.get("minAvailable"), str)


def _conditions(before: Json, counts: Mapping[str, int], now: float) -> list[Json]:
    is_allowed = counts["disruptionsAllowed"] > 0
    reason = "SufficientPods" if is_allowed else "InsufficientPods"
    conditions = with_condition(
        conditions_of(before), _CONDITION, str(is_allowed), now, reason=reason
    )
    # The schema requires `message`, and Python's client refuses a condition without it.
    fields = {"message": "", "observedGeneration": counts["observedGeneration"]}
    return [{**item, **fields} if item.get("type") == _CONDITION else item for item in conditions]


def _event(key: str, budget: Json, pods: list[Json]) -> Event | None:
    if not pods:
        return Event(key, "NoPods", "No matching pods found")
    if _is_relative(budget["spec"]) and not all(map(owned_by, pods)):
        message = (
            "The budget selects pods without a controller, which it cannot count as expected. "
            "For such pods, set spec.minAvailable to a whole number."
        )
        return Event(key, "UnmanagedPods", message, True)
    return None


def _expected_scale(view: View, pods: Iterable[Json]) -> int:
    """Return the replicas that the pods' workloads ask for, so that a missing pod counts as
    unavailable. A pod of another kind of controller counts as one, and a bare pod as none.
    """
    scales, others = {}, 0
    for pod in filter(owned_by, pods):
        key = controller_key(pod)
        if (owner := view.value(key)) is not None and view.get(parent := controller_key(owner)):
            key = parent  # the ReplicaSets of a rollout share their Deployment's replicas
        replicas = ((view.value(key) or {}).get("spec") or {}).get("replicas")
        if replicas is None:
            others += is_active(pod)
        else:
            scales[key] = int(replicas)
    return sum(scales.values()) + others


def _desired_healthy(spec: Mapping[str, Any], count: int) -> int:
    """Return how many pods must be healthy. Percentages are rounded up, as in Kubernetes."""

    def resolve(value: Any) -> int:
        if isinstance(value, int):
            return value
        return -(-count * int(str(value).rstrip("%")) // 100)

    if spec.get("maxUnavailable") is not None:
        return max(0, count - resolve(spec["maxUnavailable"]))
    return resolve(spec.get("minAvailable") or 0)
