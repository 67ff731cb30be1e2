"""The lifecycle of a pod on its node as a pure state machine, like the kubelet's pod worker.

`PodLifecycle.step` applies an event to the state. The next actions follow from the state alone, so
the order of events does not matter. The stages are volumes, sandbox, init containers one by one,
containers, completion and removal. If the sandbox is lost, the pod starts again from a new sandbox.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from labkit.base.kubeapi.pods import grace_s, has_ended, is_terminating
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.control.executor import (
    Assigned,
    CancelActions,
    Done,
    Failed,
    RuntimeEvent,
    SetTimer,
    Unassigned,
)
from labkit.cluster.kube.kubelet.actions import (
    ActionFailure,
    ConfirmDeletion,
    ContainerExit,
    CreateContainer,
    Evicted,
    InspectImage,
    MountVolumes,
    NetworkLost,
    PullImage,
    RecordEvent,
    RecoveredPod,
    RemoveContainers,
    RemovePod,
    ResizePod,
    RunSandbox,
    SandboxStatus,
    StopContainer,
    StopSandbox,
)
from labkit.cluster.kube.kubelet.allocation import reported_allocation
from labkit.cluster.kube.kubelet.container_start import (
    handle_container_result,
    restart_changed_containers,
    run_due_probes,
    start_containers,
)
from labkit.cluster.kube.kubelet.container_state import (
    ALIVE_STAGES,
    STARTING_STAGES,
    ContainerKind,
    ContainerStage,
    ContainerState,
    initial_containers,
    started,
)
from labkit.cluster.kube.kubelet.pod_state import REJECTED, PodState, PodSync
from labkit.cluster.kube.kubelet.resize import handle_resize_result, start_resize
from labkit.cluster.kube.kubelet.status import status_of

_RETRY_DELAY_S = 2.0
_REJECTION_DELAY_S = 2.0
"""How long a rejected pod stays Pending. A controller replaces it at once, in an endless loop."""
_POD_LEVEL_ACTIONS = (MountVolumes, RunSandbox, ResizePod, StopSandbox, RemovePod, ConfirmDeletion)


class PodLifecycle:
    """The state machine that the executor runs for pods: a workload is a pod, its state a
    PodState.
    """

    def step(
        self, state: PodState | None, event: Any, now: float
    ) -> tuple[PodState | None, Sequence[Any]]:
        """Apply an event, and return the new state and the actions to execute."""
        initial = _initial_state(state, event, now)
        if initial is None:
            return None, ()
        sync = PodSync(initial, now)
        if state is not None:
            _apply_event(sync, event)
        if isinstance(event, Done) and isinstance(event.action, ConfirmDeletion):
            return None, sync.actions
        if _is_gone(sync.run):
            return None, sync.actions
        _sync_pod(sync)
        if sync.wake_at is not None:
            sync.do(SetTimer(sync.wake_at))
        return sync.run, sync.actions

    def report(self, state: PodState) -> Json | None:
        """Return the pod's status, or None if there is nothing new to report."""
        if _is_replacing_container(state):
            return None
        if state.is_rejected and not (state.is_resting or state.is_left):
            return None
        return status_of(state) if state.pod.get("spec") else None


def _is_replacing_container(run: PodState) -> bool:
    """Return whether the pod's last status stands while the kubelet replaces a container.

    The kubelet stops the old container and starts the new one in a single SyncPod, and computes no
    status in between. Only a readiness probe or a failed start makes such a pod unready.
    """
    return not run.should_end and any(
        container.is_replacement
        and container.stage in STARTING_STAGES
        and not container.reason
        and not run.spec_of(container.name).get("readinessProbe")
        for container in run.parts
    )


def _is_gone(run: PodState) -> bool:
    return run.is_left and run.is_leaving


# -- applying events -------------------------------------------------------------------------------


