"""The scheduling loop: one pass over all pending pods, highest priority first."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby, islice
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import conditions_of, with_condition
from labkit.base.kubeapi.metadata import controller_uid_of, labels_of
from labkit.base.kubeapi.pods import has_ended, is_terminating, node_of
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import delete_gracefully, disrupted
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.cluster.kube.scheduler.affinity import (
    affinity_state_of,
    anti_affinity_index,
    has_pod_affinity,
)
from labkit.cluster.kube.scheduler.node_info import (
    NodeInfo,
    node_info_of,
    with_bound_pod,
)
from labkit.cluster.kube.scheduler.preemption import find_victims, preemption_message, priority
from labkit.cluster.kube.scheduler.requirements import PodRequirements, requirements_of
from labkit.cluster.kube.scheduler.scores import POLICY, SCORES
from labkit.cluster.kube.scheduler.volumes import claims_pending_reason, volume_constraints_of
from labkit.cluster.kube.volumes import CLAIMS, CLASSES, VOLUMES, claim_names_of
from labkit.cluster.scheduler import FitError, evaluate_nodes, place

SCHEDULER_NAME = "default-scheduler"
_BATCH_MAX = 500
"""The maximum number of pods that one pass schedules."""


def _pending_index(pod: Json) -> Iterable[str]:
    spec = pod["spec"]
    is_pending = not node_of(pod) and not is_terminating(pod) and not has_ended(pod)
    gated = spec.get("schedulingGates")
    return (spec.get("schedulerName") or SCHEDULER_NAME,) if is_pending and not gated else ()


class Scheduler:
    """The default scheduler. Its only key is "", because each binding affects all other pods.

    Between passes it keeps only a table of nodes, which is derived from the informer cache.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {"node": on_node, "waits": _pending_index, "repels": anti_affinity_index}
    }

    def __init__(self) -> None:
        self._node_infos: dict[str, NodeInfo] = {}
        self._stale: set[str] = set()

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        before = update.before.value if update.before is not None else None
        after = update.now.value if update.now is not None else None
        if update.key.startswith("nodes/"):
            if before is None or after is None or _node_inputs(before) != _node_inputs(after):
                self._stale.add(update.key.partition("/")[2])
                return ("",)
        elif update.key.startswith("pods/"):
            if after is not None and not node_of(after):
                return ("",) if before is None or _pod_inputs(before) != _pod_inputs(after) else ()
            if before is not None and after is not None and not node_of(before):
                self._add_pod(after)
                return ("",) if has_ended(after) else ()
            node_names = {node_of(pod) for pod in (before, after) if pod is not None}
            if before is None or after is None or has_ended(before) != has_ended(after):
                self._stale |= node_names - {""}
                return ("",) if before is not None and (after is None or has_ended(after)) else ()
        elif kind_of(update.key) in (CLAIMS, CLASSES, VOLUMES, "namespaces"):
            return ("",)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        pending = view.by("pods", "waits", SCHEDULER_NAME)
        if not pending:
            return Outcome()
        warnings = self._refresh(view)
        pending.sort(key=lambda pod: (-priority(pod.value), pod.created))
        scheduling_pass = _SchedulingPass(view, dict(self._node_infos), now)
        scheduling_pass.events += warnings
        for _, group in groupby(islice(pending, _BATCH_MAX), key=_equivalence_key):
            pods = list(group)
            try:
                scheduling_pass.place(pods)
            except Exception as error:  # noqa: BLE001  later pods are still scheduled
                scheduling_pass.fail(pods, error)
        # Requeue for the pods beyond the limit, unless this pass changed nothing.
        requeue_at = now if len(pending) > _BATCH_MAX and scheduling_pass.writes else None
        return Outcome(scheduling_pass.writes, requeue_at, scheduling_pass.events)

    def _add_pod(self, pod: Json) -> None:
        """Add a newly bound pod to its node, which is cheaper than recounting all the
        node's pods.
        """
        node_name = node_of(pod)
        node_info = self._node_infos.get(node_name)
        if node_info is None:
            self._stale.add(node_name)
        elif node_name not in self._stale:
            self._node_infos[node_name] = with_bound_pod(node_info, pod)

    def _refresh(self, view: View) -> list[Event]:
        """Recount the stale nodes; return a warning for each that is left out as unreadable."""
        warnings = []
        for name in self._stale:
            node = view.value(f"nodes/{name}")
            if node is None or is_terminating(node):
                self._node_infos.pop(name, None)
            else:
                node_pods = view.by("pods", "node", name)
                try:
                    self._node_infos[name] = node_info_of(node, (pod.value for pod in node_pods))
                except Exception as error:  # noqa: BLE001  the other nodes still take pods
                    self._node_infos.pop(name, None)
                    message = f"No pods are scheduled to this node: {error!r}"
                    warnings.append(Event(f"nodes/{name}", "InvalidNode", message, warning=True))
        self._stale.clear()
        return warnings


