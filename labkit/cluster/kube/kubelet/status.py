"""The pod status that the kubelet reports: phase, conditions and container statuses."""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.conditions import condition, conditions_of
from labkit.base.kubeapi.timestamps import stamp
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.allocation import POD_LEVEL, desired_allocation
from labkit.cluster.kube.kubelet.container_state import (
    STARTING_STAGES,
    ContainerKind,
    ContainerState,
)
from labkit.cluster.kube.kubelet.pod_state import PodState
from labkit.cluster.kube.kubelet.qos import qos_class

_KUBELET_CONDITIONS = (
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodResizePending",
    "PodResizeInProgress",
)


def phase_of(run: PodState) -> str:
    """Return a pod's phase. It is Pending until every container has run, and final once none
    restarts.
    """
    if run.reason:
        return "Failed"
    mains = run.of(ContainerKind.MAIN)
    if run.is_done or (run.should_end and not any(container.is_alive for container in mains)):
        failed = any(container.exit_code for container in (*mains, *run.of(ContainerKind.INIT)))
        never_started = any(
            container.ended is None and container.last is None for container in mains
        )
        if run.is_done or not never_started:
            return "Failed" if failed else "Succeeded"
        return "Pending"
    if any(container.exit_code != 0 for container in run.of(ContainerKind.INIT)):
        return "Pending"
    if any(
        not container.is_running and container.ended is None and container.last is None
        for container in mains
    ):
        return "Pending"
    return "Running"


def status_of(run: PodState) -> dict[str, Any]:
    """Return a pod's status. `with_times` adds the conditions' timestamps when it is written."""
    phase = phase_of(run)
    if run.is_rejected:
        rejection = {"phase": phase, "reason": run.reason, "message": run.message}
        return {**rejection, "startTime": stamp(run.began_at), "qosClass": qos_class(run.pod)}
    observed = run.pod["metadata"].get("generation")
    generation = {"observedGeneration": observed} if observed else {}
    status: dict[str, Any] = {
        "phase": phase,
        "startTime": stamp(run.began_at),
        "qosClass": qos_class(run.pod),
        "conditions": [
            {**entry, **generation}
            for entry in (*_conditions(run, phase), *_resize_conditions(run))
        ],
        **generation,
        **(_resources(run, POD_LEVEL) if run.allocation.get(POD_LEVEL) else {}),
        "containerStatuses": [
            _container_status(run, container)
            for container in sorted(
                run.of(ContainerKind.MAIN), key=lambda container: container.name
            )
        ],
    }
    if run.reason:
        status |= {"reason": run.reason, "message": run.message}
    if init_containers := run.of(ContainerKind.INIT, ContainerKind.SIDECAR):
        status["initContainerStatuses"] = [
            _container_status(run, container) for container in init_containers
        ]
    if ephemeral := run.of(ContainerKind.EPHEMERAL):
        status["ephemeralContainerStatuses"] = [
            _container_status(run, container) for container in ephemeral
        ]
    if run.network is not None:
        status["podIP"] = run.network.address
        status["podIPs"] = [{"ip": run.network.address}]
    return status


def with_times(status: Json, known: Json | None, now: float) -> dict[str, Any]:
    """Add timestamps to the status's conditions, and keep those that other components own."""
    conditions = []
    for entry in conditions_of(status):
        old = condition(known, entry["type"])
        same = old is not None and old.get("status") == entry["status"]
        transition_time = (old or {}).get("lastTransitionTime") if same else None
        conditions.append(
            {**entry, "lastProbeTime": None, "lastTransitionTime": transition_time or stamp(now)}
        )
    others = [
        entry for entry in conditions_of(known) if entry.get("type") not in _KUBELET_CONDITIONS
    ]
    return {**status, "conditions": [*conditions, *others]}


# -- conditions ------------------------------------------------------------------------------------


def readiness_gates(pod: Json) -> dict[str, str | None]:
    """Return the status of each readiness gate's condition, or None if it has not been set."""
    gates = (gate["conditionType"] for gate in pod["spec"].get("readinessGates") or ())
    return {gate: (condition(pod.get("status"), gate) or {}).get("status") for gate in gates}


