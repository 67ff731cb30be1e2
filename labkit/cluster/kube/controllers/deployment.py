"""The Deployment controller: rollout arithmetic, revision history, status and reconciliation.

It works on ReplicaSetSize tuples, not on API objects. The new ReplicaSet may not exist yet.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

from labkit.base.kubeapi.conditions import (
    condition,
    conditions_of,
    with_condition,
    without_condition,
)
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import has_ended, is_active, is_available
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.controllers.owners import (
    affected_owners,
    claim_children,
    controller_key,
    controller_reference,
    key_of,
    orphan_in,
    owned_by,
    status_write,
    text_hash,
)


class ReplicaSetSize(NamedTuple):
    """The desired and the available replicas of one ReplicaSet in a rollout."""

    name: str
    replicas: int
    available: int
    most: int = 0
    """The Deployment's replicas plus surge when this set was last scaled."""


class RolloutLimits(NamedTuple):
    """The replicas, maxSurge and maxUnavailable of a rollout, as absolute numbers."""

    replicas: int
    surge: int
    unavailable: int


def resolve_limits(replicas: int, surge: int | str, unavailable: int | str) -> RolloutLimits:
    """Resolve numbers or percentages, rounding maxSurge up and maxUnavailable down.

    If both are zero, one pod may be unavailable; otherwise the rollout could never progress.
    """
    max_surge = _resolve_percent(surge, replicas, up=True)
    max_unavailable = _resolve_percent(unavailable, replicas, up=False)
    if not max_surge and not max_unavailable:
        max_unavailable = 1
    return RolloutLimits(replicas, max_surge, min(max_unavailable, replicas))