def _node_inputs(node: Json) -> tuple[Any, ...]:
    """Return the fields of a node that affect scheduling, which exclude its heartbeats."""
    metadata, status = node["metadata"], node.get("status") or {}
    return (
        metadata.get("labels"),
        node.get("spec"),
        status.get("allocatable"),
        metadata.get("deletionTimestamp"),
    )


def _pod_inputs(pod: Json) -> tuple[Any, ...]:
    return pod["spec"], pod["metadata"].get("labels"), is_terminating(pod)


def _equivalence_key(pod: Object) -> tuple[Any, ...]:
    """Return a key that is equal for pods with the same requirements.

    A pod with inter-pod affinity or with claims gets a unique key.
    """
    spec = pod.value["spec"]
    unique = pod.key if has_pod_affinity(pod.value) or claim_names_of(pod.value) else ""
    sizes = [
        (container.get("resources"), container.get("ports"))
        for container in spec.get("containers") or ()
    ]
    init_resources = [container.get("resources") for container in spec.get("initContainers") or ()]
    metadata = pod.value["metadata"]
    return (
        unique,
        controller_uid_of(pod.value),
        metadata.get("namespace"),
        metadata.get("labels"),
        sizes,
        init_resources,
        spec.get("resources"),
        spec.get("nodeSelector"),
        spec.get("affinity"),
        spec.get("tolerations"),
        priority(pod.value),
    )