def _initial_state(run: PodState | None, event: Any, now: float) -> PodState | None:
    """Return the state before an event, creating or recovering it if this kubelet has none."""
    if run is not None:
        return run
    if isinstance(event, Unassigned):
        return PodState({"metadata": {}, "spec": {}}, (), now, is_leaving=True)
    if not isinstance(event, Assigned):
        return None
    pod = event.workload
    status = pod.get("status") or {}
    run = PodState(pod, initial_containers(pod), seconds_of(status.get("startTime"), now))
    recovered = event.found if isinstance(event.found, RecoveredPod) else RecoveredPod(None, ())
    containers = tuple(
        _recover_container(container, pod, recovered, now) for container in run.parts
    )
    run = replace(
        run,
        allocation=reported_allocation(pod),
        parts=containers,
        network=recovered.network,
        sandboxes=int(bool(recovered.containers)),
    )
    if status.get("phase") == "Failed":
        run = replace(run, reason=status.get("reason") or "", message=status.get("message") or "")
        if run.message.startswith(REJECTED):
            return replace(run, is_rejected=True, again_at=now + _REJECTION_DELAY_S)
    if has_ended(pod):
        return replace(
            run,
            is_resting=True,
            parts=tuple(_restore_from_status(container, status) for container in containers),
        )
    return run


def _recover_container(
    container: ContainerState, pod: Json, recovered: RecoveredPod, now: float
) -> ContainerState:
    """Restore a container's state from the attempts that a previous kubelet left behind."""
    attempts = sorted(
        (attempt for attempt in recovered.containers if attempt.container == container.name),
        key=lambda attempt: attempt.attempt,
    )
    if not attempts:
        return container
    newest = attempts[-1]
    container = replace(
        container, attempt=newest.attempt, id=newest.id, started_at=newest.started_at
    )
    if len(attempts) > 1:
        container = replace(container, last_id=attempts[-2].id)
        if attempts[-2].exit is not None:
            earlier = replace(container, id=attempts[-2].id, started_at=attempts[-2].started_at)
            container = replace(container, last=earlier.after_exit(attempts[-2].exit).ended)
    if newest.exit is not None:
        return container.after_exit(newest.exit)
    spec = next(
        candidate
        for kind in ("initContainers", "containers", "ephemeralContainers")
        for candidate in pod["spec"].get(kind) or ()
        if candidate["name"] == container.name
    )
    return started(container, spec, now)


def _restore_from_status(container: ContainerState, status: Json) -> ContainerState:
    """Restore a container of a finished pod from the pod's status."""
    if container.ended is not None:
        return container
    for kind in ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"):
        for container_status in status.get(kind) or ():
            ended = (container_status.get("state") or {}).get("terminated")
            if container_status["name"] == container.name and ended:
                count = int(container_status.get("restartCount") or 0)
                return replace(container, stage=ContainerStage.OVER, ended=ended, attempt=count)
    return container


def _apply_event(sync: PodSync, event: Any) -> None:
    run = sync.run
    match event:
        case Assigned(pod):
            existing = {container.name: container for container in run.parts}
            containers = tuple(
                existing.get(container.name, container) for container in initial_containers(pod)
            )
            before = run.pod
            sync.set(pod=pod, parts=containers, is_leaving=False, resize_at=0.0)
            if not run.allocation:  # the pod was unassigned when this kubelet first saw it
                sync.set(allocation=reported_allocation(pod))
            restart_changed_containers(sync, before)
        case Unassigned():
            sync.set(is_leaving=True)
        case RuntimeEvent(ContainerExit() as end):
            _on_container_exit(sync, end)
        case RuntimeEvent(NetworkLost()):
            sync.set(network=None)
        case RuntimeEvent(Evicted(message)) if not run.should_end:
            sync.set(reason="Evicted", message=message)
            sync.record_event("Evicted", message, warning=True)
        case Done(StopContainer(), ContainerExit() as end):
            _on_container_exit(sync, end)
        case Done(action, result) if isinstance(action, _POD_LEVEL_ACTIONS):
            sync.set(doing=None)
            _on_pod_action_result(sync, action, result)
        case Done(action, result) if hasattr(action, "container") and not isinstance(
            action, RecordEvent
        ):
            handle_container_result(sync, action, result)
        case Failed(action, reason) if isinstance(action, _POD_LEVEL_ACTIONS):
            sync.set(doing=None)
            _on_pod_action_result(sync, action, ActionFailure("", reason))
        case Failed(StopContainer() as action, _):
            container = run.container(action.container)
            if container is not None and container.stage is ContainerStage.STOPPING:
                sync.put(container, stage=ContainerStage.RUNNING)
                sync.set(again_at=sync.now + _RETRY_DELAY_S)
        case Failed(action, reason) if hasattr(action, "container"):
            handle_container_result(
                sync, action, ActionFailure(_FAILURE_REASONS.get(type(action), ""), reason)
            )


