"""The in-place resize of a pod on its node."""

from __future__ import annotations

import json
from typing import Any

from labkit.base.types import Json
from labkit.cluster.kube.kubelet.actions import ActionFailure, ResizePod
from labkit.cluster.kube.kubelet.allocation import desired_allocation
from labkit.cluster.kube.kubelet.container_start import restart_container
from labkit.cluster.kube.kubelet.container_state import STARTING_STAGES, ContainerStage
from labkit.cluster.kube.kubelet.pod_state import PodSync

_RETRY_DELAY_S = 5.0


def start_resize(sync: PodSync) -> bool:
    """Request a resize if the spec differs from the allocation, and return whether it did."""
    run, desired = sync.run, desired_allocation(sync.run.pod)
    if desired == run.allocation:
        if run.resize_failure is not None:
            sync.set(resize_failure=None)
        return False
    if sync.now < run.resize_at:
        sync.wake(run.resize_at)
        return False
    if any(container.stage in STARTING_STAGES for container in run.parts):
        return False  # such a container gets the old resources, and is resized once it runs
    in_place = {
        container.name: container.id
        for container in run.parts
        if container.is_alive and not _needs_restart(sync, container.name, desired)
    }
    sync.set(doing=ResizePod)
    sync.do(ResizePod(desired, in_place))
    return True


def _needs_restart(sync: PodSync, name: str, desired: Json) -> bool:
    """Return whether a resource changes for which the resizePolicy is RestartContainer."""
    old, new = sync.run.allocation.get(name) or {}, desired.get(name) or {}
    return any(
        (old.get(field) or {}).get(policy["resourceName"])
        != (new.get(field) or {}).get(policy["resourceName"])
        for policy in next(sync.specs(name)).get("resizePolicy") or ()
        if policy["restartPolicy"] == "RestartContainer"
        for field in ("requests", "limits")
    )


def handle_resize_result(sync: PodSync, action: ResizePod, result: Any) -> None:
    """Record the new allocation, or the reason why it has to wait."""
    if isinstance(result, ActionFailure):
        failure = result._replace(reason=result.reason or "Error")
        if failure != sync.run.resize_failure:
            message = f"Pod resize {failure.reason}: {failure.message}"
            sync.record_event(f"Resize{failure.reason}", message, warning=True)
        sync.set(resize_failure=failure, resize_at=sync.now + _RETRY_DELAY_S)
        return
    for container in sync.run.parts:
        is_running = container.stage is ContainerStage.RUNNING
        if is_running and _needs_restart(sync, container.name, action.allocation):
            restart_container(
                sync, container, f"Container {container.name} resize requires restart"
            )
    sync.set(allocation=action.allocation, resize_failure=None)
    containers = [
        {"name": name, "resources": value} for name, value in action.allocation.items() if name
    ]
    summary = json.dumps({"containers": containers}, separators=(",", ":"))
    sync.record_event("ResizeCompleted", f"Pod resize completed: {summary}")
