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

from labkit.base.dockerapi.task_states import (
    ENDED_STATES,
    STARTING_STATES,
    is_desired,
    is_serving,
    is_unschedulable,
    slot_of,
    state_of,
)
from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.pod_containers import STARTING_REASONS, PodContainer, containers_of
from labkit.base.kubeapi.pods import grace_s, has_ended, is_ready, is_terminating
from labkit.base.types import JsonDict

ELECTION_S = 25.0
_CONVERGE_S = 30.0
_READY_MARGIN_S = 5.0
_REACTION_S = 5.0
_CRASH_LOOP_TASKS = 3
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
        yield from _node_transitions(node, activity["nodes"])
    ready = {node["ID"] for node in nodes if node["Status"]["State"] == "ready"}
    live = {container["id"] for container in activity["containers"]}
    real = {n["ID"] for n in nodes if n.get("Description", {}).get("Hostname") in activity["nodes"]}
    for service in services:
        own = [task for task in tasks if task["ServiceID"] == service["ID"]]
        is_changing = any(_is_task_changing(task, ready, real, live) for task in own)
        yield from _service_transitions(service, own, has_changing_task=is_changing)


def _node_transitions(node: JsonDict, machines: Mapping[str, str]) -> Iterator[Transition]:
    """Yield where the swarm's entry of a node lags behind its machine's status, or its role."""
    name = node.get("Description", {}).get("Hostname", node["ID"])
    state, status = node["Status"]["State"], machines.get(name)
    if state == "unknown" or (state == "ready" and status not in (None, "running")):
        yield Transition(f"the swarm learns the state of {name}", _CONVERGE_S)
    elif state != "ready" and status == "running":  # or it has left, or is partitioned
        yield Transition(f"node {name} may come back", 10.0, is_certain=False)
    manager = node.get("ManagerStatus") or {}
    if node["Spec"]["Role"] == "manager":
        is_changing = manager.get("Reachability") != "reachable"
    else:
        is_changing = bool(manager)
    if state == "ready" and is_changing:
        yield Transition(f"node {name} becomes a {node['Spec']['Role']}", _CONVERGE_S)


def _service_transitions(
    service: JsonDict, tasks: Sequence[JsonDict], *, has_changing_task: bool
) -> Iterator[Transition]:
    name, template = service["Spec"]["Name"], service["Spec"]["TaskTemplate"]
    serving = list(filter(is_serving, tasks))
    updated = sum(_is_up_to_date(task, template) for task in serving)
    update_state = (service.get("UpdateStatus") or {}).get("State")
    is_updating = update_state in ("updating", "rollback_started")
    is_blocked = any(map(is_unschedulable, filter(is_desired, tasks)))
    replicas = service["Spec"].get("Mode", {}).get("Replicated", {}).get("Replicas", 0)
    lacks_slots = len({task.get("Slot") for task in tasks}) < replicas
    if has_changing_task or lacks_slots or (is_updating and not is_blocked):
        is_looping = not is_updating and _has_crash_loop(tasks, template)
        yield Transition(
            f"service {name} converges",
            10.0 if is_looping else _CONVERGE_S,
            is_certain=not is_looping,
            progress=updated,
        )
    elif not update_state and updated < len(serving):
        yield Transition(f"the update of service {name} begins", _REACTION_S)


def _has_crash_loop(tasks: Sequence[JsonDict], template: JsonDict) -> bool:
    """Return whether the current container has ended again and again in one slot."""
    endings: Counter[object] = Counter()
    for task in tasks:
        is_current = task["Spec"].get("ContainerSpec") == template.get("ContainerSpec")
        if is_current and state_of(task) in ENDED_STATES:
            endings[slot_of(task)] += 1
    return max(endings.values(), default=0) >= _CRASH_LOOP_TASKS


def _is_up_to_date(task: JsonDict, template: JsonDict) -> bool:
    """Compare the parts of a task's specification whose change always replaces the task."""
    parts = ("ContainerSpec", "RestartPolicy", "Resources", "ForceUpdate")
    return all(task["Spec"].get(part) == template.get(part) for part in parts)


def _is_task_changing(task: JsonDict, ready: set[str], real: set[str], live: set[str]) -> bool:
    """Return whether a task is about to change, given node IDs and the live containers' IDs."""
    state, node = state_of(task), task.get("NodeID")
    if not is_desired(task):
        return state == "running" and node in ready
    if state != "running":
        return state in STARTING_STATES and not is_unschedulable(task)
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
    stopping_s = min(pod_spec.get("terminationGracePeriodSeconds", 0), _CONVERGE_S)
    updated = status.get("updatedReplicas", 0) + status.get("updatedNumberScheduled", 0)
    if status.get("observedGeneration", 0) < workload["metadata"].get("generation", 0):
        updated = 0  # the count is that of the previous rollout
    return Transition(name, _CONVERGE_S + stopping_s, progress=updated)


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
    if is_terminating(pod):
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
    containers = containers_of(pod)
    unready = [container for container in containers if not container.is_ready]
    if any(container.is_crash_looping for container in unready):
        yield Transition(f"{name} may recover", 15.0, is_certain=False)
    elif _is_starting(containers, restarts_always=restarts_always):
        yield Transition(f"{name} starts", 15.0)
    for container in containers:
        if container.is_running:
            yield from _probe_transitions(name, pod, container, now, stretch)


def _is_starting(containers: Sequence[PodContainer], *, restarts_always: bool) -> bool:
    """Return whether no container of a Pod runs yet, and nothing keeps one from starting."""
    if not containers:
        return True
    reasons = {container.waiting_reason for container in containers if container.waiting}
    if restarts_always and any(item.is_terminated and not item.is_ready for item in containers):
        reasons.add("ContainerCreating")  # the first restart follows at once
    is_any_running = any(container.is_running for container in containers)
    return bool(reasons) and not is_any_running and reasons <= set(STARTING_REASONS)


def _probe_transitions(
    name: str, pod: JsonDict, container: PodContainer, now: float, stretch: float
) -> Iterator[Transition]:
    if not container.is_ready:
        probe = container.spec.get("readinessProbe") or container.spec.get("startupProbe") or {}
        if now - container.started_s < _probe_window_s(probe, 1) + _READY_MARGIN_S * stretch:
            yield Transition(f"{name} becomes ready", _CONVERGE_S)
        yield Transition(f"{name} may become ready", 15.0, is_certain=False)
    if (probe := container.spec.get("livenessProbe")) and not container.restarts:
        window_s = _probe_window_s(probe, probe.get("failureThreshold", 3))
        timeout_s = min(window_s + grace_s(pod) + 15, 75)
        yield Transition(f"{name} may fail its liveness probe", timeout_s, is_certain=False)


def _probe_window_s(probe: JsonDict, attempts: int) -> float:
    """Return the time from a container's start until a probe has run `attempts` times."""
    return float(probe.get("initialDelaySeconds", 0) + attempts * probe.get("periodSeconds", 0))
