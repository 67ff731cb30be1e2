"""The state of a Pod, as the cluster and its clients read it."""

from __future__ import annotations

from labkit.base.kubeapi.conditions import (
    condition,
    conditions_of,
    is_condition_true,
    with_condition,
)
from labkit.base.kubeapi.metadata import annotations_of, metadata_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json, JsonDict

BUILT_IN_ANNOTATION = "labkit.io/built-in"
NOT_IMPLEMENTED = "NotImplemented"
"""The reason of the event on a field that has no effect in the lab, such as a CPU limit without
cgroups.
"""


def is_built_in(pod: Json) -> bool:
    """Return whether a pod only shows a part of labkitd, so that it takes no room on its node."""
    is_system = metadata_of(pod).get("namespace") == "kube-system"
    return is_system and BUILT_IN_ANNOTATION in annotations_of(pod)


def phase(pod: Json) -> str:
    """Return a pod's phase: Pending, Running, Succeeded, Failed or Unknown."""
    return str((pod.get("status") or {}).get("phase") or "Pending")


def has_ended(pod: Json) -> bool:
    """Return whether a pod is in a terminal phase, so that none of its containers will
    run again.
    """
    return phase(pod) in ("Succeeded", "Failed")


def is_terminating(pod: Json) -> bool:
    """Return whether a pod has been deleted and is in its grace period."""
    return bool(metadata_of(pod).get("deletionTimestamp"))


def is_active(pod: Json) -> bool:
    """Return whether a pod counts as a replica: it has not finished and is not terminating."""
    return not has_ended(pod) and not is_terminating(pod)


def is_ready(pod: Json) -> bool:
    """Return whether a pod's Ready condition is True. A terminating pod may still be ready."""
    return is_condition_true(pod.get("status"), "Ready")


def is_ready_for_traffic(pod: Json) -> bool:
    """Return whether a pod is ready and not terminating, so that a Service sends it traffic."""
    return is_ready(pod) and not is_terminating(pod)


def available_at(pod: Json, min_ready_s: int) -> float | None:
    """Return the time at which a pod has been ready for `min_ready_s`, or None if it is
    not ready.
    """
    ready = condition(pod.get("status"), "Ready")
    if ready is None or ready.get("status") != "True":
        return None
    return seconds_of(ready.get("lastTransitionTime")) + min_ready_s


def is_available(pod: Json, min_ready_s: int, now: float) -> bool:
    """Return whether a pod has been ready for at least `min_ready_s`."""
    available_since = available_at(pod, min_ready_s)
    return available_since is not None and (min_ready_s == 0 or available_since <= now)


def node_of(pod: Json) -> str:
    """Return the name of the node that a pod is bound to, or ""."""
    return str((pod.get("spec") or {}).get("nodeName") or "")


def grace_s(pod: Json) -> int:
    """Return a pod's termination grace period in seconds."""
    requested = (pod.get("spec") or {}).get("terminationGracePeriodSeconds")
    return 30 if requested is None else int(requested)


def restarts(pod: Json) -> int:
    """Return the highest restart count among a pod's containers."""
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    return max((int(status.get("restartCount") or 0) for status in statuses), default=0)


def with_disruption(pod: Json, reason: str, message: str, now: float) -> JsonDict:
    """Return a pod with the condition DisruptionTarget, which a podFailurePolicy can match."""
    status = pod.get("status") or {}
    conditions = with_condition(
        conditions_of(status),
        "DisruptionTarget",
        "True",
        now,
        reason=reason,
        message=message,
    )
    return {**pod, "status": {**status, "conditions": conditions}}
