"""The sentence for a recorded change: who made it and, where the record shows that, why."""

from __future__ import annotations

from collections.abc import Mapping

from labkit.base.types import JsonDict
from labkit.views.objects.records import (
    actor_of,
    counted_pods,
    kind_of,
    name_of,
    node_trouble,
    pod_status_label,
)

_Objects = Mapping[str, JsonDict]


def caption(now: JsonDict, before: JsonDict | None, objects: _Objects) -> str:
    """Describe a change, or return "" if it is not visible. `objects` are those before it."""
    actor, kind = actor_of(now) or "an unrecorded client", kind_of(now)
    if kind == "Lease":
        sentence = _manual_control(now)
    elif kind == "Node":
        sentence = _node(now, before, actor)
    elif kind == "Endpoints":
        sentence = _endpoints(now, before, actor, objects)
    elif kind == "Pod":
        sentence = _pod(now, before, actor, objects)
    elif announcement := _busy_day(now, before):
        sentence = announcement
    elif description := _object_change(now, before):
        sentence = f"{actor} {description}."
    else:
        sentence = ""
    is_command = sentence.startswith(("kubectl", "helm"))
    return sentence if is_command else sentence[:1].upper() + sentence[1:]


def _manual_control(lease: JsonDict) -> str:
    both = "the ReplicaSet controller and the scheduler"
    if lease["verb"] != "deleted":
        return f"You switched off {both}."
    return f"{both} are on again." if lease["is_request"] else f"You left, so {both} are on again."


def _busy_day(now: JsonDict, before: JsonDict | None) -> str:
    """Return the sentence for a new phase of a busy day. A tick of its clock has none."""
    announcement = now["facts"].get("busy_day", "")
    previous = before["facts"].get("busy_day", "") if before else ""
    if announcement == previous:
        return ""
    if not announcement:
        return "" if previous == "over" else "The busy day was called off."
    phase, _, seconds = announcement.partition(" ")
    return {
        "ready": "The busy day begins when you press Start the day.",
        "preparing": "A busy day begins when every Pod is ready. The referee sees to that.",
        "countdown": f"Every Pod is ready. The day begins in {seconds}…",
        "over": "The day is over.",
        "again": "You asked for a day.",
    }.get(phase, "")


def _node(now: JsonDict, before: JsonDict | None, actor: str) -> str:
    name = name_of(now)
    if now["verb"] == "deleted":
        return f"{actor} removed node {name}."
    if trouble := node_trouble(now):
        return f"{actor} marked node {name} as {trouble}."
    if before is None:
        return f"Node {name} joined the cluster."
    return f"{actor} made node {name} available again."


def _pod(now: JsonDict, before: JsonDict | None, actor: str, objects: _Objects) -> str:
    pod, facts = f"Pod {name_of(now)}", now["facts"]
    if now["verb"] == "left":
        return f"{actor} gave {pod} to an owner outside this picture."
    if before is None and now["verb"] == "changed":
        return f"{actor} adopted {pod}."
    if before is None:
        state = f"on {facts['node']}" if facts["node"] else "without a node"
        return f"{_reason(now, objects)}{actor} created {pod}. It is Pending, {state}."
    if now["verb"] == "deleted" and before["is_ending"]:
        stopped = "stopped the containers, and " if now["by"].startswith("kubelet") else ""
        return f"{actor} {stopped}removed {pod}."
    if now["verb"] == "deleted":
        return f"{_reason(now, objects)}{actor} removed {pod}."
    if now["is_ending"] and not before["is_ending"]:
        if now["by"] == "taint-eviction-controller":
            return f"Node {facts['node']} is tainted, so {actor} evicted {pod}. It is Terminating."
        uncounted = " It no longer counts." if now["owner"] in objects else ""
        return f"{_reason(now, objects)}{actor} marked {pod} as Terminating.{uncounted}"
    return "" if now["is_ending"] else _pod_progress(now, before, actor)


def _reason(change: JsonDict, objects: _Objects) -> str:
    """Return the count on which a pod's owner has acted, as the beginning of a sentence."""
    owner = objects.get(change["owner"])
    if owner is None or kind_of(owner) != "ReplicaSet":
        return ""
    if change["by"] not in ("replicaset-controller", "labkit-control", "labkit-referee"):
        return ""
    desired, count = owner["facts"]["wanted"], len(counted_pods(owner, objects))
    is_explained = count < desired if change["verb"] == "created" else count > desired
    return f"The ReplicaSet wanted {desired} and counted {count}, so " if is_explained else ""


