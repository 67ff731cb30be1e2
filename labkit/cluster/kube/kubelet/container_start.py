"""Container startup: ordering, image pulls, back-off and probes, like kuberuntime's SyncPod."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter
from labkit.base.kubeapi.pods import grace_s
from labkit.cluster.kube.kubelet.actions import (
    INSUFFICIENT_MEMORY,
    ActionFailure,
    ContainerExit,
    CreateContainer,
    InspectImage,
    PulledImage,
    PullImage,
    RemoveContainers,
    RunPostStartHook,
    RunProbe,
    StartContainer,
    StopContainer,
)
from labkit.cluster.kube.kubelet.container_state import (
    BACKOFF_MAX_S,
    BACKOFF_S,
    STARTING_STAGES,
    ContainerKind,
    ContainerStage,
    ContainerState,
    after_probe,
    next_probe,
    started,
)
from labkit.cluster.kube.kubelet.pod_state import PodSync

_PULL_ERROR_SHOWN_S = 2.0
"""How long the status shows ErrImagePull after a failed pull, before ImagePullBackOff."""
_EXIT_SHOWN_MAX_S = 15.0
"""The longest time for which the status shows an exit, before CrashLoopBackOff. A real kubelet
changes it at its next sync."""
_CONFIG_RETRY_S = 5.0
_ID = re.compile(r"[0-9a-f]{64}")


def pull_policy(container: Any) -> str:
    """Return a container's imagePullPolicy, which defaults to Always for the tag `latest`."""
    name = str(container.get("image", "")).rpartition("/")[2]
    is_latest = "@" not in name and (":" not in name or name.endswith(":latest"))
    return container.get("imagePullPolicy") or ("Always" if is_latest else "IfNotPresent")


# -- starting containers ---------------------------------------------------------------------------


def start_containers(turn: PodSync) -> None:
    """Start containers one at a time: init containers and sidecars first, then the others."""
    for container in turn.run.of(ContainerKind.INIT, ContainerKind.SIDECAR):
        if container.kind is ContainerKind.INIT and container.exit_code == 0:
            continue
        if not container.is_alive or container.kind is ContainerKind.INIT:
            _advance(turn, container)
            return
        if not container.is_started:
            return
    busy = any(container.stage in STARTING_STAGES for container in turn.run.of(ContainerKind.MAIN))
    for container in turn.run.of(ContainerKind.MAIN, ContainerKind.EPHEMERAL):
        if busy and container.kind is ContainerKind.MAIN:
            continue
        busy = _advance(turn, container) or busy


def _advance(sync: PodSync, container: ContainerState) -> bool:
    """Advance a waiting container by one step, and return whether its start has begun."""
    if container.stage is ContainerStage.OVER:
        if not sync.run.should_restart(container):
            return False
        if sync.now < container.not_before:
            _back_off_restart(sync, container)
            return False
        if container.last_id:
            sync.do(RemoveContainers((container.last_id,)))
        container = sync.put(container.next_attempt())
    if container.stage is not ContainerStage.WAITING:
        return False
    if sync.now < container.not_before:
        if container.reason == "ErrImagePull":
            _back_off_pulling(sync, container)
        sync.wake(container.not_before)
        return False
    spec = sync.spec(container)
    if error := _image_name_error(spec["image"]):
        sync.record_event("InspectFailed", error, container.name, warning=True)
        sync.record_event("Failed", "Error: InvalidImageName", container.name, warning=True)
        _wait(sync, container, ActionFailure("InvalidImageName", error), BACKOFF_S)
        return True
    if pull_policy(spec) == "Always":
        sync.put(container, stage=ContainerStage.PULLING)
        _pull(sync, container.name, spec["image"])
    else:
        sync.put(container, stage=ContainerStage.LOOKING)
        sync.do(InspectImage(container.name, spec["image"]))
    return True


def _image_name_error(image: str) -> str:
    """Return the error in an image reference, or "". An image ID is accepted."""
    try:
        parse(image)
    except InvalidParameter as error:
        if _ID.fullmatch(image):
            return ""
        return (
            f'Failed to apply default image tag "{image}": couldn\'t parse image name "{image}": '
            f"{error.message}"
        )
    return ""


def _pull(sync: PodSync, name: str, image: str) -> None:
    sync.record_event("Pulling", f'Pulling image "{image}"', name)
    sync.do(PullImage(name, image))


def _format_pod(sync: PodSync) -> str:
    metadata = sync.run.pod["metadata"]
    return f"{metadata['name']}_{metadata.get('namespace', 'default')}({metadata.get('uid', '')})"


def _back_off_restart(sync: PodSync, container: ContainerState) -> None:
    """Keep a container that exits repeatedly waiting. Its status first shows why it ended."""
    sync.wake(container.not_before)
    if container.reason == "CrashLoopBackOff":
        return
    if container.exit_shown_until is None:
        message = (
            f"Back-off restarting failed container {container.name} in pod {_format_pod(sync)}"
        )
        sync.record_event("BackOff", message, container.name, warning=True)
        # The kubelet kills an unhealthy container and begins its back-off in a single sync.
        shown_s = 0.0 if container.is_unhealthy else min(container.backoff_s / 2, _EXIT_SHOWN_MAX_S)
        container = sync.put(container, exit_shown_until=sync.now + shown_s)
    if container.exit_shown_until and sync.now < container.exit_shown_until:
        sync.wake(container.exit_shown_until)
        return
    delay = _go_duration(round(container.backoff_s))
    message = f"back-off {delay} restarting failed container={container.name}"
    sync.put(container, reason="CrashLoopBackOff", message=f"{message} pod={_format_pod(sync)}")


