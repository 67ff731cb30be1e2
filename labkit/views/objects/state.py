"""The objects of a workload at each moment, with their owners and the latest change."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from labkit.base.types import JsonDict

__all__ = ["Moment", "kind_of", "moments", "pod_status_label"]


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
}
_RELATED_RESOURCES = ("services", "endpoints", "persistentvolumeclaims", "configmaps", "secrets")
"""Resources that are related to a workload but not owned by it."""
_ACTORS = {
    "kubectl-client-side-apply": "kubectl apply",
    "kubectl": "kubectl apply --server-side",
    "default-scheduler": "the scheduler",
}


class Moment(NamedTuple):
    """A snapshot of the objects by UID, valid from one revision on."""

    revision: int
    at: float
    say: str
    objects: Mapping[str, JsonDict]
    changed: str = ""
    """The UID of the object that the caption describes."""
    around: Mapping[str, JsonDict] = {}
    """By key: Services that lead to the pods, and what the pods use."""

    @property
    def clock(self) -> str:
        """Format a time of day to a tenth of a second."""
        return time.strftime("%H:%M:%S", time.localtime(self.at)) + f".{int(self.at * 10) % 10}"


def kind_of(record: Mapping[str, Any]) -> str:
    """Return the Kubernetes kind of a record."""
    return _KINDS.get(record["key"].split("/")[0], "object")


def name_of(record: Mapping[str, Any]) -> str:
    """Return a record's name without its namespace."""
    return str(record["key"].rpartition("/")[2])


def actor_of(record: Mapping[str, Any]) -> str:
    """Return the display name of the component that made a change."""
    by = str(record["by"])
    if by in _ACTORS:
        return _ACTORS[by]
    if by.startswith("kubectl-"):
        return by.replace("-", " ", 1)
    if by.startswith("kubelet "):
        return f"the kubelet of {by.removeprefix('kubelet ')}"
    return f"the {by.replace('-', ' ')}" if by.endswith("-controller") else by


def pod_status_label(pod: Mapping[str, Any]) -> str:
    """Return a short status label for a pod."""
    facts = pod["facts"]
    if pod["is_ending"]:
        return "ending"
    trouble = [
        container["why"] for container in facts["containers"] if container["state"] == "waiting"
    ]
    trouble = [why for why in trouble if why not in ("", "ContainerCreating", "PodInitializing")]
    if trouble:
        return str(trouble[0])
    if facts["why"]:
        return str(facts["why"])
    if facts["phase"] in ("Pending", "Running"):
        for container in facts["containers"]:
            if container["state"] == "terminated" and container["why"] not in ("", "Completed"):
                return str(container["why"])
    if facts["phase"] == "Running":
        return "ready" if facts["ready"] else "running"
    if facts["phase"] == "Pending":
        return "starting" if facts["node"] else "no node yet"
    return str(facts["phase"]).lower()


def moments(past: Mapping[str, Any]) -> Iterator[Moment]:
    """Yield each moment with a visible change, oldest first."""
    related = past.get("around") or {"first": (), "changes": ()}
    objects: dict[str, JsonDict] = {record["uid"]: record for record in past["first"]}
    around: dict[str, JsonDict] = {record["key"]: record for record in related["first"]}
    changes = sorted(
        (*past["changes"], *related["changes"]), key=lambda record: int(record["revision"])
    )
    if objects or not changes:
        began = changes[0]["stored_at"] if changes else time.time()
        say = "The oldest recorded state."
        yield Moment(past["revision"], began, say, dict(objects), "", dict(around))
    for change in changes:
        is_related = change["key"].partition("/")[0] in _RELATED_RESOURCES
        name = change["key" if is_related else "uid"]
        current = around if is_related else objects
        before = current.get(name)
        if change["verb"] in ("deleted", "left"):
            current.pop(name, None)
        else:
            current[name] = change
        say = _sentence(change, before)
        if say and (objects or not is_related):
            yield Moment(change["revision"], change["stored_at"], say, dict(objects),
                         change["uid"], dict(around))  # fmt: skip


def _sentence(now: JsonDict, before: JsonDict | None) -> str:
    """Describe a change, or return an empty string if it is not visible."""
    subject = f"{kind_of(now)} {name_of(now)}"
    actor = actor_of(now)
    by = f" ({actor})" if actor else ""
    if kind_of(now) == "Endpoints":
        return _endpoints(now, before)
    if now["verb"] == "deleted":
        return f"{subject} is gone{by}."
    if now["verb"] == "left" or (before is None and "selector" in now["facts"]
                                 and now["verb"] == "changed"):  # fmt: skip
        return f"{subject} selects other pods{by}."
    if before is None:
        return f"{subject} is created{by}."
    if now["is_ending"] and not before["is_ending"]:
        return f"{subject} is terminating{by}."
    if now["facts"] == before["facts"]:
        return ""
    if now["key"].partition("/")[0] in _RELATED_RESOURCES:
        description = _describe_related_change(now, before)
    else:
        description = (
            _describe_pod_change(now, before)
            if kind_of(now) == "Pod"
            else _describe_workload_change(now, before)
        )
    return f"{subject} {description}{by}." if description else ""


def _describe_pod_change(now: JsonDict, before: JsonDict) -> str:
    facts, old = now["facts"], before["facts"]
    if facts["node"] != old["node"]:
        return f"is assigned to {facts['node']}"
    if facts["ready"] != old["ready"]:
        return "is ready" if facts["ready"] else "is no longer ready"
    if pod_status_label(now) != pod_status_label(before):
        return f"is {pod_status_label(now)}" if not now["is_ending"] else ""
    restarts = [
        sum(container["restarts"] for container in pod_facts["containers"])
        for pod_facts in (facts, old)
    ]
    if restarts[0] > restarts[1]:
        return f"has a container that restarted for the {_nth(restarts[0])} time"
    return "" if facts["containers"] == old["containers"] else "has a changed container status"


def _endpoints(now: JsonDict, before: JsonDict | None) -> str:
    there = len(now["facts"]["ready"]) if now["verb"] != "deleted" else 0
    if there == (len(before["facts"]["ready"]) if before is not None else 0):
        return ""
    pods = f"{there} ready pod{'' if there == 1 else 's'}" if there else "no pod"
    return f"Service {name_of(now)} leads to {pods}."


def _describe_related_change(now: JsonDict, before: JsonDict) -> str:
    facts, old = now["facts"], before["facts"]
    if "selector" in facts:
        return "selects other pods" if facts["selector"] != old["selector"] else ""
    if "phase" in facts:
        return f"is {facts['phase']}" if facts["phase"] != old["phase"] else ""
    return f"has {facts['keys']} keys, not {old['keys']}"


def _nth(number: int) -> str:
    return {1: "first", 2: "second", 3: "third"}.get(number, f"{number}th")


def _describe_workload_change(now: JsonDict, before: JsonDict) -> str:
    facts, old = now["facts"], before["facts"]
    if facts["images"] != old["images"]:
        return f"has a new template: {', '.join(facts['images'])}"
    if facts["wanted"] != old["wanted"]:
        return f"is scaled from {old['wanted']} to {facts['wanted']} pods"
    if facts["is_paused"] != old["is_paused"]:
        return "is paused" if facts["is_paused"] else "is resumed"
    if facts["generation"] != old["generation"]:
        return "has a new template" if facts["rollout"] == old["rollout"] else ""
    if facts["ready"] != old["ready"]:
        return f"counts {facts['ready']} ready pods"
    return ""
