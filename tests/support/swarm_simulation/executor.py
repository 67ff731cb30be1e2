"""Hollow tasks, which go through their states without a process.

    READY       wanted so far: accepted → preparing → ready
    RUNNING     … → starting → running, until it ends by itself
    SHUTDOWN    stopped, and kept: its logs and its exit status can still be read
    REMOVE      stopped; it leaves the set once that was reported
    not in the set any more: its container is removed

A task that has ended is never started again; its orchestrator makes a new one.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState


class Stage(NamedTuple):
    """A state that a task enters on its node, and the delay before it does."""

    state: TaskState
    message: str
    after_s: float


STAGES: tuple[Stage, ...] = (
    Stage(TaskState.ACCEPTED, "accepted", 0.0),
    Stage(TaskState.PREPARING, "preparing", 0.0),
    Stage(TaskState.READY, "prepared", 0.1),
    Stage(TaskState.STARTING, "starting", 0.0),
    Stage(TaskState.RUNNING, "started", 0.05),
)
_STOP_S = 0.05


def advance(
    task: Assignment, status: TaskStatus, now: float, stages: Sequence[Stage] = STAGES
) -> tuple[TaskStatus, float | None]:
    """Return a hollow task's status at `now`, and the time of its next transition, if any."""
    if status.state.is_over:
        return status, None
    if task.desired > TaskState.COMPLETE:
        due = status.at + _STOP_S
        if now < due:
            return status, due
        return TaskStatus(TaskState.SHUTDOWN, now, "shutdown"), None
    for stage in stages:
        if stage.state <= status.state:
            continue
        if stage.state > task.desired:
            break
        due = status.at + stage.after_s
        if now < due:
            return status, due
        status = TaskStatus(stage.state, due if due > 0 else now, stage.message)
    return status, None