def _resolve_percent(value: int | str, total: int, *, up: bool) -> int:
    if isinstance(value, str) and value.endswith("%"):
        exact = int(value[:-1]) * total
        return -(-exact // 100) if up else exact // 100
    return int(value)


def rolling_update_step(
    limit: RolloutLimits, new: ReplicaSetSize, old: Sequence[ReplicaSetSize]
) -> dict[str, int]:
    """Return the next step of a rolling update as {name: replicas} for the sets that change.

    The new set grows as far as the surge allows. The `old` sets, oldest first, shrink as far as
    availability allows.
    """
    if new.replicas > limit.replicas:
        return {new.name: limit.replicas}
    total = new.replicas + sum(rs.replicas for rs in old)
    changes: dict[str, int] = {}

    # Scale up: all sets together may have maxSurge more pods than the Deployment wants.
    headroom = limit.replicas + limit.surge - total
    growth = min(headroom, limit.replicas - new.replicas)
    if growth > 0:
        changes[new.name] = new.replicas + growth

    # Scale down: `spare` pods may go. New pods that are not available yet replace none.
    min_available = limit.replicas - limit.unavailable
    spare = total - min_available - (new.replicas - new.available)
    new_sizes = {rs.name: rs.replicas for rs in old}
    for rs in old:  # first the unavailable pods, which serve no requests
        unhealthy = min(spare, rs.replicas - rs.available)
        if unhealthy > 0:
            new_sizes[rs.name] -= unhealthy
            spare -= unhealthy
    available = new.available + sum(rs.available for rs in old)
    spare = min(spare, available - min_available)
    for rs in old:  # then available ones, as long as `min_available` remain
        reduction = min(spare, new_sizes[rs.name])
        if reduction > 0:
            new_sizes[rs.name] -= reduction
            spare -= reduction
    changes |= {rs.name: new_sizes[rs.name] for rs in old if new_sizes[rs.name] != rs.replicas}
    return changes


def recreate_step(
    limit: RolloutLimits, new: ReplicaSetSize | None, old: Sequence[ReplicaSetSize], left: int
) -> dict[str, int]:
    """Scale the old sets to zero, and the new set up once no old pod is `left`."""
    changes = {rs.name: 0 for rs in old if rs.replicas}
    if not changes and not left and new is not None and new.replicas != limit.replicas:
        changes[new.name] = limit.replicas
    return changes


def scale_proportionally(limit: RolloutLimits, parts: Sequence[ReplicaSetSize]) -> dict[str, int]:
    """Distribute a change of replicas during a rollout over the sets, in proportion to their sizes.

    `parts` is ordered newest first. The rounding remainder goes to the largest set.
    """
    allowed = limit.replicas + limit.surge if limit.replicas else 0
    total = sum(rs.replicas for rs in parts)
    remaining = allowed - total
    if not remaining:
        return {}
    # Larger sets are changed first, both when scaling up and when scaling down.
    order = sorted(parts, key=lambda rs: -rs.replicas)
    new_sizes = {rs.name: rs.replicas for rs in parts}
    for rs in order:
        if not rs.replicas or not remaining:
            continue
        allowed_before = rs.most or total
        share = _rounded(rs.replicas * allowed / allowed_before) - rs.replicas
        # A share has the sign of what remains to be distributed, and is no larger.
        share = max(min(share, remaining), 0) if remaining > 0 else min(max(share, remaining), 0)
        new_sizes[rs.name] += share
        remaining -= share
    first = order[0].name
    new_sizes[first] = max(0, new_sizes[first] + remaining)
    return {rs.name: new_sizes[rs.name] for rs in parts if new_sizes[rs.name] != rs.replicas}


def _rounded(value: float) -> int:
    return math.floor(value + 0.5)


HASH_LABEL = "pod-template-hash"
REVISION = "deployment.kubernetes.io/revision"
_HISTORY = "deployment.kubernetes.io/revision-history"
_DESIRED = "deployment.kubernetes.io/desired-replicas"
_MAX_REPLICAS = "deployment.kubernetes.io/max-replicas"
_ANNOTATIONS_TO_SKIP = {
    REVISION,
    _HISTORY,
    _DESIRED,
    _MAX_REPLICAS,
    "kubectl.kubernetes.io/last-applied-configuration",
}


def _without_hash(template: Json) -> dict[str, Any]:
    """Return a template without its pod-template-hash label, for comparison."""
    metadata = template.get("metadata") or {}
    labels = {
        name: text for name, text in (metadata.get("labels") or {}).items() if name != HASH_LABEL
    }
    rest = {name: text for name, text in metadata.items() if text and name != "labels"}
    return {"labels": labels, "about": rest, "spec": template.get("spec")}


def current_set(deployment: Json, sets: Sequence[Object]) -> Object | None:
    """Return the oldest ReplicaSet that has the Deployment's current template, or None."""
    template = _without_hash(deployment["spec"]["template"])
    matching = [rs for rs in sets if _without_hash(rs.value["spec"]["template"]) == template]
    return min(matching, key=lambda rs: rs.created, default=None)


def revision_of(replica_set: Json) -> int:
    """Return a ReplicaSet's revision number, or 0 if it has none yet."""
    text = annotations_of(replica_set).get(REVISION, "")
    return int(text) if text.isdecimal() else 0


def sizes(replica_set: Json) -> tuple[int | None, int]:
    """Return the Deployment's replicas, without and with surge, when this set was last scaled."""
    annotations = annotations_of(replica_set)
    desired, maximum = annotations.get(_DESIRED, ""), annotations.get(_MAX_REPLICAS, "")
    return int(desired) if desired.isdecimal() else None, int(maximum) if maximum.isdecimal() else 0


def annotations_for(
    deployment: Json, known: Json | None, revision: int, replicas: int, most: int
) -> dict[str, str]:
    """Return a ReplicaSet's annotations: the Deployment's, plus the revision and replica counts."""
    before = dict((known or {}).get("metadata", {}).get("annotations") or {})
    inherited = annotations_of(deployment)
    result = before | {
        name: text for name, text in inherited.items() if name not in _ANNOTATIONS_TO_SKIP
    }
    old = revision_of(known) if known is not None else 0
    if old < revision:
        result[REVISION] = str(revision)
        if old:  # it was current before, so this is a rollback
            result[_HISTORY] = ",".join(filter(None, (before.get(_HISTORY), str(old))))
    return result | {_DESIRED: str(replicas), _MAX_REPLICAS: str(most)}


def free_hash(view: View, deployment: Json) -> tuple[str, int]:
    """Return an unused hash for the current template, and the resulting collision count."""
    metadata = deployment["metadata"]
    collisions = int((deployment.get("status") or {}).get("collisionCount") or 0)
    text = json.dumps(_without_hash(deployment["spec"]["template"]), sort_keys=True)
    while True:
        name = text_hash(f"{text} {collisions or ''}")
        key = f"replicasets.apps/{metadata['namespace']}/{metadata['name']}-{name}"
        if view.get(key) is None:
            return name, collisions
        collisions += 1


def new_set(deployment: Json, name_hash: str, replicas: int, notes: Json) -> dict[str, Any]:
    """Build the ReplicaSet for a Deployment's current template."""
    metadata, spec = deployment["metadata"], deployment["spec"]
    template = spec["template"]
    template_metadata = template.get("metadata") or {}
    labels = {**(template_metadata.get("labels") or {}), HASH_LABEL: name_hash}
    selector = spec.get("selector") or {}
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{metadata['name']}-{name_hash}",
            "namespace": metadata["namespace"],
            "labels": labels,
            "annotations": dict(notes),
            "ownerReferences": [controller_reference(deployment)],
        },
        "spec": {
            "replicas": replicas,
            **(
                {"minReadySeconds": min_ready_s}
                if (min_ready_s := spec.get("minReadySeconds"))
                else {}
            ),
            "selector": {
                **selector,
                "matchLabels": {**(selector.get("matchLabels") or {}), HASH_LABEL: name_hash},
            },
            "template": {**template, "metadata": {**template_metadata, "labels": labels}},
        },
    }


