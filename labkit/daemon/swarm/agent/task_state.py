"""The state machine of a Swarm task on its node, as a pure function.

    accepted → preparing → ready → starting → running → complete, failed
                  ↓                    ↓                       ↑ by itself
               rejected             failed         shutdown  ←┘ as desired

An event updates the state, and the next action depends on the state alone, so the order of
events does not matter. A task never runs twice: terminal states are final.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.control.executor import (
    Assigned,
    CancelActions,
    Done,
    Due,
    Failed,
    ObservedContainer,
    RuntimeEvent,
    SetTimer,
    Unassigned,
)
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState

_DRAIN_DELAY_S = 1.0
"""The delay before the stop signal, so that other nodes stop sending the task requests."""
_RETRY_DELAY_S = 2.0
"""The delay before a failed stop or removal (a full disk, for example) is retried."""
_DEFERRED_RETRY_S = 5.0


class CreateContainer(NamedTuple):
    """The action that pulls the image and creates the container; its result is the ID."""

    task: Assignment


class Start(NamedTuple):
    """The action that starts the container; its result is the container's state."""

    container: str


class Stop(NamedTuple):
    """The action that stops the container, with `grace_s` or the container's own timeout."""

    container: str
    grace_s: float | None


class Remove(NamedTuple):
    """The action that removes the container and the task's files."""

    container: str


class Deferred(NamedTuple):
    """The result of a create or start that must be retried later; the task shows `reason`."""

    reason: str


@dataclass(frozen=True, slots=True)
class LocalTask:
    """The state of a task on its node."""

    task: Assignment | None
    """The assignment; None for a container that no assignment set has listed."""
    status: TaskStatus
    container: str = ""
    """The container's ID, or its name until the ID is known; empty if there is none."""
    doing: type | None = None
    """The action in progress; Wake means that the last one failed and will be retried."""
    is_leaving: bool = False
    """True if the task has been removed from the assignment set."""
    ends_at: float = 0.0
    """The time of the stop signal; 0 until a shutdown is requested."""
    is_ill: bool = False
    """True if the health check failed, in which case the task is stopped and marked failed."""
    retry_at: float = 0.0
    """The time at which a deferred create or start is retried; 0 if none is waiting."""

    def to(self, state: TaskState, now: float, message: str, **more: Any) -> LocalTask:
        """Return a copy in the given state."""
        # The reason of a deferral must not outlive the state that it delayed.
        status = replace(self.status, state=state, at=now, message=message, **{"err": "", **more})
        return replace(self, status=status)

    @property
    def should_end(self) -> bool:
        """Return whether the task should be stopped."""
        if self.is_leaving or self.is_ill or self.task is None:
            return True
        return self.task.desired > TaskState.COMPLETE

    @property
    def has_process(self) -> bool:
        """Return whether the container was started and no exit has been observed."""
        return not self.retry_at and TaskState.STARTING <= self.status.state <= TaskState.RUNNING


class TaskStateMachine:
    """The workload state machine for Swarm tasks (SwarmKit's exec.Do)."""

    def step(
        self, state: LocalTask | None, event: Any, now: float
    ) -> tuple[LocalTask | None, Sequence[Any]]:
        """Return the new state and the actions that follow from an event."""
        updated = _apply_event(state, event, now)
        return (None, ()) if updated is None else _next_actions(updated, now)

    def report(self, state: LocalTask) -> TaskStatus | None:
        """Return the status to send to the managers, or None for an unassigned container."""
        return state.status if state.task is not None else None


# -- state updates --------------------------------------------------


def _apply_event(run: LocalTask | None, event: Any, now: float) -> LocalTask | None:
    match event:
        case Assigned(task, container):
            if run is None:
                return _initial_state(task, container, now)
            return replace(run, task=task, is_leaving=False)
        case Unassigned(container):
            if run is not None:
                return replace(run, is_leaving=True)
            alive = isinstance(container, ObservedContainer) and container.is_live
            state = TaskState.RUNNING if alive else TaskState.SHUTDOWN
            return LocalTask(None, TaskStatus(state, now), container.id, is_leaving=True)
    if run is None:
        return None
    if isinstance(event, Due):
        return replace(run, doing=None) if run.doing is SetTimer else run
    if isinstance(event, RuntimeEvent):
        return _apply_container_event(run, event.what, now)
    return _apply_result(replace(run, doing=None), event, now)


def _initial_state(task: Assignment, container: ObservedContainer | None, now: float) -> LocalTask:
    """Return the state of a newly assigned task, adopting its container if it has one."""
    run = LocalTask(task, task.status)
    if run.status.state.is_over:
        return replace(run, container=container.id if container is not None else "")
    if container is None:
        if run.has_process:
            reason = f"No such container: {task.name}"
            return run.to(TaskState.FAILED, now, run.status.message, err=reason)
        return run.to(TaskState.ACCEPTED, now, "accepted")
    run = replace(
        run, container=container.id, status=replace(run.status, container_id=container.id)
    )
    if container.status == "created":
        return run.to(TaskState.READY, now, "prepared")
    return _started(run, container, now) if container.is_live else _ended(run, container, now)