def _conditions(run: PodState, phase: str) -> list[Json]:
    is_finished = phase in ("Succeeded", "Failed")
    init_containers = run.of(ContainerKind.INIT, ContainerKind.SIDECAR)
    waiting = [container.name for container in init_containers if not _has_initialized(container)]
    if any(main.is_alive or main.ended or main.last for main in run.of(ContainerKind.MAIN)):
        waiting = []  # a sidecar that restarts or stops does not undo the initialization
    serving = [*run.of(ContainerKind.SIDECAR), *run.of(ContainerKind.MAIN)]
    unready = [container.name for container in serving if not container.is_ready]

    def make_condition(type_: str, reason: str = "", message: str = "") -> Json:
        entry: dict[str, Any] = {"type": type_, "status": "False" if reason else "True"}
        if phase == "Succeeded" and type_ == "Initialized":
            entry |= {"status": "True", "reason": "PodCompleted"}
        elif reason:
            entry |= {"reason": reason, "message": message}
        return entry

    if is_finished:
        not_ready = ("PodCompleted" if phase == "Succeeded" else "PodFailed", "")
    elif unready:
        not_ready = ("ContainersNotReady", f"containers with unready status: [{' '.join(unready)}]")
    else:
        not_ready = ("", "")
    not_initialized = (
        ("ContainersNotInitialized", f"containers with incomplete status: [{' '.join(waiting)}]")
        if waiting
        else ("", "")
    )
    ready = not_ready
    closed_gates = [
        f'corresponding condition of pod readiness gate "{gate}" does not exist.'
        if status is None
        else f'the status of pod readiness gate "{gate}" is not "True", but {status}'
        for gate, status in readiness_gates(run.pod).items()
        if status != "True"
    ]
    if closed_gates and not not_ready[0]:
        ready = ("ReadinessGatesNotReady", ", ".join(closed_gates))
    return [
        {"type": _KUBELET_CONDITIONS[0], "status": "True" if run.network is not None else "False"},
        make_condition("Initialized", *not_initialized),
        make_condition("Ready", *ready),
        make_condition("ContainersReady", *not_ready),
    ]


def _resize_conditions(run: PodState) -> list[Json]:
    if run.should_end or run.is_done or run.allocation == desired_allocation(run.pod):
        return []
    failure = run.resize_failure
    is_pending = failure is not None and failure.reason in ("Deferred", "Infeasible")
    type_ = "PodResizePending" if is_pending else "PodResizeInProgress"
    return [{"type": type_, "status": "True", **(failure._asdict() if failure else {})}]


def _resources(run: PodState, name: str) -> Json:
    """Return the status fields for the allocation of a container or of the pod."""
    resources = run.allocation.get(name) or {}
    requests = {"allocatedResources": resources["requests"]} if "requests" in resources else {}
    return {**requests, "resources": resources}


def _has_initialized(container: ContainerState) -> bool:
    return (
        container.is_started
        if container.kind is ContainerKind.SIDECAR
        else container.exit_code == 0
    )


# -- containers ------------------------------------------------------------------------------------


def _container_status(run: PodState, container: ContainerState) -> Json:
    image = str(run.spec_of(container.name).get("image", ""))
    # Until the next attempt runs, the status describes the previous one.
    is_restarting = bool(container.last) and not (container.is_running or container.ended)
    identifier = container.last_id if is_restarting else container.id
    is_init = container.kind is ContainerKind.INIT
    state = _state(run, container)
    if "waiting" in state:
        last = container.ended or container.last
    else:
        last = None if is_restarting else container.last
    return {
        "name": container.name,
        "state": state,
        "lastState": {"terminated": last} if last is not None else {},
        "ready": container.exit_code == 0 if is_init else container.is_ready,
        "restartCount": container.attempt - is_restarting,
        "image": image,
        "imageID": container.image_id,
        **({"containerID": f"docker://{identifier}"} if identifier else {}),
        "started": container.is_started,
        **_resources(run, container.name),
    }


def _state(run: PodState, container: ContainerState) -> Json:
    if container.is_running:
        return {"running": {"startedAt": stamp(container.started_at)}}
    if container.ended and not (container.reason and run.should_restart(container)):
        return {"terminated": container.ended}
    if container.reason:
        waiting = {"reason": container.reason}
        return {"waiting": waiting | ({"message": container.message} if container.message else {})}
    if container.last and (container.stage in STARTING_STAGES or container.is_alive):
        if container.is_replacement:
            return {"running": {"startedAt": container.last["startedAt"]}}
        return {"terminated": container.last}
    is_initializing = bool(run.of(ContainerKind.INIT, ContainerKind.SIDECAR))
    return {"waiting": {"reason": "PodInitializing" if is_initializing else "ContainerCreating"}}
