"""The DaemonSet controller, which runs one pod on each eligible node."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import has_ended, is_active, is_available, is_ready, is_terminating
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.controllers.controller_revision import (
    REVISION_HASH_LABEL,
    current_revision,
)
from labkit.cluster.kube.controllers.owners import (
    affected_owners,
    claim_children,
    delete_gracefully,
    orphan_in,
    owned_by,
    status_write,
    text_hash,
)
from labkit.cluster.kube.controllers.replicaset import next_available, pod_from
from labkit.cluster.kube.selectors import matches_node_terms
from labkit.cluster.kube.taints import tolerates

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_RESOURCE = "daemonsets.apps"
_DEFAULT_TOLERATIONS = (
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
)
"""The taints that daemon pods always tolerate, so that an unhealthy node keeps its daemons."""


class DaemonSetController:
    """The controller that reconciles each DaemonSet."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {"controller": owned_by, "orphan": orphan_in},
        "controllerrevisions.apps": {"controller": owned_by, "orphan": orphan_in},
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith(f"{_RESOURCE}/"):
            return (update.key,)
        if update.key.startswith(("pods/", "controllerrevisions.apps/")):
            return affected_owners(view, update, _RESOURCE)
        if update.key.startswith("nodes/") and _affects_placement(update):
            return [daemon_set.key for daemon_set in view.every(_RESOURCE)]
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        daemon_set = view.get(key)
        if daemon_set is None:
            return Outcome()
        pods, writes = claim_children(view, daemon_set, "pods")
        if daemon_set.value["metadata"].get("deletionTimestamp"):
            return Outcome(writes)
        revision, history = current_revision(view, daemon_set)
        writes += history
        by_node: dict[str, list[Object]] = {}
        for pod in pods:
            by_node.setdefault(_target_node(pod.value), []).append(pod)
        events: list[Event] = []
        eligible = [
            node for node in view.every("nodes") if _should_run_on(daemon_set.value, node.value)
        ]
        names = [node.key.partition("/")[2] for node in eligible]
        for name in names:
            node_pods = by_node.get(name, [])
            for pod in node_pods:
                if has_ended(pod.value):
                    writes += delete_gracefully(pod, now)  # it is replaced once it is gone
            alive = sorted(
                (pod for pod in node_pods if is_active(pod.value)), key=lambda p: p.created
            )
            for surplus in alive[1:]:
                writes += delete_gracefully(surplus, now)
            if not node_pods:
                new_pod = _pod_for(daemon_set, name, revision)
                pod_key = f"pods/{_namespace(daemon_set.value)}/{new_pod['metadata']['name']}"
                event = _event(daemon_set, "SuccessfulCreate", "Created", new_pod)
                writes.append(Write(pod_key, new_pod, NEW, event))
        for name, node_pods in by_node.items():
            node = view.value(f"nodes/{name}")
            # A NoSchedule taint keeps new pods away, but does not evict the one that is there.
            may_stay = node is not None and _should_run_on(daemon_set.value, node, ("NoExecute",))
            if not may_stay:
                for pod in node_pods:
                    deletions = delete_gracefully(pod, now)
                    writes += deletions
                    if deletions:
                        events.append(_event(daemon_set, "SuccessfulDelete", "Deleted", pod.value))
        scheduled = [
            pod for name in names for pod in by_node.get(name, [])[:1] if is_active(pod.value)
        ]
        writes += self._rolling_update(daemon_set.value, scheduled, revision, len(names), now)
        writes += status_write(
            daemon_set, _status(daemon_set.value, pods, names, scheduled, revision, now)
        )
        return Outcome(writes, next_available(daemon_set.value, scheduled, now), events)

    @staticmethod
    def _rolling_update(
        owner: Json, pods: list[Object], revision: str, desired: int, now: float
    ) -> list[Write]:
        """Delete pods of older revisions, as many as maxUnavailable allows."""
        strategy = owner["spec"].get("updateStrategy") or {}
        if strategy.get("type") == "OnDelete":
            return []
        rolling = strategy.get("rollingUpdate") or {}
        limit = max(1, _resolve_percent(rolling.get("maxUnavailable", 1), desired))
        min_ready_s = int(owner["spec"].get("minReadySeconds") or 0)
        old = [
            pod
            for pod in pods
            if pod.value["metadata"]["labels"].get(REVISION_HASH_LABEL) != revision
        ]
        missing = desired - sum(is_available(pod.value, min_ready_s, now) for pod in pods)
        unavailable = [pod for pod in old if not is_available(pod.value, min_ready_s, now)]
        available = [pod for pod in old if is_available(pod.value, min_ready_s, now)]
        to_delete = [*unavailable, *available[: max(0, limit - missing)]]
        return [write for pod in to_delete for write in delete_gracefully(pod, now)]