def surplus_history(deployment: Json, old: Sequence[Object]) -> list[Object]:
    """Return the old, empty ReplicaSets that exceed revisionHistoryLimit, oldest first."""
    history_limit = deployment["spec"].get("revisionHistoryLimit")
    if history_limit is None:
        return []
    idle = [
        rs
        for rs in old
        if not rs.value["spec"].get("replicas")
        and not (rs.value.get("status") or {}).get("replicas")
        and not rs.value["metadata"].get("deletionTimestamp")
    ]
    idle.sort(key=lambda rs: revision_of(rs.value))
    return idle[: max(0, len(idle) - int(history_limit))]


_NO_DEADLINE = 2**31 - 1


def _sum(sets: Sequence[Object], field: str) -> int:
    return sum(int((rs.value.get("status") or {}).get(field) or 0) for rs in sets)


def _deadline_s(deployment: Json) -> int | None:
    deadline = deployment["spec"].get("progressDeadlineSeconds")
    return None if deadline in (None, _NO_DEADLINE) else int(deadline)


def is_complete(deployment: Json, status: Json) -> bool:
    """Return whether all desired replicas are up to date and available, and no old ones remain."""
    desired = int(deployment["spec"].get("replicas", 1))
    counts = [int(status.get(name) or 0) for name in _COMPLETE]
    observed_generation = int(status.get("observedGeneration") or 0)
    return counts == [desired] * 3 and observed_generation >= int(
        deployment["metadata"].get("generation") or 0
    )


_COMPLETE = ("updatedReplicas", "replicas", "availableReplicas")


def deployment_status(
    deployment: Json,
    sets: Sequence[Object],
    current: Object | None,
    limit: RolloutLimits,
    now: float,
    *,
    collisions: int = 0,
    made: str = "",
    scaling: bool = False,
) -> dict[str, Any]:
    """Compute a Deployment's new status. A value of None removes the field.

    `made` is the name of a ReplicaSet that this reconciliation creates. Progress is not checked
    while the Deployment is paused or only `scaling`.
    """
    old_status = deployment.get("status") or {}
    current_sets = [current] if current is not None else []
    total, available = _sum(sets, "replicas"), _sum(sets, "availableReplicas")
    desired = sum(int(rs.value["spec"].get("replicas", 1)) for rs in sets)
    status: dict[str, Any] = {
        "observedGeneration": deployment["metadata"].get("generation"),
        "replicas": total or None,
        "updatedReplicas": _sum(current_sets, "replicas") or None,
        "readyReplicas": _sum(sets, "readyReplicas") or None,
        "availableReplicas": available or None,
        "unavailableReplicas": max(0, desired - available) or None,
        "collisionCount": collisions or old_status.get("collisionCount"),
    }
    conditions: Sequence[Json] = conditions_of(old_status)
    enough = available >= limit.replicas - limit.unavailable
    conditions = with_condition(
        conditions,
        "Available",
        "True" if enough else "False",
        now,
        reason="MinimumReplicasAvailable" if enough else "MinimumReplicasUnavailable",
        message="Deployment has minimum availability."
        if enough
        else "Deployment does not have minimum availability.",
        updated=True,
    )
    if _deadline_s(deployment) is None:
        conditions = without_condition(conditions, "Progressing")
    else:
        name = made or (current.value["metadata"]["name"] if current is not None else "")
        conditions = _progressing(
            deployment, status, conditions, name, now, made=bool(made), scaling=scaling
        )
    failure = next(
        (
            replica_failure
            for rs in (*current_sets, *sets)
            if (replica_failure := condition(rs.value.get("status"), "ReplicaFailure")) is not None
        ),
        None,
    )
    conditions = without_condition(conditions, "ReplicaFailure")
    if failure is not None:
        conditions.append({**failure, "lastUpdateTime": failure.get("lastTransitionTime")})
    status["conditions"] = conditions
    return status


