"""The table row of a pod, including the STATUS column that summarizes its containers."""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.conditions import condition, is_condition_true
from labkit.base.kubeapi.pods import has_ended, is_ready
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers.cells import NONE, age, since


def _restarts_always(container: Json | None) -> bool:
    return container is not None and container.get("restartPolicy") == "Always"


def _termination_reason(state: Json, prefix: str = "") -> str:
    """Return a short reason for a container's termination."""
    if state.get("reason"):
        return f"{prefix}{state['reason']}"
    if state.get("signal"):
        return f"{prefix}Signal:{state['signal']}"
    return f"{prefix}ExitCode:{state.get('exitCode', 0)}"


class _ContainerTotals:
    """The ready count, restart count and last restart time of a group of containers."""

    def __init__(self) -> None:
        self.ready = self.restarts = 0
        self.last = ""

    def add(self, status: Json) -> None:
        self.restarts += status.get("restartCount") or 0
        ended = ((status.get("lastState") or {}).get("terminated") or {}).get("finishedAt") or ""
        self.last = max(self.last, ended)


def _init_status(obj: Json, sidecars: _ContainerTotals, totals: _ContainerTotals) -> str:
    """Return the status text of the first unfinished init container, or "" if all are done."""
    spec = obj.get("spec") or {}
    specs = {container.get("name"): container for container in spec.get("initContainers") or ()}
    statuses = (obj.get("status") or {}).get("initContainerStatuses") or ()
    for position, status in enumerate(statuses):
        totals.add(status)
        sidecar = _restarts_always(specs.get(status.get("name")))
        if sidecar:
            sidecars.add(status)
        state = status.get("state") or {}
        terminated, waiting = state.get("terminated"), state.get("waiting") or {}
        if terminated is not None and not terminated.get("exitCode"):
            continue
        if sidecar and status.get("started"):
            sidecars.ready += bool(status.get("ready"))
            continue
        if terminated is not None:
            return _termination_reason(terminated, "Init:")
        if waiting.get("reason") and waiting["reason"] != "PodInitializing":
            return f"Init:{waiting['reason']}"
        return f"Init:{position}/{len(specs)}"
    return ""


def _containers_status(obj: Json, count: _ContainerTotals, reason: str) -> str:
    """Return the status text that the containers determine. The first container takes
    precedence.
    """
    running, error_reason = False, ""
    for status in reversed((obj.get("status") or {}).get("containerStatuses") or ()):
        count.add(status)
        state = status.get("state") or {}
        waiting, terminated = state.get("waiting") or {}, state.get("terminated")
        if waiting.get("reason"):
            reason = waiting["reason"]
        elif terminated is not None:
            reason = _termination_reason(terminated)
            if terminated.get("exitCode"):
                error_reason = reason
        elif status.get("ready") and state.get("running") is not None:
            running = True
            count.ready += 1
    if reason != "Completed":
        return reason
    if running and is_ready(obj):
        return "Running"
    return error_reason or ("NotReady" if running else reason)


def pod_status(it: Json) -> tuple[str, int, int, str]:
    """Return a pod's status text, ready containers, restarts and the time of its last restart."""
    status = it.get("status") or {}
    reason = status.get("reason") or status.get("phase") or ""
    scheduled = condition(status, "PodScheduled")
    if scheduled is not None and scheduled.get("reason") == "SchedulingGated":
        reason = "SchedulingGated"
    sidecars, count = _ContainerTotals(), _ContainerTotals()
    init_status = _init_status(it, sidecars, count)
    if init_status:
        reason = init_status
        count.ready = sidecars.ready
    if not init_status or is_condition_true(status, "Initialized"):
        count = sidecars
        reason = _containers_status(it, count, reason)
    if "deletionTimestamp" in it["metadata"]:
        if status.get("reason") == "NodeLost":
            reason = "Unknown"
        elif not has_ended(it):
            reason = "Terminating"
    return reason, count.ready, count.restarts, count.last


def pod(it: Json) -> list[Any]:
    """Return a pod's row: Name, Ready, Status, Restarts, Age, and the columns of `-o wide`."""
    reason, ready, restarts, last = pod_status(it)
    spec, status = it.get("spec") or {}, it.get("status") or {}
    total = len(spec.get("containers") or ())
    total += sum(map(_restarts_always, spec.get("initContainers") or ()))
    restarts_cell = since(last, f"{restarts} ({{}} ago)") if restarts and last else str(restarts)
    return [
        it["metadata"]["name"],
        f"{ready}/{total}",
        reason,
        restarts_cell,
        age(it),
        next((pod_ip.get("ip") for pod_ip in status.get("podIPs") or ()), None)
        or status.get("podIP")
        or NONE,
        spec.get("nodeName") or NONE,
        status.get("nominatedNodeName") or NONE,
        _gates(spec, status),
    ]


def _gates(spec: Json, status: Json) -> str:
    gates = spec.get("readinessGates") or ()
    if not gates:
        return NONE
    passed = sum(is_condition_true(status, gate.get("conditionType")) for gate in gates)
    return f"{passed}/{len(gates)}"