class _SchedulingPass:
    """One pass of the scheduler over the pending pods."""

    def __init__(self, view: View, node_infos: dict[str, NodeInfo], now: float) -> None:
        self.view, self.node_infos, self.now = view, node_infos, now
        self.writes: list[Write] = []
        self.events: list[Event] = []
        self._bound: list[tuple[Json, NodeInfo]] = []
        """The pods bound in this pass, with their nodes."""

    def place(self, pods: Sequence[Object]) -> None:
        """Schedule pods that have the same requirements."""
        first = pods[0].value
        if not self.node_infos:
            for pod in pods:
                self._mark_unschedulable(pod, "no nodes available to schedule pods")
            return
        if why := claims_pending_reason(self.view, first):
            count = len(self.node_infos)
            preemption_text = preemption_message(first, count, {})
            self._mark_unschedulable(
                pods[0], f"0/{count} nodes are available: {why}. {preemption_text}"
            )
            return
        requirements = self.requirements(first)
        placed = place(POLICY, requirements, len(pods), self.node_infos)  # filter, then score
        for pod, node in zip(pods, placed.nodes, strict=False):
            self._bind(pod, node)
        if placed.refusal is not None:
            for pod in pods[len(placed.nodes) :]:
                self._preempt(pod, requirements, placed.refusal)

    def fail(self, pods: Sequence[Object], error: Exception) -> None:
        """Mark pods as unschedulable after an exception, except those that were already written."""
        written = {write.key for write in self.writes}
        for pod in pods:
            if pod.key not in written:
                self._mark_unschedulable(pod, f"cannot evaluate this pod: {error!r}")

    def requirements(self, pod: Json) -> PodRequirements:
        """Return a pod's requirements in the current state of the pass."""
        volumes = volume_constraints_of(self.view, pod, (bound_pod for bound_pod, _ in self._bound))
        return requirements_of(pod, self._affinity_state(pod), volumes)

    def _affinity_state(self, pod: Json) -> Any:
        repelling = [
            (other.value, self.node_infos[node_of(other.value)])
            for other in self.view.by("pods", "repels", "all")
            if node_of(other.value) in self.node_infos and not has_ended(other.value)
        ]
        repelling += [binding for binding in self._bound if list(anti_affinity_index(binding[0]))]
        if not has_pod_affinity(pod) and not repelling:
            return None
        namespaces = {
            namespace.key.partition("/")[2]: labels_of(namespace.value)
            for namespace in self.view.every("namespaces")
        }
        if not has_pod_affinity(pod):
            return affinity_state_of(pod, (), repelling, (), namespaces)
        placed = [
            (other.value, self.node_infos[node_of(other.value)])
            for other in self.view.every("pods")
            if node_of(other.value) in self.node_infos
        ]
        return affinity_state_of(
            pod, [*placed, *self._bound], repelling, list(self.node_infos.values()), namespaces
        )

    def _bind(self, pod: Object, node: str) -> None:
        """Write the node's name into the pod. That node's kubelet sees it, and starts the pod."""
        old_conditions = conditions_of(pod.value.get("status"))
        conditions = with_condition(old_conditions, "PodScheduled", "True", self.now)
        fields = {
            "spec": {"nodeName": node},
            "status": {"conditions": conditions, "nominatedNodeName": None},
        }
        value = merged(pod.value, fields)
        self.writes.append(Write(pod.key, value, pod.revision))
        self._bound.append((value, self.node_infos[node]))
        metadata = pod.value["metadata"]
        message = f"Successfully assigned {metadata['namespace']}/{metadata['name']} to {node}"
        self.events.append(Event(pod.key, "Scheduled", message))

    # -- unschedulable pods ----------------------------------------------------------------------

    def _preempt(self, pod: Object, requirements: PodRequirements, refusal: FitError) -> None:
        """Preempt pods of lower priority if that helps. Otherwise record why the pod is pending."""
        reasons = sorted(f"{count} {reason}" for reason, count in refusal.reasons.items())
        message = f"0/{refusal.nodes} nodes are available: {', '.join(reasons)}."
        candidate = None
        if priority(pod.value) > 0 and pod.value["spec"].get("preemptionPolicy") != "Never":
            nodes = (
                (node_info, self.view.by("pods", "node", name))
                for name, node_info in self.node_infos.items()
            )
            candidate = find_victims(pod.value, requirements, nodes)
        if candidate is None:
            preemption_text = preemption_message(pod.value, refusal.nodes, refusal.filters)
            self._mark_unschedulable(pod, f"{message} {preemption_text}")
            return
        why = f"{SCHEDULER_NAME}: preempting to accommodate a higher priority pod"
        for victim in candidate.victims:
            marked = disrupted(victim, "PreemptionByScheduler", why, self.now)
            self.writes += delete_gracefully(marked, self.now)
            preemptor_uid = pod.value["metadata"].get("uid", "")
            event_message = f"Preempted by pod {preemptor_uid} on node {candidate.node}"
            self.events.append(Event(victim.key, "Preempted", event_message))
        # Reserve the freed resources: other pods see the node as if this pod were on it.
        node_info = self.node_infos[candidate.node]
        self.node_infos[candidate.node] = POLICY.take(requirements, node_info)
        self._mark_unschedulable(pod, message, nominatedNodeName=candidate.node)

    def _mark_unschedulable(self, pod: Object, message: str, **status: str) -> None:
        old_status = pod.value.get("status") or {}
        conditions = with_condition(
            conditions_of(old_status),
            "PodScheduled",
            "False",
            self.now,
            reason="Unschedulable",
            message=message,
        )
        has_changed = any(old_status.get(name) != value for name, value in status.items())
        if has_changed or conditions != list(conditions_of(old_status)):
            self.writes.append(Write(pod.key, {"status": {"conditions": conditions, **status}}))
            self.events.append(Event(pod.key, "FailedScheduling", message, True))


def explain_scheduling(view: View, pod: Json) -> dict[str, Any]:
    """Return each node's filter result and scores for a pod, as if the pod were not yet bound."""
    uid = pod["metadata"].get("uid")
    node_infos = {}
    for node in view.every("nodes"):
        name = node.key.partition("/")[2]
        node_pods = (obj.value for obj in view.by("pods", "node", name))
        node_infos[name] = node_info_of(
            node.value, [other for other in node_pods if other["metadata"].get("uid") != uid]
        )
    spec = {name: field_value for name, field_value in pod["spec"].items() if name != "nodeName"}
    unbound = {**pod, "spec": spec}
    requirements = _SchedulingPass(view, node_infos, 0.0).requirements(unbound)
    nodes = []
    for verdict in evaluate_nodes(POLICY, requirements, node_infos):
        entry: dict[str, Any] = {"node": verdict.node, "filter": verdict.filter}
        if verdict.filter:
            entry["reasons"] = list(verdict.reasons)
        else:
            node_info = node_infos[verdict.node]
            entry["scores"] = {
                score.name: round(score.of(requirements, node_info), 1) for score in SCORES
            }
            entry["total"] = round(-verdict.rank, 1)
        nodes.append(entry)
    weights = {score.name: score.weight for score in SCORES}
    reason = claims_pending_reason(view, pod)
    if (scheduler := spec.get("schedulerName") or SCHEDULER_NAME) != SCHEDULER_NAME:
        reason = f"it waits for the scheduler {scheduler}"
    return {"waits": reason, "weights": weights, "nodes": nodes}