def _progressing(
    deployment: Json,
    status: Json,
    conditions: Sequence[Json],
    name: str,
    now: float,
    *,
    made: bool,
    scaling: bool,
) -> Sequence[Json]:
    progressing = condition({"conditions": conditions}, "Progressing")
    reason = (progressing or {}).get("reason")

    def set_progressing(value: str, why: str, message: str) -> Sequence[Json]:
        return with_condition(
            conditions, "Progressing", value, now, reason=why, message=message, updated=True
        )

    if deployment["spec"].get("paused"):
        if reason in ("ProgressDeadlineExceeded", "DeploymentPaused"):
            return conditions
        return set_progressing("Unknown", "DeploymentPaused", "Deployment is paused")
    if reason == "DeploymentPaused":
        return set_progressing("Unknown", "DeploymentResumed", "Deployment is resumed")
    if made:
        return set_progressing("True", "NewReplicaSetCreated", f'Created new replica set "{name}"')
    if progressing is None and name:
        return set_progressing("True", "FoundNewReplicaSet", f'Found new replica set "{name}"')
    is_all_updated = (status.get("replicas") or 0) == (status.get("updatedReplicas") or 0)
    if scaling or (is_all_updated and reason == "NewReplicaSetAvailable"):
        return conditions
    subject = f'ReplicaSet "{name}"' if name else f'Deployment "{deployment["metadata"]["name"]}"'
    if is_complete(deployment, status):
        return set_progressing(
            "True", "NewReplicaSetAvailable", f"{subject} has successfully progressed."
        )
    if _has_progressed(deployment.get("status") or {}, status):
        updated_conditions = set_progressing(
            "True", "ReplicaSetUpdated", f"{subject} is progressing."
        )
        # Each step restarts the deadline, even if the message is unchanged.
        return [
            {**entry, "lastUpdateTime": stamp(now)} if entry["type"] == "Progressing" else entry
            for entry in updated_conditions
        ]
    deadline = deadline_at(deployment, conditions)
    if deadline is not None and deadline <= now:
        return set_progressing(
            "False", "ProgressDeadlineExceeded", f"{subject} has timed out progressing."
        )
    return conditions


def _has_progressed(before: Json, after: Json) -> bool:
    def count(status: Json, field: str) -> int:
        return int(status.get(field) or 0)

    old = [
        count(status, "replicas") - count(status, "updatedReplicas") for status in (before, after)
    ]
    return old[1] < old[0] or any(
        count(after, field) > count(before, field)
        for field in ("updatedReplicas", "readyReplicas", "availableReplicas")
    )


def deadline_at(deployment: Json, conditions: Sequence[Json]) -> float | None:
    """Return when a stalled rollout exceeds its progress deadline, or None if none applies."""
    limit_s = _deadline_s(deployment)
    progressing = condition({"conditions": conditions}, "Progressing")
    if limit_s is None or progressing is None or deployment["spec"].get("paused"):
        return None
    if progressing.get("reason") in ("NewReplicaSetAvailable", "ProgressDeadlineExceeded"):
        return None
    return seconds_of(progressing.get("lastUpdateTime")) + limit_s + 1