def _apply_result(run: LocalTask, event: Done | Failed, now: float) -> LocalTask | None:
    """Return the state after an action has succeeded or failed."""
    if isinstance(event, Done) and isinstance(event.result, Deferred):
        if not run.status.state.is_over and run.status.err != event.result.reason:
            run = run.to(run.status.state, now, run.status.message, err=event.result.reason)
        return replace(run, retry_at=now + _DEFERRED_RETRY_S)
    match event:
        case Done(CreateContainer(), identifier):
            created = replace(run, container=identifier)
            return created.to(TaskState.READY, now, "prepared", container_id=identifier)
        case Failed(CreateContainer(), reason):
            if run.should_end:
                return run.to(TaskState.SHUTDOWN, now, "shutdown")
            return run.to(TaskState.REJECTED, now, run.status.message, err=reason)
        case Done(Start(), observed):
            return _started(run, observed, now)
        case Failed(Start(), reason):
            if run.status.state.is_over:
                return run
            message = f"starting container failed: {reason}"
            return run.to(TaskState.FAILED, now, run.status.message, err=message)
        case Done(Stop(), observed):
            return _ended(run, observed, now)
        case Done(Remove()):
            return None if run.is_leaving else replace(run, container="")
        case Failed():
            return replace(run, doing=SetTimer)
    return run


def _apply_container_event(run: LocalTask, observed: ObservedContainer, now: float) -> LocalTask:
    """Return the state after the container exited, was removed or changed its health."""
    if observed.status in ("created", "paused", "restarting"):
        return run
    if observed.is_live:
        return _started(run, observed, now) if run.has_process else run
    run = _ended(run, observed, now)
    return replace(run, container="") if observed.status == "removing" else run


def _started(run: LocalTask, observed: ObservedContainer | None, now: float) -> LocalTask:
    """Return the state of a running container; with a health check, it must pass first."""
    if run.status.state.is_over:
        return run
    if observed is None or not observed.is_live:
        return _ended(run, observed, now)
    if observed.health == "unhealthy" and observed.status == "running":
        return replace(run, is_ill=True)
    fields: dict[str, Any] = {"pid": observed.pid, "ports": _published(run.task, observed)}
    if observed.health == "starting" and run.status.state < TaskState.RUNNING:
        return run.to(TaskState.STARTING, now, "starting", **fields)
    if run.status.state == TaskState.RUNNING:
        return replace(run, status=replace(run.status, **fields))
    return run.to(TaskState.RUNNING, now, "started", **fields)


def _ended(run: LocalTask, observed: ObservedContainer | None, now: float) -> LocalTask:
    if run.status.state.is_over:
        return run
    code = observed.exit_code if observed is not None else 0
    if run.should_end and not run.is_ill:
        return run.to(TaskState.SHUTDOWN, now, "shutdown", exit_code=code, pid=0)
    if observed is None or (observed.status == "removing" and not code):
        name = run.task.name if run.task is not None else run.container
        reason = f"No such container: {name}"
        return run.to(TaskState.FAILED, now, run.status.message, err=reason, pid=0)
    if not code:
        return run.to(TaskState.COMPLETE, now, "finished", exit_code=0, pid=0)
    cause = "dockerexec: unhealthy container" if run.is_ill else observed.error
    message = f"task: non-zero exit ({code})" + (f": {cause}" if cause else "")
    return run.to(TaskState.FAILED, now, run.status.message, err=message, exit_code=code, pid=0)


def _published(task: Assignment | None, observed: ObservedContainer) -> tuple[Json, ...]:
    """Return the host-mode ports with the numbers that the node allocated."""
    ports = []
    for port in task.ports if task is not None else ():
        protocol = port.get("Protocol") or "tcp"
        bindings = observed.ports.get(f"{port['TargetPort']}/{protocol}") or ()
        numbers = (int(binding["HostPort"]) for binding in bindings if binding["HostPort"])
        number = next(numbers, port.get("PublishedPort", 0))
        ports.append({**port, "Protocol": protocol, "PublishedPort": number})
    return tuple(ports)


# -- next actions --------------------------------------------------


def _next_actions(run: LocalTask, now: float) -> tuple[LocalTask | None, Sequence[Any]]:
    state = run.status.state
    if run.doing is SetTimer:
        return run, (SetTimer(now + _RETRY_DELAY_S),)
    if run.doing is not None:
        if run.should_end and run.doing is CreateContainer:  # a pull may take minutes
            return replace(run, doing=CancelActions), (CancelActions(),)
        return run, ()
    if run.should_end and not state.is_over:
        if run.has_process:
            needs_drain = run.task is not None and run.task.networks and not run.is_ill
            if needs_drain and not run.ends_at:
                run = replace(run, ends_at=now + _DRAIN_DELAY_S)
            if now < run.ends_at:
                return run, (SetTimer(run.ends_at),)
            return replace(run, doing=Stop), (Stop(run.container, _grace_s(run.task)),)
        run = run.to(TaskState.SHUTDOWN, now, "shutdown")
    if run.is_leaving:
        # Use the name if the ID is unknown: an interrupted create may have left a container.
        name = run.container or (run.task.name if run.task is not None else "")
        return replace(run, doing=Remove), (Remove(name),)
    if run.task is None or run.status.state.is_over:
        return run, ()
    task = run.task
    if run.retry_at:
        if now < run.retry_at:
            return run, (SetTimer(run.retry_at),)
        action = CreateContainer(task) if state < TaskState.READY else Start(run.container)
        return replace(run, doing=type(action), retry_at=0.0), (action,)
    if state < TaskState.READY:
        run = run.to(TaskState.PREPARING, now, "preparing")
        return replace(run, doing=CreateContainer), (CreateContainer(task),)
    if state == TaskState.READY and task.desired >= TaskState.RUNNING:
        run = run.to(TaskState.STARTING, now, "starting")
        return replace(run, doing=Start), (Start(run.container),)
    return run, ()


def _grace_s(task: Assignment | None) -> float | None:
    grace_ns = (task.spec.get("ContainerSpec") or {}).get("StopGracePeriod") if task else None
    return grace_ns / 1e9 if grace_ns is not None else None
