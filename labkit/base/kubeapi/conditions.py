"""Status conditions such as `Ready` and `Available`, each with a reason and a transition time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json


class Condition(TypedDict, total=False):
    """One aspect of an object's state, with the fields of the condition types of all kinds."""

    type: str
    status: str
    """The text "True", "False" or "Unknown"."""
    reason: str
    message: str
    observedGeneration: int
    lastTransitionTime: str
    lastUpdateTime: str
    lastHeartbeatTime: str
    lastProbeTime: str | None


def conditions_of(status: Json | None) -> Sequence[Condition]:
    """Return the conditions in an object's status."""
    return (status or {}).get("conditions") or ()


def condition(status: Json | None, type_: str) -> Condition | None:
    """Return the condition of the given type, or None."""
    for item in conditions_of(status):
        if item.get("type") == type_:
            return item
    return None


def is_condition_true(status: Json | None, type_: str) -> bool:
    """Return whether the condition of the given type has the status True."""
    current = condition(status, type_)
    return current is not None and current.get("status") == "True"


def with_condition(
    conditions: Sequence[Json],
    type_: str,
    status: str,
    now: float,
    *,
    reason: str = "",
    message: str = "",
    updated: bool = False,
) -> list[Json]:
    """Return the conditions with one of them set.

    lastTransitionTime changes only when the status does. With `updated`, the condition also gets a
    lastUpdateTime, as those of Deployments do.
    """
    current = next((item for item in conditions if item.get("type") == type_), None)
    if (
        current is not None
        and (current.get("status"), current.get("reason", "")) == (status, reason)
        and (updated or current.get("message", "") == message)
    ):
        return list(conditions)
    new_condition: Condition = {"type": type_, "status": status}
    if reason:
        new_condition["reason"] = reason
    if message:
        new_condition["message"] = message
    if updated:
        new_condition["lastUpdateTime"] = stamp(now)
    has_transitioned = current is None or current.get("status") != status
    last_transition = None if current is None else current.get("lastTransitionTime")
    new_condition["lastTransitionTime"] = (
        stamp(now) if has_transitioned or not last_transition else last_transition
    )
    if current is None:
        return [*conditions, new_condition]
    return [new_condition if item is current else item for item in conditions]


def without_condition(conditions: Sequence[Json], type_: str) -> list[Json]:
    """Return the conditions without those of the given type."""
    return [item for item in conditions if item.get("type") != type_]
