"""The changes that are under way in a lab, derived from its API objects.

A *transition* is a change that will end by itself, such as a Pod that is starting, or an election
of a leader. A replay waits for those. It does not wait for what only the student can repair: an
image that cannot be pulled, a Pod or task that fits no node, an unhealthy container, or managers
without a quorum.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.crash_loop import is_crash_looping
from labkit.base.kubeapi.pods import has_ended, is_ready, is_terminating
from labkit.base.types import JsonDict

ELECTION_S = 25.0
_CONVERGE_S = 30.0
_READY_MARGIN_S = 5.0
_REACTION_S = 5.0
_CRASH_LOOP_TASKS = 3
_STARTING_TASK = ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting")
_STARTING_CONTAINER = ("ContainerCreating", "PodInitializing")
_MOUNTED = (("configMap", "configmaps", "name"), ("secret", "secrets", "secretName"))


@dataclass(frozen=True, slots=True)
class Transition:
    """A change under way, worth waiting for until `timeout_s` after it was first observed.

    One that `is_certain` is awaited before every cell. Any other may never happen, such as the
    failure of a liveness probe, and is awaited only while a check loses points.
    """

    name: str
    timeout_s: float
    is_certain: bool = True
    progress: int = field(default=0, compare=False)
    """A count that grows while the change advances, which restarts the timeout."""


def engine_transitions(activity: JsonDict) -> Iterator[Transition]:
    """Yield the transitions in a response of GET /v1/activity."""
    for container in activity["containers"]:
        name = f"container {container['name']} ({container['id'][:12]})"
        if container["is_starting"]:
            yield Transition(f"{name} starts", 2.0)
        if container["health"] == "starting":
            # The first check of a default interval comes after 30 s: too long between cells.
            yield Transition(f"{name} awaits its health check", 10.0)
            yield Transition(f"{name} may become healthy", 35.0, is_certain=False)
        yield Transition(f"{name} may exit or restart", 3.0, is_certain=False)
    if fault := activity["last_fault"]:
        name = f"{fault['action']} at {fault['at']}"
        yield Transition(f"the cluster may react to {name}", ELECTION_S, is_certain=False)


def raft_transitions(members: Sequence[JsonDict]) -> Iterator[Transition]:
    """Yield an election if a majority of the members is up but follows no single leader."""
    up = [member for member in members if member["up"] and not member.get("paused")]
    followers = Counter((member.get("leader"), member.get("term")) for member in up)
    quorum = len(members) // 2 + 1
    leaders = [member for member in up if member.get("role") == "leader"]
    if len(up) >= quorum and all(followers[m["id"], m["term"]] < quorum for m in leaders):
        yield Transition("the managers elect a leader", ELECTION_S)


def swarm_transitions(
    nodes: Sequence[JsonDict],
    services: Sequence[JsonDict],
    tasks: Sequence[JsonDict],
    activity: JsonDict,
) -> Iterator[Transition]:
    """Yield the membership changes and the services that are converging."""
    for node in nodes:
        name = node.get("Description", {}).get("Hostname", node["ID"])
        is_node_ready = node["Status"]["State"] == "ready"
        status = activity["nodes"].get(name)
        if node["Status"]["State"] == "unknown" or (
            is_node_ready and status not in (None, "running")
        ):
            yield Transition(f"the swarm learns the state of {name}", _CONVERGE_S)
        elif not is_node_ready and status == "running":  # or it has left, or is partitioned
            yield Transition(f"node {name} may come back", 10.0, is_certain=False)
        manager = node.get("ManagerStatus") or {}
        if node["Spec"]["Role"] == "manager":
            is_changing = manager.get("Reachability") != "reachable"
        else:
            is_changing = bool(manager)
        if is_node_ready and is_changing:
            yield Transition(f"node {name} becomes a {node['Spec']['Role']}", _CONVERGE_S)
    ready = {node["ID"] for node in nodes if node["Status"]["State"] == "ready"}
    live = {container["id"] for container in activity["containers"]}
    real = {n["ID"] for n in nodes if n.get("Description", {}).get("Hostname") in activity["nodes"]}
    for service in services:
        own = [task for task in tasks if task["ServiceID"] == service["ID"]]
        template = service["Spec"]["TaskTemplate"]
        running = [t for t in own if t["Status"]["State"] == t["DesiredState"] == "running"]
        failures = Counter(
            task.get("Slot") or task.get("NodeID")
            for task in own
            if task["Status"]["State"] in ("failed", "rejected", "complete")
            and task["Spec"].get("ContainerSpec") == template.get("ContainerSpec")
        )
        is_updating = (service.get("UpdateStatus") or {}).get("State") in (
            "updating",
            "rollback_started",
        )
        replicas = service["Spec"].get("Mode", {}).get("Replicated", {}).get("Replicas", 0)
        is_blocked = any(_is_unschedulable(task) for task in own)
        if (
            (is_updating and not is_blocked)
            or len({task.get("Slot") for task in own}) < replicas
            or any(_is_task_changing(task, ready, real, live) for task in own)
        ):
            is_looping = max(failures.values(), default=0) >= _CRASH_LOOP_TASKS and not is_updating
            name = f"service {service['Spec']['Name']} converges"
            updated = sum(_is_up_to_date(task, template) for task in running)
            yield Transition(name, 10.0 if is_looping else _CONVERGE_S, not is_looping, updated)
        elif not (service.get("UpdateStatus") or {}).get("State") and not all(
            _is_up_to_date(task, template) for task in running
        ):
            yield Transition(f"the update of service {service['Spec']['Name']} begins", _REACTION_S)


def _is_up_to_date(task: JsonDict, template: JsonDict) -> bool:
    """Compare the parts of a task's specification whose change always replaces the task."""
    parts = ("ContainerSpec", "RestartPolicy", "Resources", "ForceUpdate")
    return all(task["Spec"].get(part) == template.get(part) for part in parts)


