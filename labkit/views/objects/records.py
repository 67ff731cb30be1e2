"""Reading the records of GET /v1/kube/past, each of which is one object at one revision."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.types import JsonDict

_KINDS = {
    "deployments.apps": "Deployment",
    "statefulsets.apps": "StatefulSet",
    "daemonsets.apps": "DaemonSet",
    "replicasets.apps": "ReplicaSet",
    "replicationcontrollers": "ReplicationController",
    "jobs.batch": "Job",
    "cronjobs.batch": "CronJob",
    "pods": "Pod",
    "services": "Service",
    "endpoints": "Endpoints",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "configmaps": "ConfigMap",
    "secrets": "Secret",
    "nodes": "Node",
    "leases.coordination.k8s.io": "Lease",
}
_ACTORS = {
    "kubectl-client-side-apply": "kubectl apply",
    "kubectl": "kubectl apply --server-side",
    "kubectl-labkit": "kubectl",
    "default-scheduler": "the scheduler",
    "garbage-collector": "the garbage collector",
    "labkit-control": "you",
    "labkit-churn": "the busy day",
    "labkit-referee": "the referee",
}


def kind_of(record: Mapping[str, Any]) -> str:
    """Return the Kubernetes kind of a record."""
    return _KINDS.get(record["key"].split("/")[0], "object")


def name_of(record: Mapping[str, Any]) -> str:
    """Return a record's name without its namespace."""
    return str(record["key"].rpartition("/")[2])


def actor_of(record: Mapping[str, Any]) -> str:
    """Return the display name of the component that made a change."""
    by = str(record["by"])
    if by == "kubectl" and (record["verb"] == "deleted" or record["is_ending"]):
        return "kubectl delete"  # a deletion has no field manager, only the client's name
    if by in _ACTORS:
        return _ACTORS[by]
    if by.startswith("kubectl-"):
        return by.replace("-", " ", 1)
    if by.startswith("kubelet "):
        return f"the kubelet of {by.removeprefix('kubelet ')}"
    if not by.endswith("-controller"):
        return by
    subject = by.removesuffix("-controller").replace("-", " ")
    kinds = {kind.lower(): kind for kind in _KINDS.values()}
    return f"the {kinds.get(subject, subject)} controller"


def pod_status_label(pod: Mapping[str, Any]) -> str:
    """Return a pod's state, in the words of the column STATUS of `kubectl get`."""
    facts = pod["facts"]
    if pod["is_ending"]:
        return "Terminating"
    if facts["why"]:
        return str(facts["why"])
    for container in facts["containers"]:
        if container["state"] != "running" and container["why"] not in ("", "Completed"):
            return str(container["why"])
    return "Completed" if facts["phase"] == "Succeeded" else str(facts["phase"])


def counted_pods(owner: JsonDict, objects: Mapping[str, JsonDict]) -> list[JsonDict]:
    """Return the pods that count as replicas of an object, or of the objects that it owns."""
    owners = {owner["uid"], *(uid for uid, obj in objects.items() if obj["owner"] == owner["uid"])}
    pods = []
    for obj in objects.values():
        if kind_of(obj) == "Pod" and obj["owner"] in owners and not obj["is_ending"]:
            has_ended = obj["facts"]["phase"] in ("Succeeded", "Failed")
            if not has_ended and "stray_labels" not in obj["facts"]:
                pods.append(obj)
    return pods


def node_trouble(node: JsonDict) -> str:
    """Return a word for what keeps pods away from a node, or ""."""
    if not node["facts"]["ready"]:
        return "NotReady"
    return ", ".join(taint.rpartition("/")[2] for taint in node["facts"]["taints"])