class DeploymentController:
    """The controller that creates and scales each Deployment's ReplicaSets. It never
    writes pods.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "replicasets.apps": {"controller": owned_by, "orphan": orphan_in},
        "pods": {"controller": owned_by},
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith("deployments.apps/"):
            return [update.key]
        if update.key.startswith("replicasets.apps/"):
            return affected_owners(view, update, "deployments.apps")
        if update.key.startswith("pods/") and update.now is None:
            return self._recreate_owner_of(view, update)
        return ()

    def _recreate_owner_of(self, view: View, update: Update) -> Iterator[str]:
        """Yield a deleted pod's Deployment if its strategy is Recreate, which waits for the old
        pods.
        """
        owner = controller_key(update.before.value) if update.before is not None else ""
        replica_set = view.value(owner) if owner.startswith("replicasets.apps/") else None
        key = controller_key(replica_set) if replica_set is not None else ""
        deployment = view.value(key) if key.startswith("deployments.apps/") else None
        if deployment is not None and _strategy(deployment) == "Recreate":
            yield key

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        deployment = view.get(key)
        if deployment is None:
            return Outcome()
        sets, writes = claim_children(view, deployment, "replicasets.apps")
        return _Rollout(view, deployment, sets, now).decide(writes)


def _strategy(deployment: Json) -> str:
    return str((deployment["spec"].get("strategy") or {}).get("type") or "RollingUpdate")


def _limits(deployment: Json) -> RolloutLimits:
    """Return a Deployment's rollout limits. With Recreate, it is Available only with all pods."""
    replicas = int(deployment["spec"].get("replicas", 1))
    if _strategy(deployment) == "Recreate":
        return RolloutLimits(replicas, 0, 0)
    rules = (deployment["spec"].get("strategy") or {}).get("rollingUpdate") or {}
    return resolve_limits(
        replicas, rules.get("maxSurge", "25%"), rules.get("maxUnavailable", "25%")
    )