def _is_unschedulable(task: JsonDict) -> bool:
    status = task["Status"]
    is_desired = task["DesiredState"] in ("ready", "running")
    return is_desired and status["State"] == "pending" and bool(status.get("Err"))


def _is_task_changing(task: JsonDict, ready: set[str], real: set[str], live: set[str]) -> bool:
    """Return whether a task is about to change, given node IDs and the live containers' IDs."""
    state, node = task["Status"]["State"], task.get("NodeID")
    if task["DesiredState"] not in ("ready", "running"):
        return state == "running" and node in ready
    if state != "running":
        return state in _STARTING_TASK and not _is_unschedulable(task)
    container = task["Status"].get("ContainerStatus", {}).get("ContainerID")
    return node not in ready or (node in real and bool(container) and container not in live)


def mounted_objects(pod: JsonDict) -> set[tuple[str, str, str]]:
    """Return resource, namespace and name of the ConfigMaps and Secrets that a pod waits for."""
    if (pod.get("status") or {}).get("phase") != "Pending":
        return set()
    return {
        (resource, pod["metadata"]["namespace"], source.get(name_field, ""))
        for volume in pod["spec"].get("volumes") or ()
        for field, resource, name_field in _MOUNTED
        if (source := volume.get(field)) and not source.get("optional")
    }


def kubernetes_transitions(
    pods: Sequence[JsonDict],
    workloads: Mapping[str, Sequence[JsonDict]],
    now: float,
    missing: Collection[tuple[str, str, str]] = (),
    stretch: float = 1.0,
) -> Iterator[Transition]:
    """Yield the pods that are starting and the workloads, by resource, that are rolling out.

    A pod starts only after the student has created those of its `mounted_objects` that are
    `missing`, so its timeout must not run out before that. On a busy machine, a container has
    `stretch` times as long to become ready.
    """
    stuck = []
    for pod in pods:
        is_startable = mounted_objects(pod).isdisjoint(missing)
        transitions = list(_pod_transitions(pod, now, stretch)) if is_startable else []
        yield from transitions
        is_moving = any(transition.is_certain for transition in transitions)
        if not (is_moving or is_ready(pod) or is_terminating(pod)):
            stuck.append(pod["metadata"])
    for resource, objects in workloads.items():
        for workload in objects:
            metadata, spec = workload["metadata"], workload["spec"]
            status = workload.get("status") or {}
            name = f"{resource} {metadata['namespace']}/{metadata['name']}"
            labels = (spec["selector"].get("matchLabels") or {}).items()
            is_blocked = (
                spec.get("paused")
                or condition(status, "ReplicaFailure") is not None
                or any(
                    pod["namespace"] == metadata["namespace"]
                    and labels <= (pod.get("labels") or {}).items()
                    for pod in stuck
                )
            )
            generation = metadata.get("generation", 0)
            if status.get("observedGeneration", 0) < generation or (
                not is_blocked and not _is_rolled_out(spec, status)
            ):
                yield _rollout(f"{name} rolls out generation {generation}", workload)


