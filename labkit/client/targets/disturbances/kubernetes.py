"""The disturbances of a Kubernetes workload."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus

from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client import LabClient
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError
from labkit.client.targets.disturbances.field_owners import FIELD_MANAGER, owners_of, with_owners
from labkit.client.targets.disturbances.kube_objects import MERGE, ObjectChanges
from labkit.client.targets.disturbances.kube_release import RESTARTED_AT, KubeRelease
from labkit.client.targets.disturbances.probes import pod_tolerance_s
from labkit.client.targets.disturbances.versions import Version
from labkit.client.targets.disturbances.workload import (
    BLOCKED_S,
    RESTORE_S,
    ClusterWorkload,
    NotApplicable,
    Plan,
    Release,
    field_of,
)
from labkit.load.record import Replica

_ATTEMPTS = 20
_NODES = "/api/v1/nodes"
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


class KubeWorkload(ClusterWorkload):
    """A Deployment, a StatefulSet, a DaemonSet or a Pod, in the lab's cluster or in another."""

    def __init__(
        self, client: KubeClient, namespace: str, name: str, lab: LabClient | None, sender: str
    ) -> None:
        """`name` is such as `statefulset/db`."""
        super().__init__(
            "kubernetes" if lab else client.context.server, lab, sender, client.selection.paths
        )
        self._client, self._namespace, self._name = client, namespace, name
        self._kind, _, own_name = name.partition("/")
        self._pods = f"/api/v1/namespaces/{namespace}/pods"
        apps = f"/apis/apps/v1/namespaces/{namespace}"
        revisions = "replicasets" if self._kind == "deployment" else "controllerrevisions"
        self._revisions, self._path = f"{apps}/{revisions}", f"{apps}/{self._kind}s/{own_name}"

    def _require_controller(self, *, is_scalable: bool = False) -> None:
        if self._kind == "pod":
            raise NotApplicable("nothing would replace a Pod that has no controller")
        if is_scalable and self._kind == "daemonset":
            raise NotApplicable("a DaemonSet keeps one Pod on each node")

    def _require_restart(self, replica: Replica) -> None:
        pod = self._client.get(f"{self._pods}/{replica.object_name}")
        if pod["spec"].get("restartPolicy") == "Never":
            raise NotApplicable("nothing would restart a Pod whose `restartPolicy` is Never")

    def plan_crash(self, replicas: Sequence[Replica]) -> Plan:
        self._require_restart(replicas[0])
        return super().plan_crash(replicas)

    def plan_node(self, replicas: Sequence[Replica], store_nodes: Collection[str]) -> Plan:
        self._require_restart(replicas[0])
        return super().plan_node(replicas, store_nodes)

    def close(self) -> None:
        self._client.close()

    def plan_delete(self, replicas: Sequence[Replica]) -> Plan:
        self._require_controller()
        name = max(replicas, key=lambda replica: replica.crashes).object_name

        def delete() -> None:
            self._client.request("DELETE", f"{self._pods}/{name}")

        return Plan(f"delete Pod {name}", delete)

    def plan_drain(self, replicas: Sequence[Replica]) -> Plan:
        """Plan a drain that evicts only this workload's Pods: others may hold the user's data."""
        self._require_controller(is_scalable=True)
        node = self._busiest_node(replicas, {})
        others = [item for item in self._nodes() if item["metadata"]["name"] != node]
        if not any(_accepts_pods(item) for item in others):
            raise NotApplicable("no other node accepts Pods")

        def drain() -> str | None:
            what = f"the scheduling on {node}"
            self._set(what, f"{_NODES}/{node}", ("spec", "unschedulable"), value=True)
            for replica in replicas:
                if replica.node == node and (problem := self._evict(replica.object_name)):
                    return problem
            return None

        return Plan(f"drain {node}", drain)

    def _evict(self, pod: str) -> str:
        """Evict a Pod as soon as that is allowed. Return the problem if it never is."""
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        deadline = time.monotonic() + BLOCKED_S
        while time.monotonic() < deadline:
            try:
                self._client.request("POST", f"{self._pods}/{pod}/eviction", body=body)
            except KubeError as error:
                if error.code == HTTPStatus.TOO_MANY_REQUESTS:
                    time.sleep(1)
                    continue
                if error.code != HTTPStatus.NOT_FOUND:
                    raise
            return ""
        return (
            f"a PodDisruptionBudget refused to evict {pod} for {BLOCKED_S:g} s. Its `minAvailable` "
            "or `maxUnavailable` must let one Pod go, and another node must have room for that Pod"
        )

    def plan_rollout(self, _replicas: Sequence[Replica]) -> Plan:
        self._require_controller()
        spec = self._client.get(self._path)["spec"]
        if spec.get("paused"):
            raise NotApplicable("the Deployment is paused")
        if field_of(spec, ("updateStrategy", "type")) == "OnDelete":
            raise NotApplicable("its `updateStrategy` is OnDelete")

        def restart() -> None:
            stamp = micro_stamp(time.time())
            what = f"the revisions of {self._name}"
            self.journal.add("revision", what, path=self._revisions, stamp=stamp)
            self._set(f"the template of {self._name}", self._path, RESTARTED_AT, stamp)

        return Plan("replace every Pod", restart)

    def plan_stop(self, _replicas: Sequence[Replica]) -> Callable[[], None]:
        self._require_controller(is_scalable=True)
        policy = ("spec", "persistentVolumeClaimRetentionPolicy", "whenScaled")
        if field_of(self._client.get(self._path), policy) == "Delete":
            raise NotApplicable("scaling it to 0 would delete its claims (`whenScaled: Delete`)")
        return lambda: self._scale(0)

    def plan_scale(self, replicas: Sequence[Replica]) -> Plan:
        self._require_controller(is_scalable=True)
        return super().plan_scale(replicas)

    def plan_replace(self, replicas: Sequence[Replica]) -> Callable[[], object]:
        if self._lab is None:  # it may have other users
            return self.plan_rollout(replicas).perform
        self._require_controller()

        def delete() -> None:
            for replica in replicas:
                self._client.request("DELETE", f"{self._pods}/{replica.object_name}")

        return delete

    def plan_release(self, version: Version, workloads: Mapping[str, Sequence[Replica]]) -> Release:
        return KubeRelease(self._client, self.journal, self._namespace, version).plan(workloads)

    def tolerance_s(self, replicas: Sequence[Replica]) -> float:
        names, now = {replica.object_name for replica in replicas}, time.time()
        pods = self._client.get(self._pods)["items"]
        own = [pod for pod in pods if pod["metadata"]["name"] in names]
        return max((pod_tolerance_s(pod, now) for pod in own), default=0.0)

    def probe_kills(self) -> Counter[str]:
        kills, own_name = Counter[str](), self._name.partition("/")[2]
        with suppress(KubeError):  # without the events, a restart is reported as an exit
            path = f"/api/v1/namespaces/{self._namespace}/events"
            for event in self._client.get(path, fieldSelector="reason=Killing")["items"]:
                pod = event["involvedObject"]["name"]
                if pod.startswith(own_name) and "failed liveness probe" in event.get("message", ""):
                    kills[pod] += field_of(event, ("series", "count")) or event.get("count") or 1
        return kills

    def _scale(self, count: int) -> None:
        what = f"the replicas of {self._name}"
        self._set(what, self._path, ("spec", "replicas"), count)

    def _nodes(self) -> list[JsonDict]:
        try:
            return list(self._client.get(_NODES)["items"])
        except KubeError as error:
            if error.code == HTTPStatus.FORBIDDEN:
                raise NotApplicable("you may not list the nodes") from None
            raise

    def _vital(self) -> dict[str, str]:
        metadata = [node["metadata"] for node in self._nodes()]
        planes = [item["name"] for item in metadata if _CONTROL_PLANE in item.get("labels", {})]
        return dict.fromkeys(planes, "the control plane needs") if len(planes) < 3 else {}

    def _is_node_ready(self, name: str) -> bool:
        taints = self._client.get(f"{_NODES}/{name}")["spec"].get("taints") or ()
        return not any(taint["key"].endswith(("/unreachable", "/not-ready")) for taint in taints)

    def _set(self, what: str, path: str, field: Sequence[str], value: object) -> None:
        obj = self._client.get(path)
        self.journal.add(
            "field", what, path=path, uid=obj["metadata"]["uid"], field=field,
            before=field_of(obj, field), after=value, owners=owners_of(obj, field),
        )  # fmt: skip
        self._patch(path, field, value)

    def _patch(self, path: str, field: Sequence[str], value: object) -> None:
        for key in reversed(field):
            value = {key: value}
        query = {"fieldManager": FIELD_MANAGER}
        self._client.request("PATCH", path, query, value, content=MERGE)

    def _undo(self, entry: JsonDict) -> None:
        try:
            if entry["kind"] == "revision":
                wait_until(lambda: self._remove_revision(entry), RESTORE_S, every_s=0.5)
                return
            if entry["kind"] in ("object", "created"):
                ObjectChanges(self._client, self.journal).undo(entry)
                return
            obj, field = self._client.get(entry["path"]), tuple(entry["field"])
            if obj["metadata"]["uid"] != entry["uid"]:
                return
            if field_of(obj, field) == entry["after"]:
                is_added_annotation = field == RESTARTED_AT and entry["before"] is None
                if is_added_annotation and len(field_of(obj, field[:-1])) == 1:
                    field = field[:-1]  # leave no empty map
                self._patch(entry["path"], field, entry["before"])
            self._return_field(entry)
        except KubeError as error:
            if error.code != HTTPStatus.NOT_FOUND:
                raise

    def _return_field(self, entry: JsonDict) -> None:
        """Give a restored field back to its managers, whose next apply would else be a conflict."""
        for attempts_left in reversed(range(_ATTEMPTS)):
            metadata = self._client.get(entry["path"])["metadata"]
            entries = metadata.get("managedFields") or []
            restored = with_owners(entries, entry["field"], entry.get("owners", ()))
            if restored == entries:
                return
            patch = {"resourceVersion": metadata["resourceVersion"], "managedFields": restored}
            try:
                self._patch(entry["path"], ["metadata"], patch)
                return
            except KubeError as error:
                if not attempts_left or error.code != HTTPStatus.CONFLICT:
                    raise

    def _remove_revision(self, entry: JsonDict) -> bool:
        """Delete the rollout's revision once it has no Pods, or `rollout undo` would choose it."""
        for revision in self._client.get(entry["path"])["items"]:
            if field_of(revision.get("data", revision), RESTARTED_AT) == entry["stamp"]:
                if self._has_pods(revision):
                    return False
                self._client.request("DELETE", f"{entry['path']}/{revision['metadata']['name']}")
        return True

    def _has_pods(self, revision: JsonDict) -> bool:
        """Return whether a ReplicaSet wants Pods, or a ControllerRevision still has some."""
        if "data" not in revision:
            return bool(revision["spec"]["replicas"])
        metadata = revision["metadata"]
        pods = self._client.get(f"/api/v1/namespaces/{metadata['namespace']}/pods")["items"]
        hashes = {labels_of(pod).get("controller-revision-hash") for pod in pods}
        return not hashes.isdisjoint({metadata["name"], metadata["name"].rpartition("-")[2]})


def _accepts_pods(node: JsonDict) -> bool:
    effects = {taint["effect"] for taint in node["spec"].get("taints") or ()}
    return not node["spec"].get("unschedulable") and effects <= {"PreferNoSchedule"}
