"""The trace of a request for a workload, up to the readiness of its first new pod.

A *step* is a measured time span in the *lane* of one component: the API server, the store, a
controller, the scheduler, a kubelet or a container runtime.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.objects.records import actor_of, kind_of, name_of

_RUNTIME = ("sandbox", "pull", "create", "start", "stop")
_ACTIONS = {
    "mount": "mount volumes",
    "sandbox": "create sandbox",
    "look": "check image",
    "pull": "pull image",
    "create": "create container",
    "start": "start container",
    "hook": "run postStart",
    "probe": "probe",
    "stop": "stop container",
}
_UNSCHEDULABLE = "no node fits"
_ACTION_DESCRIPTIONS = {
    "mount": "The kubelet creates the pod's volumes, including a token for the API.",
    "sandbox": "The runtime creates the pod's sandbox: the pause container holds its network, its "
    "address and IPC, which all its containers share.",
    "look": "The kubelet finds the image {about} already on this node.",
    "pull": "The runtime pulls the image {about} to this node.",
    "create": "The runtime creates the container {about}: its files, limits and environment.",
    "start": "The runtime starts the container's first process.",
    "hook": "The kubelet runs the container's postStart hook.",
    "probe": "The kubelet probes the container {about}.",
    "stop": "The runtime stops the container {about}.",
}


class ComponentAction(NamedTuple):
    """One action of a component, with its wall-clock start and end."""

    lane: str
    say: str
    began: float
    ended: float
    action: str = ""
    """A label of two or three words."""
    is_wait: bool = False
    """Whether the time passed without any component working on the pod."""

    @property
    def took_s(self) -> float:
        """The duration, clamped to zero because the timestamps come from two processes."""
        return max(0.0, self.ended - self.began)


def lanes_of(steps: Sequence[ComponentAction]) -> list[str]:
    """Return the lanes in drawing order: the API server, the store, then the others."""
    lanes = list(dict.fromkeys(step.lane for step in steps))
    return sorted(
        lanes, key=lambda lane: {"API": 0, "store": 1, "runtime": 3}.get(lane.split()[0], 2)
    )


def steps_of(past: Mapping[str, Any]) -> list[ComponentAction]:
    """Return the steps caused by the latest request for the workload, oldest first."""
    changes: list[JsonDict] = past["changes"]
    begin = _last_request_index(past["key"], changes)
    if begin is None:
        return []
    request, after = changes[begin], changes[begin + 1 :]
    pod = request["uid"] if kind_of(request) == "Pod" else _traced_pod_uid(after)
    steps = list(_request_steps(request))
    last = request["stored_at"]
    latest: dict[str, JsonDict] = {
        entry["uid"]: entry for entry in [*past["first"], *changes[: begin + 1]]
    }
    for change in after:
        before, latest[change["uid"]] = latest.get(change["uid"]), change
        consequence = _consequence(change, before, pod, request)
        if consequence is None:
            continue
        action, description = consequence
        if steps[-2].action == _UNSCHEDULABLE:
            say = "The pod stays Pending until the cluster changes. The scheduler then tries again."
            steps.append(
                ComponentAction(steps[-2].lane, say, last, change["decided_at"], "pod waits", True)
            )
            last = change["decided_at"]
        if change["by"].startswith("kubelet "):
            steps += _kubelet_steps(past, pod, last, change["decided_at"])
            began = max([last, *(step.ended for step in steps if step.lane != "store")])
            lane = f"kubelet of {change['by'].removeprefix('kubelet ')}"
        else:
            began, lane = last, actor_of(change).removeprefix("the ")
        steps.append(
            ComponentAction(
                lane, description, min(began, change["decided_at"]), change["decided_at"], action
            )
        )
        steps.append(_store_step(change))
        last = change["stored_at"]
        if change["uid"] == pod and change["facts"].get("ready"):
            break
    # Another cluster's API does not report how long its store took.
    return [step for step in steps if step.lane != "store" or past.get("is_measured", True)]


def _last_request_index(key: str, changes: Sequence[JsonDict]) -> int | None:
    """Return the index of the last request that created the object or changed its spec."""
    index, generation = None, None
    for number, change in enumerate(changes):
        if change["key"] != key:
            continue
        now = change["facts"].get("generation", 0)
        if change["is_request"] and (change["verb"] == "created" or now != generation):
            index = number
        generation = now
    return index


def _traced_pod_uid(changes: Sequence[JsonDict]) -> str:
    """Return the UID of the first pod that was created, or else the first terminated."""
    pods = [change for change in changes if kind_of(change) == "Pod"]
    created = [change["uid"] for change in pods if change["verb"] == "created"]
    ended = [change["uid"] for change in pods if change["is_ending"]]
    return next(iter([*created, *ended]), "")


def _request_steps(request: JsonDict) -> Iterator[ComponentAction]:
    verb = {"created": "create", "deleted": "delete"}.get(request["verb"], "update")
    what = f"{kind_of(request)} {name_of(request)}"
    say = (
        f"{actor_of(request)} sends a request to {verb} {what}. The API server authorizes and "
        "validates it, and applies defaults."
    )
    action = f"{verb} {kind_of(request)}"
    yield ComponentAction("API server", say, request["asked_at"], request["decided_at"], action)
    yield _store_step(request)


def _store_step(change: JsonDict) -> ComponentAction:
    what = f"{kind_of(change)} {name_of(change)}"
    say = f"The store writes {what} to disk as revision {change['revision']} and notifies watchers."
    action = f"rev {change['revision']}"
    return ComponentAction("store", say, change["decided_at"], change["stored_at"], action)


def _consequence(
    change: JsonDict, before: JsonDict | None, pod: str, request: JsonDict
) -> tuple[str, str] | None:
    """Return the action and caption of a change, or None unless it leads to the traced pod."""
    kind, name, facts = kind_of(change), name_of(change), change["facts"]
    actor = actor_of(change)
    actor = actor[:1].upper() + actor[1:]
    if kind == "Pod":
        return _pod_consequence(change, before, actor) if change["uid"] == pod else None
    if change["uid"] == request["uid"]:
        return None
    if change["verb"] == "created":
        return f"create {kind}", f"{actor} sees the change, and creates {kind} {name}."
    if before is not None and facts["wanted"] != before["facts"]["wanted"]:
        return f"scale to {facts['wanted']}", f"{actor} scales {kind} {name} to {facts['wanted']}."
    return None


def _pod_consequence(
    change: JsonDict, before: JsonDict | None, actor: str
) -> tuple[str, str] | None:
    name, facts = name_of(change), change["facts"]
    if change["verb"] == "deleted" and "kubelet" not in actor:
        return "remove Pod", f"{actor} deletes the object {name}."
    if change["verb"] == "deleted":
        return "remove Pod", f"{actor} reports that {name} has stopped: the object is deleted."
    if change["verb"] == "created":
        return "create Pod", f"{actor} counts too few pods, and creates {name}. It has no node yet."
    if before is None:
        return None
    if change["is_ending"] and not before["is_ending"]:
        return "delete Pod", f"{actor} deletes {name}, which begins to terminate."
    if facts["node"] != before["facts"]["node"]:
        return "bind to node", f"{actor} selects node {facts['node']} and binds {name} to it."
    if not facts["node"] and change["by"].endswith("scheduler"):
        return _UNSCHEDULABLE, f"{actor} finds no node for {name}, and marks it unschedulable."
    if facts["ready"] and not before["facts"]["ready"]:
        return "report Ready", f"{actor} reports that {name} is ready to receive requests."
    if facts["phase"] != before["facts"]["phase"]:
        return f"report {facts['phase']}", f"{actor} reports that {name} is {facts['phase']}."
    return None


def _kubelet_steps(
    past: Mapping[str, Any], pod: str, since: float, until: float
) -> Iterator[ComponentAction]:
    """Yield the kubelet's and runtime's steps between two reports; of probes, only the last."""
    actions = [action for action in past["deeds"].get(pod, ()) if since <= action[3] <= until]
    probes = [action for action in actions if action[0] == "probe"]
    node = next(
        (change["facts"]["node"] for change in past["changes"]
         if change["uid"] == pod and change["facts"]["node"]), ""
    )  # fmt: skip
    for operation, subject, began, ended in actions:
        if operation == "probe" and [operation, subject, began, ended] != list(probes[-1]):
            continue
        lane = f"runtime on {node}" if operation in _RUNTIME else f"kubelet of {node}"
        say = _ACTION_DESCRIPTIONS[operation].format(about=subject)
        yield ComponentAction(lane, say, began, ended, _ACTIONS[operation])


def outcome(past: Mapping[str, Any], steps: Sequence[ComponentAction]) -> list[str]:
    """Return the trace's summary: its total time and the number of pods created."""
    if not steps:
        return []
    total = max(step.ended for step in steps) - steps[0].began
    begin = _last_request_index(past["key"], past["changes"])
    after = past["changes"][begin + 1 :] if begin is not None else []
    created_count = len(
        {
            change["uid"]
            for change in after
            if kind_of(change) == "Pod" and change["verb"] == "created"
        }
    )
    facts = [f"{total * 1000:.0f} ms in all"]
    if waited := sum(step.took_s for step in steps if step.is_wait):
        facts.append(f"{waited * 1000:.0f} ms of it waiting for a node")
    if created_count > 1:
        facts.append(f"the first of {created_count} pods")
    return facts