def _go_duration(seconds: int) -> str:
    minutes, rest = divmod(seconds, 60)
    return f"{minutes}m{rest}s" if minutes else f"{rest}s"


def _back_off_pulling(sync: PodSync, container: ContainerState) -> None:
    """Change ErrImagePull to ImagePullBackOff shortly after a failed pull."""
    since = container.not_before - container.pull_delay_s
    if sync.now < since + _PULL_ERROR_SHOWN_S:
        sync.wake(since + _PULL_ERROR_SHOWN_S)
        return
    message = f'Back-off pulling image "{sync.spec(container)["image"]}"'
    sync.put(container, reason="ImagePullBackOff", message=message)
    sync.record_event("BackOff", message, container.name)
    sync.record_event("Failed", "Error: ImagePullBackOff", container.name, warning=True)


def restart_changed_containers(turn: PodSync, before: Mapping[str, Any]) -> None:
    """Restart the containers whose image has changed, and reset their back-off."""
    images = {
        spec["name"]: spec.get("image")
        for field in ("initContainers", "containers")
        for spec in before["spec"].get(field) or ()
    }
    for container in turn.run.parts:
        if (
            images.get(container.name, turn.spec(container)["image"])
            == turn.spec(container)["image"]
        ):
            continue
        if container.stage is ContainerStage.RUNNING and container.kind is not ContainerKind.INIT:
            why = f"Container {container.name} definition changed, will be restarted"
            if container.kind is ContainerKind.SIDECAR:
                why = f"Init container {container.name} definition changed"
            restart_container(turn, container, why)
        elif container.stage in (ContainerStage.WAITING, ContainerStage.OVER):
            turn.put(container, not_before=0.0, delay_s=0.0, pull_delay_s=0.0)


def restart_container(sync: PodSync, container: ContainerState, why: str) -> None:
    """Stop a running container so that it starts again with its new spec, without back-off."""
    _kill_container(sync, sync.put(container, is_outdated=True, delay_s=0.0), why, None)


# -- action results --------------------------------------------------------------------------------


def handle_container_result(turn: PodSync, action: Any, result: Any) -> None:
    """Handle the result of an action on a container."""
    container = turn.run.container(action.container)
    if container is None:
        return
    match action:
        case InspectImage() | PullImage() if container.stage in (
            ContainerStage.LOOKING,
            ContainerStage.PULLING,
        ):
            _on_image_result(turn, container, action, result)
        case CreateContainer() if container.stage is ContainerStage.CREATING:
            _on_created(turn, container, result)
        case StartContainer():
            _on_started(turn, container, action, result)
        case RunPostStartHook() if (
            container.stage is ContainerStage.GREETING and container.attempt == action.attempt
        ):
            _on_post_start_result(turn, container, result)
        case RunProbe() if container.attempt == action.attempt:
            _on_probe_result(turn, container, action.kind, result)


def _on_image_result(
    sync: PodSync, container: ContainerState, action: InspectImage | PullImage, result: Any
) -> None:
    image = action.image
    if image != sync.spec(container)["image"]:
        # The image was changed meanwhile, and must not inherit the old one's ID or back-off.
        sync.put(container, stage=ContainerStage.WAITING, not_before=0.0, pull_delay_s=0.0)
        return
    if isinstance(result, PulledImage):
        if isinstance(action, InspectImage):
            message = f'Container image "{image}" already present on machine'
        else:
            took = _format_elapsed(result.seconds)
            message = (
                f'Successfully pulled image "{image}" in {took} ({took} including waiting). '
                f"Image size: {result.size} bytes."
            )
        sync.record_event("Pulled", message, container.name)
        sync.put(container, stage=ContainerStage.CREATING, image_id=result.id, pull_delay_s=0.0)
        sync.do(CreateContainer(container.name, container.attempt))
        return
    if isinstance(action, InspectImage) and result is None:
        if pull_policy(sync.spec(container)) != "Never":
            sync.put(container, stage=ContainerStage.PULLING)
            _pull(sync, container.name, image)
            return
        message = f'Container image "{image}" is not present with pull policy of Never'
        sync.record_event("ErrImageNeverPull", message, container.name, warning=True)
        result = ActionFailure("ErrImageNeverPull", message)
    failure = (
        result if isinstance(result, ActionFailure) else ActionFailure("ErrImagePull", str(result))
    )
    if failure.reason == "ErrImagePull":
        message = f'Failed to pull image "{image}": {failure.message}'
        sync.record_event("Failed", message, container.name, warning=True)
    sync.record_event("Failed", f"Error: {failure.reason}", container.name, warning=True)
    delay = min(max(container.pull_delay_s * 2, BACKOFF_S), BACKOFF_MAX_S)
    _wait(sync, container, failure, delay, pull_delay_s=delay)


