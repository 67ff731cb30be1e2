"""The StatefulSet controller, which manages pods with stable, numbered names in order.

The claim retention policy uses ownerReferences: `whenDeleted: Delete` makes the set an owner of its
claims, and `whenScaled: Delete` makes the surplus pod their owner. The garbage collector deletes
them once that owner is gone.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import (
    has_ended,
    is_active,
    is_available,
    is_ready,
    is_ready_for_traffic,
)
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.admission.replica_limit import max_replicas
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
)
from labkit.cluster.kube.controllers.replicaset import next_available, pod_from


def claim_key(owner: Object, template: Json, number: int) -> str:
    """Return the key of the claim for one pod and one claim template, such as `data-db-0`."""
    metadata = owner.value["metadata"]
    name = f"{template['metadata']['name']}-{metadata['name']}-{number}"
    return f"persistentvolumeclaims/{metadata['namespace']}/{name}"


def claim_owners(owner: Object, pod: Object | None) -> list[Json]:
    """Return a claim's owners under the retention policy. `pod` is a pod that a scale-down
    removes.
    """
    policy = owner.value["spec"].get("persistentVolumeClaimRetentionPolicy") or {}
    if pod is not None and policy.get("whenScaled") == "Delete":
        return [_reference("v1", "Pod", pod)]
    if policy.get("whenDeleted") == "Delete":
        return [_reference("apps/v1", "StatefulSet", owner)]
    return []


def _reference(version: str, kind: str, obj: Object) -> Json:
    metadata = obj.value["metadata"]
    return {"apiVersion": version, "kind": kind, "name": metadata["name"], "uid": metadata["uid"]}


def update_claim_owners(
    view: View, owner: Object, pods: Mapping[int, Object], wanted: Sequence[int]
) -> Iterator[Write]:
    """Yield the writes that give existing claims the policy's owners. Unrelated owners are kept."""
    metadata = owner.value["metadata"]
    for template in owner.value["spec"].get("volumeClaimTemplates") or ():
        for number in sorted({*pods, *wanted}):
            pvc = view.get(claim_key(owner, template, number))
            if pvc is None:
                continue
            current = pvc.value["metadata"].get("ownerReferences") or []
            pod_name = f"{metadata['name']}-{number}"
            others = [
                ref
                for ref in current
                if (ref["kind"], ref["name"])
                not in (("StatefulSet", metadata["name"]), ("Pod", pod_name))
            ]
            condemned = None if number in wanted else pods.get(number)
            owners = [*others, *claim_owners(owner, condemned)]
            if owners != current:
                yield Write(pvc.key, {"metadata": {"ownerReferences": owners or None}})


_RESOURCE = "statefulsets.apps"
_POD_NAME = "statefulset.kubernetes.io/pod-name"
_INDEX = "apps.kubernetes.io/pod-index"


class StatefulSetController:
    """The controller for StatefulSets. It takes one step at a time unless the policy is
    Parallel.
    """

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {"controller": owned_by, "orphan": orphan_in},
        "controllerrevisions.apps": {"controller": owned_by, "orphan": orphan_in},
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith(f"{_RESOURCE}/"):
            return (update.key,)
        if update.key.startswith(("pods/", "controllerrevisions.apps/")):
            return affected_owners(view, update, _RESOURCE)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        stateful_set = view.get(key)
        if stateful_set is None:
            return Outcome()
        pods, writes = claim_children(view, stateful_set, "pods")
        if stateful_set.value["metadata"].get("deletionTimestamp"):
            return Outcome(writes)
        revision, history = current_revision(view, stateful_set)
        sync = _StatefulSetSync(stateful_set, {_ordinal(pod): pod for pod in pods}, revision, now)
        # Claims must get their owners before a pod is deleted, so that they are deleted with it.
        writes += update_claim_owners(view, stateful_set, sync.pods, sync.ordinals)
        sync.sync_pods(view)
        writes += [*history, *sync.writes]
        writes += status_write(stateful_set, sync.status())
        return Outcome(writes, next_available(stateful_set.value, pods, now), sync.events)


def _ordinal(pod: Object) -> int:
    """Return a pod's ordinal, or -1 if its name has none."""
    text = pod.key.rpartition("-")[2]
    return int(text) if text.isdecimal() else -1


