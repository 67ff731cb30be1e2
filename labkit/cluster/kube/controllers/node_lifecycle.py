"""The node lifecycle and taint eviction controllers.

A node whose heartbeats stop is marked and tainted, and its pods are evicted after their toleration.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar

from labkit.base.kubeapi.conditions import (
    condition,
    conditions_of,
    is_condition_true,
    with_condition,
)
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import is_terminating
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.controllers.owners import delete_gracefully, disrupted
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL, on_node
from labkit.cluster.kube.taints import tolerates

GRACE_S = 40.0
"""The time without a heartbeat after which a node is unreachable (node-monitor-grace-period)."""
_MONITOR_PERIOD_S = 2.0
_UNREACHABLE = "node.kubernetes.io/unreachable"
_UNSCHEDULABLE = "node.kubernetes.io/unschedulable"
_PRESSURES = {
    "MemoryPressure": "node.kubernetes.io/memory-pressure",
    "DiskPressure": "node.kubernetes.io/disk-pressure",
}
_TYPES = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")


class NodeLifecycleController:
    """The controller that sets each node's conditions and taints according to its heartbeats."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {"pods": {"node": on_node}}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        return (update.key,) if update.key.startswith("nodes/") else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        node = view.get(key)
        if node is None or HOLLOW_LABEL in labels_of(node.value):
            return Outcome()
        name = key.partition("/")[2]
        is_lost = view.silence.get(name, 0.0) > GRACE_S
        value, events, writes = node.value, [], []
        if is_lost and (condition(value["status"], "Ready") or {}).get("status") != "Unknown":
            value = merged(value, {"status": {"conditions": _unknown_conditions(value, now)}})
            events.append(Event(key, "NodeNotReady", f"Node {name} status is now: NodeNotReady"))
            writes += [_mark_not_ready(pod, now) for pod in view.by("pods", "node", name)]
        taints = _taints(value, is_lost=is_lost, now=now)
        if taints != list((value.get("spec") or {}).get("taints") or ()):
            value = merged(value, {"spec": {"taints": taints or None}})
        if value != node.value:
            writes.insert(0, Write(key, value, node.revision))
        return Outcome(writes, now + _MONITOR_PERIOD_S, events)


def _unknown_conditions(node: Json, now: float) -> list[Json]:
    conditions: list[Json] = list(conditions_of(node["status"]))
    message = "Kubelet stopped posting node status."
    for type_ in _TYPES:
        conditions = with_condition(
            conditions, type_, "Unknown", now, reason="NodeStatusUnknown", message=message
        )
    return conditions


def _mark_not_ready(pod: Object, now: float) -> Write:
    """Mark a pod of an unreachable node as not ready, so that it receives no traffic."""
    status = pod.value.get("status") or {}
    if not is_condition_true(status, "Ready"):
        return Write(pod.key, {})
    conditions = with_condition(status["conditions"], "Ready", "False", now, reason="NodeNotReady")
    return Write(pod.key, {"status": {"conditions": conditions}})


def _taints(node: Json, *, is_lost: bool, now: float) -> list[Json]:
    """Return a node's taints, with those that reflect its state brought up to date."""
    spec = node.get("spec") or {}
    present = list(spec.get("taints") or ())
    managed = {_UNREACHABLE, _UNSCHEDULABLE, *_PRESSURES.values()}
    taints = [taint for taint in present if taint["key"] not in managed]
    if spec.get("unschedulable"):
        taints.append(_existing_or_new_taint(present, _UNSCHEDULABLE, "NoSchedule", now))
    taints += [
        _existing_or_new_taint(present, key, "NoSchedule", now)
        for type_, key in _PRESSURES.items()
        if is_condition_true(node.get("status"), type_)
    ]
    if is_lost:
        taints.append(_existing_or_new_taint(present, _UNREACHABLE, "NoSchedule", now))
        taints.append(_existing_or_new_taint(present, _UNREACHABLE, "NoExecute", now))
    return taints


def _existing_or_new_taint(present: Sequence[Json], key: str, effect: str, now: float) -> Json:
    for taint in present:
        if (taint["key"], taint["effect"]) == (key, effect):
            return taint
    return {"key": key, "effect": effect, "timeAdded": stamp(now)}


class TaintEvictionController:
    """The controller that evicts pods from a node with a NoExecute taint once their toleration
    ends.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {"pods": {"node": on_node}}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith("nodes/"):
            return (update.key,)
        if update.key.startswith("pods/") and update.now is not None:
            node_keys = [f"nodes/{name}" for name in on_node(update.now.value)]
            return [key for key in node_keys if _no_execute_taints(view.value(key))]
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        taints = _no_execute_taints(view.value(key))
        if not taints:
            return Outcome()
        writes: list[Write] = []
        events, requeue_times = [], []
        for pod in view.by("pods", "node", key.partition("/")[2]):
            evict_at = _eviction_time(pod.value, taints, now)
            if evict_at is None or is_terminating(pod.value):
                continue
            if evict_at > now:
                requeue_times.append(evict_at)
                continue
            message = "Taint manager: deleting due to NoExecute taint"
            writes += delete_gracefully(disrupted(pod, "DeletionByTaintManager", message, now), now)
            name = pod.key.partition("/")[2]
            events.append(
                Event(pod.key, "TaintManagerEviction", f"Marking for deletion Pod {name}")
            )
        return Outcome(writes, min(requeue_times, default=None), events)


def _no_execute_taints(node: Json | None) -> list[Json]:
    """Return the NoExecute taints of a node."""
    taints = ((node or {}).get("spec") or {}).get("taints") or ()
    return [taint for taint in taints if taint.get("effect") == "NoExecute"]


def _eviction_time(pod: Json, taints: Sequence[Json], now: float) -> float | None:
    """Return when a pod must be evicted, or None if it tolerates the taints forever."""
    times = []
    for taint in taints:
        matching = [
            toleration
            for toleration in pod["spec"].get("tolerations") or ()
            if tolerates([toleration], taint)
        ]
        if not matching:
            return now
        limits = [
            float(toleration["tolerationSeconds"])
            for toleration in matching
            if toleration.get("tolerationSeconds") is not None
        ]
        if limits:
            times.append(seconds_of(taint.get("timeAdded"), now) + max(0.0, min(limits)))
    return min(times, default=None)