def _rollout(name: str, workload: JsonDict) -> Transition:
    """Return a rollout, each step of which may have to wait for a pod to terminate."""
    status = workload.get("status") or {}
    pod_spec = workload["spec"].get("template", {}).get("spec", {})
    grace_s = min(pod_spec.get("terminationGracePeriodSeconds", 0), _CONVERGE_S)
    updated = status.get("updatedReplicas", 0) + status.get("updatedNumberScheduled", 0)
    if status.get("observedGeneration", 0) < workload["metadata"].get("generation", 0):
        updated = 0  # the count is that of the previous rollout
    return Transition(name, _CONVERGE_S + grace_s, progress=updated)


def _is_rolled_out(spec: JsonDict, status: JsonDict) -> bool:
    if "desiredNumberScheduled" in status:
        desired = status["desiredNumberScheduled"]
        counts, updated = ["numberReady"], "updatedNumberScheduled"
    else:
        desired = spec.get("replicas", 1)
        counts, updated = ["replicas", "readyReplicas"], "updatedReplicas"
    strategy = spec.get("updateStrategy") or {}
    held_back = (strategy.get("rollingUpdate") or {}).get("partition", 0)
    # Without a surge, all pods are ready between the replacement of one and that of the next.
    is_updated = strategy.get("type") == "OnDelete" or status.get(updated, 0) >= desired - held_back
    return is_updated and all(status.get(name, 0) == desired for name in counts)


def _pod_transitions(pod: JsonDict, now: float, stretch: float) -> Iterator[Transition]:
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    name = f"pod {metadata['name']} ({metadata['uid']})"
    if "deletionTimestamp" in metadata:
        yield Transition(f"{name} terminates", _CONVERGE_S + 5, is_certain=False)
        return
    if has_ended(pod):
        return
    if not spec.get("nodeName"):
        if condition(status, "PodScheduled") is None:
            # Another scheduler than the default one may not be running.
            is_certain = spec.get("schedulerName") in (None, "default-scheduler")
            outcome = "is scheduled" if is_certain else "may be scheduled"
            yield Transition(f"{name} {outcome}", 5.0, is_certain=is_certain)
        return
    restarts_always = spec.get("restartPolicy", "Always") == "Always"
    if not restarts_always:
        yield Transition(f"{name} may complete", 15.0, is_certain=False)
    containers = {c["name"]: c for c in (*(spec.get("initContainers") or ()), *spec["containers"])}
    statuses = (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ()))
    reasons = {s["state"]["waiting"].get("reason") for s in statuses if "waiting" in s["state"]}
    # An init container that has completed counts as ready.
    unready = [s for s in statuses if not s.get("ready")]
    if any(map(is_crash_looping, unready)):
        yield Transition(f"{name} may recover", 15.0, is_certain=False)
        reasons.add("CrashLoopBackOff")
    elif restarts_always and any("terminated" in s["state"] for s in unready):
        reasons.add("ContainerCreating")  # the first restart follows at once
    running = [s for s in statuses if "running" in s["state"]]
    if not statuses or (reasons and not running and reasons <= set(_STARTING_CONTAINER)):
        yield Transition(f"{name} starts", 15.0)
    for container_status in running:
        container = containers[container_status["name"]]
        started = datetime.fromisoformat(container_status["state"]["running"]["startedAt"])
        if not container_status.get("ready"):
            probe = container.get("readinessProbe") or container.get("startupProbe") or {}
            if now - started.timestamp() < _probe_window_s(probe, 1) + _READY_MARGIN_S * stretch:
                yield Transition(f"{name} becomes ready", _CONVERGE_S)
            yield Transition(f"{name} may become ready", 15.0, is_certain=False)
        if (probe := container.get("livenessProbe")) and not container_status.get("restartCount"):
            window_s = _probe_window_s(probe, probe.get("failureThreshold", 3))
            timeout_s = min(window_s + spec.get("terminationGracePeriodSeconds", 30) + 15, 75)
            yield Transition(f"{name} may fail its liveness probe", timeout_s, is_certain=False)


def _probe_window_s(probe: JsonDict, attempts: int) -> float:
    """Return the time from a container's start until a probe has run `attempts` times."""
    return float(probe.get("initialDelaySeconds", 0) + attempts * probe.get("periodSeconds", 0))
