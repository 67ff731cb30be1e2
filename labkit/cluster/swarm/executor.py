"""Task assignments, and hollow tasks, which go through their states without a process.

    READY       wanted so far: accepted → preparing → ready
    RUNNING     … → starting → running, until it ends by itself
    SHUTDOWN    stopped, and kept: its logs and its exit status can still be read
    REMOVE      stopped; it leaves the set once that was reported
    not in the set any more: its container is removed

A task that has ended is never started again; its orchestrator makes a new one.
"""

from __future__ import annotations

import heapq
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from labkit.cluster.control.executor import SetVersion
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
_NEVER = SetVersion("", 0, 0)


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


@dataclass
class _HollowNode:
    version: SetVersion = _NEVER
    tasks: dict[str, tuple[Assignment, TaskStatus]] = field(default_factory=dict)


class HollowTasks:
    """Hollow tasks on any number of nodes, driven by a table of stages.

    Call `due` at the time that `next_at` returns, and forward the reports.
    """

    def __init__(self, stages: Sequence[Stage] = STAGES) -> None:
        self._stages = stages
        self._nodes: dict[str, _HollowNode] = {}
        self._due: list[tuple[float, str, str]] = []

    def assign(self, node: str, version: SetVersion, workloads: Mapping[str, Assignment]) -> None:
        """Set the tasks of a node, unless `version` is older than the last one."""
        hollow_node = self._nodes.setdefault(node, _HollowNode())
        if version.cluster == hollow_node.version.cluster and version < hollow_node.version:
            return
        hollow_node.version = version
        before, hollow_node.tasks = hollow_node.tasks, {}
        for name, task in workloads.items():
            previous, status = before.get(name, (None, task.status))
            hollow_node.tasks[name] = task, status
            if previous is None or previous.desired != task.desired:
                heapq.heappush(self._due, (0.0, node, name))

    def next_at(self) -> float | None:
        """Return the time of the next transition, or None."""
        return self._due[0][0] if self._due else None

    def due(self, now: float) -> dict[str, dict[str, TaskStatus]]:
        """Advance the tasks to `now`; return the changed statuses by node and task."""
        reports: dict[str, dict[str, TaskStatus]] = {}
        while self._due and self._due[0][0] <= now:
            _, node, name = heapq.heappop(self._due)
            entry = self._nodes[node].tasks.get(name)
            if entry is None:
                continue
            task, before = entry
            status, next_due = advance(task, before, now, self._stages)
            if next_due is not None:
                heapq.heappush(self._due, (next_due, node, name))
            if status != before:
                self._nodes[node].tasks[name] = task, status
                reports.setdefault(node, {})[name] = status
        return reports

    def end(self, node: str, name: str, now: float, exit_code: int = 0) -> TaskStatus | None:
        """Simulate the exit of a task's process; return its status, or None if it is not
        running.
        """
        task, status = self._nodes[node].tasks[name]
        if status.state != TaskState.RUNNING:
            return None
        state = TaskState.FAILED if exit_code else TaskState.COMPLETE
        err = f"task: non-zero exit ({exit_code})" if exit_code else ""
        status = replace(
            status, state=state, at=now, message="finished", err=err, exit_code=exit_code
        )
        self._nodes[node].tasks[name] = task, status
        return status