def _pod_progress(now: JsonDict, before: JsonDict, actor: str) -> str:
    pod, facts, old = f"Pod {name_of(now)}", now["facts"], before["facts"]
    status = pod_status_label(now)
    if now["owner"] and not before["owner"]:
        return f"{actor} adopted {pod}."
    if before["owner"] and not now["owner"]:
        return f"{actor} released {pod}. It still exists, but has no owner."
    if facts.get("stray_labels") != old.get("stray_labels"):
        effect = "no longer matches" if "stray_labels" in facts else "matches again"
        return f"{actor} changed the labels of {pod}, so the selector {effect}."
    if facts["node"] != old["node"]:
        return f"{pod} had no node, so {actor} assigned it to {facts['node']}."
    if facts.get("is_unschedulable") and not old.get("is_unschedulable"):
        return f"{actor} found no node that fits {pod}, so it stays Pending."
    if _restarts(facts) > _restarts(old):
        return f"{actor} restarted a container of {pod} (restart {_restarts(facts)})."
    if status != pod_status_label(before):
        if status == "ContainerCreating":
            return f"{actor} saw {pod} assigned to its node, and is creating its containers."
        if status == "Running":
            readiness = "and ready" if facts["ready"] else "but not ready"
            return f"{actor} started the containers of {pod}. It is Running, {readiness}."
        return f"{actor} reported {status} for {pod}."
    if facts["ready"] != old["ready"]:
        return f"{actor} reported that {pod} is {'ready' if facts['ready'] else 'no longer ready'}."
    if facts["containers"] != old["containers"]:
        return f"{actor} changed a container of {pod}."
    return ""


def _restarts(facts: JsonDict) -> int:
    return sum(container["restarts"] for container in facts["containers"])


def _endpoints(now: JsonDict, before: JsonDict | None, actor: str, objects: _Objects) -> str:
    ready = set(now["facts"]["ready"]) if now["verb"] != "deleted" else set()
    old = set(before["facts"]["ready"]) if before is not None else set()
    if ready == old:
        return ""
    service = f"Service {name_of(now)}"
    result = f"{service} has {len(ready) or 'no'} ready endpoint{'' if len(ready) == 1 else 's'}."
    if len(ready ^ old) > 1:
        return f"{actor} updated its list. {result}"
    (name,) = ready ^ old
    if name in ready:
        return f"Pod {name} is ready, so {actor} added it. {result}"
    pod = next((obj for obj in objects.values() if obj["key"].endswith(f"/{name}")), None)
    if pod is not None and (pod["is_ending"] or not pod["facts"].get("ready")):
        state = "Terminating" if pod["is_ending"] else "not ready"
        return f"Pod {name} is {state}, so {actor} took it out. {result}"
    return f"{actor} took out {name}. {result}"


def _object_change(now: JsonDict, before: JsonDict | None) -> str:
    """Return what was done to a workload or a related object, from the verb on."""
    subject, facts = f"{kind_of(now)} {name_of(now)}", now["facts"]
    if now["verb"] == "deleted":
        return f"deleted {subject}"
    if "selector" in facts and now["verb"] != "created":
        is_same = before is not None and facts["selector"] == before["facts"]["selector"]
        return "" if is_same else f"changed the selector of {subject}"
    if now["verb"] == "left":
        return f"released {subject}"
    if before is None:
        template = (
            f", with the template {', '.join(facts['images'])}" if facts.get("images") else ""
        )
        return f"created {subject}{template}"
    if now["is_ending"] and not before["is_ending"]:
        return f"marked {subject} for deletion"
    old = before["facts"]
    if "phase" in facts:
        return f"marked {subject} as {facts['phase']}" if facts["phase"] != old["phase"] else ""
    if "keys" in facts:
        return f"changed the keys of {subject}" if facts != old else ""
    return _workload_change(subject, facts, old)


def _workload_change(subject: str, facts: JsonDict, old: JsonDict) -> str:
    if facts["images"] != old["images"]:
        return f"gave {subject} a new template: {', '.join(facts['images'])}"
    if facts["wanted"] != old["wanted"]:
        return f"scaled {subject} from {old['wanted']} to {facts['wanted']}"
    if facts["is_paused"] != old["is_paused"]:
        return f"{'paused' if facts['is_paused'] else 'resumed'} {subject}"
    if facts["generation"] != old["generation"] and facts["rollout"] == old["rollout"]:
        return f"changed the spec of {subject}"
    return ""