_FAILURE_REASONS: Mapping[type, str] = {
    PullImage: "ErrImagePull",
    InspectImage: "ErrImagePull",
    CreateContainer: "CreateContainerError",
}


def _on_container_exit(sync: PodSync, end: ContainerExit) -> None:
    container = sync.run.container(end.container)
    if (
        container is None
        or container.attempt != end.attempt
        or container.stage is ContainerStage.OVER
    ):
        return
    if container.stage in ALIVE_STAGES or container.stage is ContainerStage.STARTING:
        if not container.started_at:
            container = replace(container, started_at=end.at)
        container = sync.put(container.after_exit(end))
        if sync.run.restart_action(container) == "RestartAllContainers":
            sync.set(is_restarting=True)


def _on_pod_action_result(sync: PodSync, action: Any, result: Any) -> None:
    """Handle the result of an action on the pod as a whole."""
    if isinstance(action, ResizePod):
        handle_resize_result(sync, action, result)
        return
    has_failed = isinstance(result, ActionFailure)
    if has_failed:
        sync.set(again_at=sync.now + _RETRY_DELAY_S)
    match action:
        case MountVolumes() if has_failed:
            sync.record_event("FailedMount", result.message, warning=True)
        case MountVolumes():
            sync.set(is_mounted=True)
        case RunSandbox() if has_failed:
            message = f"Failed to create pod sandbox: {result.message}"
            sync.record_event("FailedCreatePodSandBox", message, warning=True)
        case RunSandbox() if isinstance(result, SandboxStatus):
            sync.set(network=result, sandboxes=sync.run.sandboxes + 1)
        case StopSandbox() if not has_failed:
            sync.set(is_resting=True, network=None)
        case RemovePod() if not has_failed:
            sync.set(is_left=True, network=None)


# -- what to do next -------------------------------------------------------------------------------


def _sync_pod(sync: PodSync) -> None:
    run = sync.run
    limit_s = run.pod["spec"].get("activeDeadlineSeconds")
    if limit_s and not run.reason and not run.is_done and not run.should_end:
        if sync.now >= run.began_at + limit_s:
            message = "Pod was active on the node longer than the specified deadline"
            sync.set(reason="DeadlineExceeded", message=message)
            sync.record_event("DeadlineExceeded", message)
        else:
            sync.wake(run.began_at + limit_s)
    run = sync.run
    if run.should_end or run.is_done:
        _terminate(sync)
        return
    if run.doing is not None:
        return
    if sync.now < run.again_at:
        sync.wake(run.again_at)
        return
    if not run.is_mounted:
        _start_pod_action(sync, MountVolumes())
    elif run.network is None:
        _create_sandbox(sync)
    elif run.is_restarting:
        _restart_all_containers(sync)
    elif not start_resize(sync):
        start_containers(sync)
        run_due_probes(sync)


def _start_pod_action(sync: PodSync, action: Any) -> None:
    sync.set(doing=type(action))
    sync.do(action)


