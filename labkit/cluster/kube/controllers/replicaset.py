"""The ReplicaSet controller, which keeps the desired number of pods of one template running."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import (
    condition,
    conditions_of,
    with_condition,
    without_condition,
)
from labkit.base.kubeapi.metadata import annotations_of, labels_of
from labkit.base.kubeapi.pods import (
    available_at,
    is_active,
    is_available,
    is_ready,
    node_of,
    phase,
    restarts,
)
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.admission.replica_limit import max_replicas
from labkit.cluster.kube.controllers.owners import (
    affected_owners,
    child_names,
    claim_children,
    controller_reference,
    delete_gracefully,
    orphan_in,
    owned_by,
    status_write,
)

BURST = 500
"""The maximum number of pods that one reconciliation creates or deletes."""
FAILURE = "ReplicaFailure"


class ReplicaSetController:
    """The controller that adopts, creates, deletes and counts the pods of each ReplicaSet."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {"controller": owned_by, "orphan": orphan_in}
    }

    def __init__(self, resource: str = "replicasets.apps") -> None:
        """Set the resource to reconcile. ReplicationControllers work in the same way."""
        self._resource = resource

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith(f"{self._resource}/"):
            return [update.key]
        if update.key.startswith("pods/"):
            return affected_owners(view, update, self._resource)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Compare the desired number of pods with the active ones, and return the writes."""
        replica_set = view.get(key)
        if replica_set is None:
            return Outcome()
        pods, writes = claim_children(view, replica_set, "pods")
        active = [pod for pod in pods if is_active(pod.value)]
        events: list[Event] = []
        if not replica_set.value["metadata"].get("deletionTimestamp"):
            missing = int(replica_set.value["spec"].get("replicas", 1)) - len(active)
            if missing > 0:
                names = _free_names(view, replica_set, pods)
                headroom = max_replicas(view.count("nodes")) - len(active)
                for _ in range(min(missing, BURST, headroom)):
                    pod = pod_from(replica_set.value, next(names))
                    event = _event(replica_set, "SuccessfulCreate", "Created", pod)
                    writes.append(Write(_pod_key(pod), pod, NEW, event))
            by_deletion_order = sort_for_scale_down(active, now) if missing < 0 else []
            for surplus in by_deletion_order[: min(max(-missing, 0), BURST)]:
                writes += delete_gracefully(surplus, now)
                events.append(_event(replica_set, "SuccessfulDelete", "Deleted", surplus.value))
        status = _status(replica_set.value, active, now)
        if len(active) >= int(replica_set.value["spec"].get("replicas", 1)):
            conditions = conditions_of(replica_set.value.get("status"))
            status["conditions"] = without_condition(conditions, FAILURE) or None
        writes += status_write(replica_set, status)
        return Outcome(writes, next_available(replica_set.value, active, now), events)


def creation_failed(owner: Json, why: str, now: float) -> list[Json]:
    """Return a ReplicaSet's conditions after a pod creation failed.

    The first failure is kept until all pods exist.
    """
    conditions = conditions_of(owner.get("status"))
    if condition(owner.get("status"), FAILURE) is not None:
        return list(conditions)
    return with_condition(conditions, FAILURE, "True", now, reason="FailedCreate", message=why)


def _free_names(view: View, owner: Object, pods: Sequence[Object]) -> Iterator[str]:
    """Yield names for new pods. A released pod keeps the name that its replacement would get."""
    _, namespace, owner_name = owner.key.split("/")
    for name in child_names(owner, pods, f"{owner_name}-"):
        if view.get(f"pods/{namespace}/{name}") is None:
            yield name


def _event(owner: Object, reason: str, verb: str, pod: Json) -> Event:
    return Event(owner.key, reason, f"{verb} pod: {pod['metadata']['name']}")


def _pod_key(pod: Json) -> str:
    return f"pods/{pod['metadata']['namespace']}/{pod['metadata']['name']}"


def pod_from(
    owner: Json, name: str, *, labels: Json | None = None, annotations: Json | None = None
) -> dict[str, Any]:
    """Build a pod from its owner's template."""
    template = owner["spec"]["template"]
    template_metadata = template.get("metadata") or {}
    metadata: dict[str, Any] = {
        "name": name,
        "generateName": f"{owner['metadata']['name']}-",
        "namespace": owner["metadata"].get("namespace", "default"),
        "labels": {**(template_metadata.get("labels") or {}), **(labels or {})},
        "ownerReferences": [controller_reference(owner)],
    }
    if pod_annotations := {**(template_metadata.get("annotations") or {}), **(annotations or {})}:
        metadata["annotations"] = pod_annotations
    if template_metadata.get("finalizers"):
        metadata["finalizers"] = template_metadata["finalizers"]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": template["spec"],
        "status": {"phase": "Pending"},
    }


def sort_for_scale_down(pods: Sequence[Object], now: float) -> list[Object]:
    """Sort active pods so that those to delete first in a scale-down come first.

    Tuples compare element by element, so a criterion counts only if all before it are equal.
    """
    ready_per_node = Counter(node_of(pod.value) for pod in pods if is_ready(pod.value))

    def deletion_rank(pod: Object) -> tuple[Any, ...]:
        value = pod.value
        ready_since = available_at(value, 0)
        annotations = annotations_of(value)
        cost = annotations.get("controller.kubernetes.io/pod-deletion-cost", "0")
        return (
            bool(node_of(value)),  # first those without a node: False sorts before True
            ("Pending", "Unknown", "Running").index(phase(value)),
            ready_since is not None,  # not ready
            int(cost) if cost.removeprefix("-").isdecimal() else 0,
            -ready_per_node[node_of(value)],  # on the node with the most ready pods of this set
            -(ready_since or now),  # ready for the shortest time
            -restarts(value),  # restarted most often
            -pod.created,  # newest
        )

    return sorted(pods, key=deletion_rank)


def _status(owner: Json, pods: Sequence[Object], now: float) -> dict[str, Any]:
    min_ready_s = int(owner["spec"].get("minReadySeconds") or 0)
    labels = (owner["spec"]["template"].get("metadata") or {}).get("labels") or {}
    ready = [pod for pod in pods if is_ready(pod.value)]
    fully_labeled = [pod for pod in pods if labels.items() <= labels_of(pod.value).items()]
    return {
        "replicas": len(pods),
        "fullyLabeledReplicas": len(fully_labeled) or None,
        "readyReplicas": len(ready) or None,
        "availableReplicas": sum(is_available(pod.value, min_ready_s, now) for pod in ready)
        or None,
        "observedGeneration": owner["metadata"].get("generation"),
    }


def next_available(owner: Json, pods: Sequence[Object], now: float) -> float | None:
    """Return when the next ready pod becomes available, or None."""
    min_ready_s = int(owner["spec"].get("minReadySeconds") or 0)
    if not min_ready_s:
        return None
    times = (available_at(pod.value, min_ready_s) for pod in pods)
    return min((at for at in times if at is not None and at > now), default=None)