class _StatefulSetSync:
    def __init__(
        self, owner: Object, pods: Mapping[int, Object], revision: str, now: float
    ) -> None:
        self.owner = owner
        self.spec: Json = owner.value["spec"]
        self.pods = pods
        self.revision = f"{owner.value['metadata']['name']}-{revision}"
        """The name of the ControllerRevision that has the current template."""
        rolling_update = (self.spec.get("updateStrategy") or {}).get("rollingUpdate") or {}
        self.partition = int(rolling_update.get("partition") or 0)
        self.now = now
        self.min_ready_s = int(self.spec.get("minReadySeconds") or 0)
        self.writes: list[Write] = []
        self.events: list[Event] = []
        first = int((self.spec.get("ordinals") or {}).get("start") or 0)
        self.ordinals = range(first, first + int(self.spec.get("replicas", 1)))

    def _is_healthy(self, pod: Object | None) -> bool:
        return (
            pod is not None
            and is_active(pod.value)
            and is_available(pod.value, self.min_ready_s, self.now)
        )

    def sync_pods(self, view: View) -> None:
        """Create the lowest missing pod, delete the highest surplus pod, then roll out updates."""
        parallel = self.spec.get("podManagementPolicy") == "Parallel"
        for ordinal in self.ordinals[: max_replicas(view.count("nodes"))]:
            pod = self.pods.get(ordinal)
            if pod is None:
                self._create_pod(view, ordinal)
            elif has_ended(pod.value):
                self._delete_pod(pod)
            if not parallel and not self._is_healthy(pod):
                return
        surplus = sorted((n for n in self.pods if n not in self.ordinals), reverse=True)
        unhealthy = [ordinal for ordinal in surplus if not self._is_healthy(self.pods[ordinal])]
        for ordinal in surplus:
            if not parallel and ordinal in unhealthy[:-1]:
                return  # an unhealthy pod waits for those below it to be healthy
            self._delete_pod(self.pods[ordinal])
            if not parallel:
                return
        self._update()

    def _update(self) -> None:
        """Replace the highest outdated pod, but only if all pods above it are healthy."""
        strategy = self.spec.get("updateStrategy") or {}
        if strategy.get("type") == "OnDelete":
            return
        for ordinal in reversed(self.ordinals):
            pod = self.pods.get(ordinal)
            if ordinal < self.partition or pod is None:
                return
            if not _is_at_revision(pod.value, self.revision):
                self._delete_pod(pod)
                return
            if not self._is_healthy(pod):
                return

    def _revision_for(self, view: View, ordinal: int) -> tuple[str, Json]:
        """Return a new pod's revision, and the set with that template: below the partition, the
        one from before the update.
        """
        owner = self.owner.value
        name = (owner.get("status") or {}).get("currentRevision", "")
        stored = view.value(f"controllerrevisions.apps/{owner['metadata']['namespace']}/{name}")
        template = (((stored or {}).get("data") or {}).get("spec") or {}).get("template")
        if ordinal >= self.partition or not template:
            return self.revision, owner
        return name, {**owner, "spec": {**self.spec, "template": template}}

    def _create_pod(self, view: View, ordinal: int) -> None:
        metadata = self.owner.value["metadata"]
        name = f"{metadata['name']}-{ordinal}"
        revision, owner = self._revision_for(view, ordinal)
        labels = {
            REVISION_HASH_LABEL: revision_label(revision),
            _POD_NAME: name,
            _INDEX: str(ordinal),
        }
        pod = pod_from(owner, name, labels=labels)
        claims = self.spec.get("volumeClaimTemplates") or ()
        volumes = [
            volume
            for volume in pod["spec"].get("volumes") or ()
            if volume["name"] not in {template["metadata"]["name"] for template in claims}
        ]
        for template in claims:
            volume_name = template["metadata"]["name"]
            key = claim_key(self.owner, template, ordinal)
            source = {"persistentVolumeClaim": {"claimName": key.rpartition("/")[2]}}
            volumes.append({"name": volume_name, **source})
            if view.get(key) is None:  # a claim outlives its pod and is reused
                labels = (self.spec["selector"].get("matchLabels")) or {}
                claim_metadata: dict[str, Any] = {
                    "namespace": metadata["namespace"],
                    "labels": {**labels_of(template), **labels},
                }
                if annotations := template["metadata"].get("annotations"):
                    claim_metadata["annotations"] = annotations
                if owners := claim_owners(self.owner, None):
                    claim_metadata["ownerReferences"] = owners
                value = {"metadata": claim_metadata, "spec": template["spec"]}
                self.writes.append(Write(key, value, NEW))
        dns_fields = {"hostname": name, "subdomain": self.spec.get("serviceName") or ""}
        spec = {**pod["spec"], **{field: text for field, text in dns_fields.items() if text}}
        if volumes:
            spec["volumes"] = volumes
        event = self._event("SuccessfulCreate", "Create", name)
        key = f"pods/{metadata['namespace']}/{name}"
        self.writes.append(Write(key, {**pod, "spec": spec}, NEW, event))

    def _delete_pod(self, pod: Object) -> None:
        writes = delete_gracefully(pod, self.now)
        self.writes += writes
        if writes:
            name = pod.value["metadata"]["name"]
            self.events.append(self._event("SuccessfulDelete", "Delete", name))

    def _event(self, reason: str, verb: str, name: str) -> Event:
        set_name = self.owner.value["metadata"]["name"]
        message = f"{verb} Pod {name} in StatefulSet {set_name} successful"
        return Event(self.owner.key, reason, message)

    def status(self) -> dict[str, Any]:
        """Compute the status: replica counts, and the current and the update revision."""
        pods = [pod.value for pod in self.pods.values()]
        updated = [pod for pod in pods if _is_at_revision(pod, self.revision)]
        old_status = self.owner.value.get("status") or {}
        name = self.revision
        is_done = len(updated) == len(pods) == len(self.ordinals) and all(
            map(is_ready_for_traffic, pods)
        )
        current = name if is_done else old_status.get("currentRevision") or name
        available = sum(is_available(pod, self.min_ready_s, self.now) for pod in pods)
        return {
            "replicas": len(pods),
            "readyReplicas": sum(map(is_ready, pods)) or None,
            "availableReplicas": available,
            "currentReplicas": sum(_is_at_revision(pod, current) for pod in pods) or None,
            "updatedReplicas": len(updated) or None,
            "currentRevision": current,
            "updateRevision": name,
            "collisionCount": 0,
            "observedGeneration": self.owner.value["metadata"].get("generation"),
        }


def revision_label(revision: str) -> str:
    """Return the label for a revision's pods: its last 63 characters, which hold the hash."""
    return revision[-63:].lstrip("-")


def _is_at_revision(pod: Json, revision: str) -> bool:
    return labels_of(pod).get(REVISION_HASH_LABEL) == revision_label(revision)