def _affects_placement(update: Update) -> bool:
    if update.before is None or update.now is None:
        return True
    old, new = update.before.value, update.now.value
    return bool(
        old["metadata"].get("labels") != new["metadata"].get("labels")
        or old.get("spec") != new.get("spec")
    )


def _resolve_percent(value: Any, total: int) -> int:
    text = str(value)
    return -(-int(text[:-1]) * total // 100) if text.endswith("%") else int(text)


def _namespace(value: Json) -> str:
    return str(value["metadata"]["namespace"])


def _target_node(pod: Json) -> str:
    """Return the node that a daemon pod was created for."""
    if pod["spec"].get("nodeName"):
        return str(pod["spec"]["nodeName"])
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    for term in (affinity.get(_REQUIRED) or {}).get("nodeSelectorTerms") or ():
        for field in term.get("matchFields") or ():
            if field["key"] == "metadata.name":
                return str(field["values"][0])
    return ""


def _tolerations(spec: Json) -> list[Json]:
    tolerations = list(spec.get("tolerations") or ())
    for key, effect in _DEFAULT_TOLERATIONS:
        toleration = {"key": key, "operator": "Exists", "effect": effect}
        if toleration not in tolerations:
            tolerations.append(toleration)
    return tolerations


def _should_run_on(
    owner: Json, node: Json, effects: tuple[str, ...] = ("NoSchedule", "NoExecute")
) -> bool:
    spec = owner["spec"]["template"]["spec"]
    if spec.get("nodeName") not in (None, "", node["metadata"]["name"]):
        return False
    labels = labels_of(node)
    if any(labels.get(name) != text for name, text in (spec.get("nodeSelector") or {}).items()):
        return False
    affinity = ((spec.get("affinity") or {}).get("nodeAffinity") or {}).get(_REQUIRED)
    if affinity and not matches_node_terms(affinity.get("nodeSelectorTerms") or (), node):
        return False
    tolerations = _tolerations(spec)
    return all(
        taint["effect"] not in effects or tolerates(tolerations, taint)
        for taint in (node.get("spec") or {}).get("taints") or ()
    )


def _pod_for(owner: Object, node: str, revision: str) -> dict[str, Any]:
    """Build the daemon pod for a node.

    A repeated reconciliation gives the same name. A replacement gets another one, because the
    DaemonSet's status has changed by then.
    """
    uid = owner.value["metadata"].get("uid")
    name = f"{owner.value['metadata']['name']}-{text_hash(f'{uid} {node} {owner.revision}', 5)}"
    labels = {
        REVISION_HASH_LABEL: revision,
        "pod-template-generation": str(owner.value["metadata"]["generation"]),
    }
    pod = pod_from(owner.value, name, labels=labels)
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    spec = dict(pod["spec"])
    affinity = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": [{"matchFields": [field]}]}}}
    spec["affinity"] = merged(spec.get("affinity"), affinity)
    spec["tolerations"] = _tolerations(spec)
    return {**pod, "spec": spec}


def _event(owner: Object, reason: str, verb: str, pod: Json) -> Event:
    return Event(owner.key, reason, f"{verb} pod: {pod['metadata']['name']}")


def _status(
    owner: Json,
    pods: list[Object],
    names: list[str],
    scheduled: list[Object],
    revision: str,
    now: float,
) -> dict[str, Any]:
    min_ready_s = int(owner["spec"].get("minReadySeconds") or 0)
    available = sum(is_available(pod.value, min_ready_s, now) for pod in scheduled)
    misscheduled = [
        pod
        for pod in pods
        if _target_node(pod.value) not in names and not is_terminating(pod.value)
    ]
    updated = [
        pod
        for pod in scheduled
        if pod.value["metadata"]["labels"].get(REVISION_HASH_LABEL) == revision
    ]
    return {
        "currentNumberScheduled": len(scheduled),
        "desiredNumberScheduled": len(names),
        "numberMisscheduled": len(misscheduled),
        "numberReady": sum(is_ready(pod.value) for pod in scheduled),
        "updatedNumberScheduled": len(updated) or None,
        "numberAvailable": available or None,
        "numberUnavailable": len(names) - available or None,
        "observedGeneration": owner["metadata"].get("generation"),
    }