def _create_sandbox(sync: PodSync) -> None:
    """Create a sandbox. Containers in the old one are stopped first, and all start again."""
    alive = [container for container in sync.run.parts if container.is_alive]
    if alive:
        _stop_containers(sync, alive)
        return
    if sync.run.sandboxes:
        message = "Pod sandbox changed, it will be killed and re-created."
        sync.record_event("SandboxChanged", message)
        for container in sync.run.of(ContainerKind.INIT):
            if container.stage is ContainerStage.OVER:
                sync.put(container.next_attempt())
        for container in sync.run.of(ContainerKind.MAIN, ContainerKind.SIDECAR):
            sync.put(container, not_before=0.0)
    _start_pod_action(sync, RunSandbox(sync.run.sandboxes))


def _restart_all_containers(sync: PodSync) -> None:
    """Kill all containers, and start again from the first init container in the same sandbox."""
    containers = sync.run.of(ContainerKind.INIT, ContainerKind.SIDECAR, ContainerKind.MAIN)
    _stop_containers(sync, [container for container in containers if container.is_alive])
    if any(container.is_alive or container.stage in STARTING_STAGES for container in containers):
        return
    for container in containers:
        if container.stage is ContainerStage.OVER:
            if container.last_id:
                sync.do(RemoveContainers((container.last_id,)))
            sync.put(container.next_attempt())
    sync.set(is_restarting=False)
    start_containers(sync)


def _terminate(sync: PodSync) -> None:
    """Terminate a pod: main containers first, then the sidecars in reverse order."""
    run = sync.run
    if run.doing is not None:
        return
    if sync.now < run.again_at:
        sync.wake(run.again_at)
        return
    pulling = [
        container
        for container in run.parts
        if container.stage in (ContainerStage.LOOKING, ContainerStage.PULLING)
    ]
    if pulling:
        sync.do(CancelActions())
        for container in pulling:
            sync.put(container, stage=ContainerStage.WAITING)
    alive = [container for container in sync.run.parts if container.is_alive]
    if alive:
        mains = [container for container in alive if container.kind is not ContainerKind.SIDECAR]
        _stop_containers(sync, mains or alive[-1:])
        if run.network is not None:
            run_due_probes(sync)
        return
    if any(
        container.stage in (ContainerStage.CREATING, ContainerStage.STARTING)
        for container in run.parts
    ):
        return  # it is stopped as soon as it has started
    if not (run.is_leaving or is_terminating(run.pod)):
        if not run.is_resting:
            _start_pod_action(sync, StopSandbox())
    elif not run.is_left:
        _start_pod_action(sync, RemovePod())
    elif not run.is_leaving:
        _start_pod_action(sync, ConfirmDeletion())


def _stop_containers(sync: PodSync, containers: Sequence[ContainerState]) -> None:
    metadata = sync.run.pod["metadata"]
    grace = metadata.get("deletionGracePeriodSeconds")
    grace_period_s = (
        0.0
        if sync.run.is_leaving or sync.run.is_restarting or sync.run.reason == "Evicted"
        else float(grace_s(sync.run.pod) if grace is None else grace)
    )
    for container in containers:
        if container.stage is not ContainerStage.STOPPING:
            sync.record_event("Killing", f"Stopping container {container.name}", container.name)
            # A container stays ready during its grace period; only Services drop it at once.
            stays_ready = container.is_ready and sync.run.network is not None
            sync.put(
                container,
                stage=ContainerStage.STOPPING,
                is_ready=stays_ready,
                grace_s=grace_period_s,
            )
            sync.do(StopContainer(container.name, container.attempt, container.id, grace_period_s))
        elif grace_period_s < container.grace_s:  # a later request shortened the grace period
            sync.put(container, grace_s=grace_period_s)
            sync.do(StopContainer(container.name, container.attempt, container.id, grace_period_s))