def _wait(
    sync: PodSync, container: ContainerState, failure: ActionFailure, delay_s: float, **fields: Any
) -> None:
    sync.put(
        container,
        stage=ContainerStage.WAITING,
        reason=failure.reason,
        message=failure.message,
        not_before=sync.now + delay_s,
        **fields,
    )


def _format_elapsed(seconds: float) -> str:
    return f"{seconds:.3f}s" if seconds >= 1 else f"{round(seconds * 1000)}ms"


def _on_created(sync: PodSync, container: ContainerState, result: Any) -> None:
    if isinstance(result, ActionFailure):
        sync.record_event("Failed", f"Error: {result.message}", container.name, warning=True)
        _wait(sync, container, result, _CONFIG_RETRY_S)
        return
    sync.record_event("Created", "Container created", container.name)
    container = sync.put(container, stage=ContainerStage.STARTING, id=str(result))
    sync.do(StartContainer(container.name, container.attempt, container.id))


def _on_started(
    sync: PodSync, container: ContainerState, action: StartContainer, result: Any
) -> None:
    is_current = container.attempt == action.attempt and container.stage is ContainerStage.STARTING
    if isinstance(result, ActionFailure):
        sync.record_event("Failed", f"Error: {result.message}", container.name, warning=True)
        if is_current and result.reason == INSUFFICIENT_MEMORY:
            sync.do(RemoveContainers((container.id,)))
            _wait(sync, container, result, _CONFIG_RETRY_S, id="")
        elif is_current:
            end = ContainerExit(
                container.name, container.attempt, 128, sync.now, message=result.message
            )
            failure = ActionFailure("RunContainerError", result.message)
            container = sync.put(container, start_failure=failure).after_exit(end)
            assert container.ended is not None
            ended = {**container.ended, "reason": "StartError", "startedAt": "1970-01-01T00:00:00Z"}
            sync.put(container, ended=ended)
        return
    # A process can exit before its start is confirmed, but it has still started.
    sync.record_event("Started", "Container started", container.name)
    if not is_current:
        return
    spec = sync.spec(container)
    container = sync.put(container, started_at=sync.now)
    if (spec.get("lifecycle") or {}).get("postStart"):
        sync.put(container, stage=ContainerStage.GREETING)
        sync.do(RunPostStartHook(container.name, container.attempt))
    else:
        sync.put(started(container, spec, sync.now))


def _on_post_start_result(sync: PodSync, container: ContainerState, result: Any) -> None:
    if not isinstance(result, ActionFailure):
        sync.put(started(container, sync.spec(container), sync.now))
        return
    sync.record_event("FailedPostStartHook", "PostStartHook failed", container.name, warning=True)
    failure = ActionFailure("PostStartHookError", result.message)
    _kill_container(sync, sync.put(container, start_failure=failure), "FailedPostStartHook")


def _kill_container(
    sync: PodSync, container: ContainerState, why: str, grace: float | None = None
) -> None:
    sync.record_event("Killing", why, container.name)
    grace = float(grace_s(sync.run.pod)) if grace is None else grace
    sync.put(container, stage=ContainerStage.STOPPING, grace_s=grace)
    sync.do(StopContainer(container.name, container.attempt, container.id, grace))


# -- probes ----------------------------------------------------------------------------------------


def _on_probe_result(sync: PodSync, container: ContainerState, kind: str, result: Any) -> None:
    spec = sync.spec(container)
    answer: str | None
    if isinstance(result, ActionFailure):
        answer, problem = None, f"errored and resulted in unknown state: {result.message}"
    elif not result:
        answer, problem = "", ""
    elif any(check.kind == kind and check.is_early for check in container.checks):
        answer, problem = None, ""
    else:
        answer, problem = str(result), f"failed: {result}"
    message = f"{kind.capitalize()} probe {problem}" if problem else ""
    if message and container.is_probed_for(kind):
        sync.record_event("Unhealthy", message, container.name, warning=True)
    container, must_restart = after_probe(container, kind, answer, spec, sync.now, message)
    container = sync.put(container)
    if must_restart:
        grace = spec[f"{kind}Probe"].get("terminationGracePeriodSeconds")
        why = f"Container {container.name} failed {kind} probe, will be restarted"
        if (spec.get("restartPolicy") or sync.run.pod["spec"].get("restartPolicy")) == "Never":
            why = f"Stopping container {container.name}"
        _kill_container(sync, sync.put(container, is_unhealthy=True), why, grace)


def run_due_probes(turn: PodSync) -> None:
    """Start the probes that are due, and schedule a wakeup for the next one."""
    for container in turn.run.parts:
        while (probe := next_probe(container)) is not None and probe.at <= turn.now:
            running = probe._replace(is_asking=True)
            checks = tuple(running if other is probe else other for other in container.checks)
            container = turn.put(container, checks=checks)
            turn.do(RunProbe(container.name, container.attempt, probe.kind))
        if probe is not None:
            turn.wake(probe.at)