class _Rollout:
    """One reconciliation of a Deployment."""

    def __init__(self, view: View, found: Object, sets: Sequence[Object], now: float) -> None:
        self.view, self.deployment, self.now = view, found, now
        self.value: Json = found.value
        self.sets = sets
        self.current = current_set(self.value, sets)
        self.old = sorted((rs for rs in sets if rs is not self.current), key=lambda rs: rs.created)
        self.limit = _limits(self.value)
        self.revision = max((revision_of(rs.value) for rs in self.old), default=0) + 1
        self.events: list[Event] = []

    def decide(self, writes: list[Write]) -> Outcome:
        value = self.value
        paused = bool(value["spec"].get("paused"))
        created_name, collisions, scaling = "", 0, False
        if not value["metadata"].get("deletionTimestamp"):
            scaling = self._is_scaling_event()
            if paused or scaling:
                writes += self._scale_writes(self._scale_proportionally())
            elif self.current is None:
                new, collisions, creation_writes = self._create_replica_set()
                created_name = new["metadata"]["name"] if new is not None else ""
                writes += creation_writes
            else:
                writes += self._scale_writes(self._step(self._size_of(self.current)))
            if paused or is_complete(value, value.get("status") or {}):
                writes += [
                    Write(rs.key, None, rs.revision) for rs in surplus_history(value, self.old)
                ]
        status = deployment_status(
            value, self.sets, self.current, self.limit, self.now,
            collisions=collisions, made=created_name, scaling=scaling,
        )  # fmt: skip
        extra_fields: Json = {}
        if created_name or self.current is not None:
            current_revision = revision_of(self.current.value) if self.current is not None else 0
            extra_fields = {
                "metadata": {"annotations": {REVISION: str(max(current_revision, self.revision))}}
            }
        writes += status_write(self.deployment, status, **extra_fields)
        return Outcome(writes, deadline_at(value, status["conditions"]), self.events)

    # -- sizes -------------------------------------------------------------------------------------

    def _is_scaling_event(self) -> bool:
        """Return whether the Deployment's replicas changed since its ReplicaSets were last
        scaled.
        """
        desired = [sizes(rs.value)[0] for rs in self.sets if rs.value["spec"].get("replicas")]
        return any(size is not None and size != self.limit.replicas for size in desired)

    def _size_of(self, replica_set: Object) -> ReplicaSetSize:
        """Return a ReplicaSet's size. A pod counts as available only if the set's status agrees."""
        # An old set keeps its own minReadySeconds: a larger one would make its pods look unhealthy.
        owner = self.value if replica_set is self.current else replica_set.value
        min_ready_s = int(owner["spec"].get("minReadySeconds") or 0)
        pods = self.view.by("pods", "controller", replica_set.value["metadata"].get("uid", ""))
        serving = sum(
            is_active(pod.value) and is_available(pod.value, min_ready_s, self.now) for pod in pods
        )
        reported = int((replica_set.value.get("status") or {}).get("availableReplicas") or 0)
        size = int(replica_set.value["spec"].get("replicas", 1))
        return ReplicaSetSize(
            replica_set.key, size, min(size, serving, reported), sizes(replica_set.value)[1]
        )

    def _scale_proportionally(self) -> dict[str, int]:
        """Return the sizes that reach the Deployment's new replica count without advancing the
        rollout.
        """
        active = [rs for rs in self.sets if rs.value["spec"].get("replicas")]
        if len(active) <= 1:
            newest = self.current or max(self.sets, key=lambda rs: rs.created, default=None)
            only = active[0] if active else newest
            return {only.key: self.limit.replicas} if only is not None else {}
        if self.current is not None:
            size = self._size_of(self.current)
            if size.replicas == size.available == self.limit.replicas:
                return {rs.key: 0 for rs in self.old}
        if _strategy(self.value) == "Recreate":
            return {}
        active.sort(key=lambda rs: -rs.created)
        return scale_proportionally(self.limit, [self._size_of(rs) for rs in active])

    def _step(self, new: ReplicaSetSize) -> dict[str, int]:
        old = [self._size_of(rs) for rs in self.old]
        if _strategy(self.value) == "Recreate":
            return recreate_step(self.limit, new, old, self._old_pods())
        return rolling_update_step(self.limit, new, old)

    def _old_pods(self) -> int:
        return sum(
            not has_ended(pod.value)
            for rs in self.old
            for pod in self.view.by("pods", "controller", rs.value["metadata"].get("uid", ""))
        )

    def _create_replica_set(self) -> tuple[Json | None, int, list[Write]]:
        """Create the ReplicaSet for a template that has none yet."""
        changes = self._step(ReplicaSetSize("", 0, 0))
        must_wait = _strategy(self.value) == "Recreate" and (
            changes.keys() - {""} or self._old_pods()
        )
        writes = self._scale_writes({key: size for key, size in changes.items() if key})
        if must_wait:
            return None, 0, writes
        name_hash, collisions = free_hash(self.view, self.value)
        replicas = changes.get("", 0)
        annotations = annotations_for(self.value, None, self.revision, *self._sizes())
        new = new_set(self.value, name_hash, replicas, annotations)
        if replicas:
            self._record_scaling_event(new, replicas)
        return new, collisions, [Write(key_of("replicasets.apps", new), new, NEW), *writes]

    def _sizes(self) -> tuple[int, int]:
        return self.limit.replicas, self.limit.replicas + self.limit.surge

    def _scale_writes(self, changes: Mapping[str, int]) -> list[Write]:
        """Return the writes that scale the ReplicaSets and annotate them with the desired replicas.

        The current set also gets the Deployment's annotations, revision and minReadySeconds.
        """
        writes = []
        for replica_set in self.sets:
            before = int(replica_set.value["spec"].get("replicas", 1))
            size = changes.get(replica_set.key, before)
            fields: dict[str, Any] = {}
            spec: dict[str, Any] = {}
            if size != before:
                spec["replicas"] = size
                self._record_scaling_event(replica_set.value, size, before)
            if size or replica_set is self.current:
                is_current = replica_set is self.current
                annotations = annotations_for(
                    self.value if is_current else {"metadata": {}},
                    replica_set.value,
                    self.revision if is_current else 0,
                    *self._sizes(),
                )
                if annotations != replica_set.value["metadata"].get("annotations"):
                    fields["metadata"] = {"annotations": annotations}
            min_ready_s = self.value["spec"].get("minReadySeconds") or None
            if replica_set is self.current and min_ready_s != (
                replica_set.value["spec"].get("minReadySeconds") or None
            ):
                spec["minReadySeconds"] = min_ready_s
            if spec:
                fields["spec"] = spec
            if fields:
                writes.append(Write(replica_set.key, fields))
        return writes

    def _record_scaling_event(self, replica_set: Json, size: int, before: int = 0) -> None:
        direction, name = "up" if size > before else "down", replica_set["metadata"]["name"]
        message = f"Scaled {direction} replica set {name} from {before} to {size}"
        self.events.append(Event(self.deployment.key, "ScalingReplicaSet", message))
