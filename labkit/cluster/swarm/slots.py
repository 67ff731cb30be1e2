"""Service slots and task restarts, like SwarmKit's restart supervisor.

The slots of a replicated service have numbers; those of a global service are its nodes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from labkit.cluster.control import Object
from labkit.cluster.swarm.objects import Task
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.specs import is_job, restart_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import is_invalid, new_task, slot_of

_OLD_TASK_S = 60.0
"""The longest wait for an old task to stop before its replacement starts."""


@dataclass
class Slot:
    """The state of a slot after `reconcile_slot`."""

    history: list[Object]
    """All tasks of the slot, oldest first."""
    live: list[Object]
    """The tasks that run or are desired to; more than one only during an update."""
    done: Object | None = None
    """The slot's last task, if it has ended and will not be replaced, and no task is live."""
    is_new: bool = False
    """True if this reconcile creates a task for the slot."""

    @property
    def is_filled(self) -> bool:
        """Return whether the slot needs no new task."""
        return bool(self.live) or self.done is not None or self.is_new


def by_slot(tasks: Iterable[Object]) -> dict[int | str, list[Object]]:
    """Group a service's tasks by slot, oldest first, omitting those marked for removal."""
    histories: dict[int | str, list[Object]] = {}
    for task in sorted(tasks, key=lambda stored: (stored.created, stored.key)):
        if task.value.desired != TaskState.REMOVE:
            histories.setdefault(task.value.slot or task.value.node_id, []).append(task)
    return histories


def reconcile_slot(plan: Plan, history: list[Object]) -> Slot:
    """Replace finished tasks, start those whose delay is over, and return the slot's state."""
    live: list[Object] = []
    ended: list[Object] = []
    for task in history:
        if task.value.desired <= TaskState.COMPLETE:
            (ended if _has_ended(plan, task.value) else live).append(task)
    slot = Slot(history, list(live))
    if live and not _was_to_replace(ended, live):
        for task in ended:
            plan.set_desired_state(task, TaskState.SHUTDOWN)
    elif ended:
        for task in ended[:-1]:
            plan.set_desired_state(task, TaskState.SHUTDOWN)
        _replace(plan, slot, ended[-1])
    elif history and not _may_restart(plan, history[-1].value, history):
        slot.done = history[-1]
    for task in live:
        if task.value.desired == TaskState.READY:
            _start(plan, task)
    return slot


def _was_to_replace(ended: list[Object], live: list[Object]) -> bool:
    """Return whether the last finished task was a start-first replacement that must be retried."""
    return bool(ended) and all(
        ended[-1].created > task.created and ended[-1].value.spec_version != task.value.spec_version
        for task in live
    )


def fill(plan: Plan, history: list[Object], *, slot: int = 0, node_id: str = "") -> None:
    """Create a task for an empty slot."""
    last = history[-1] if history else None
    changes: dict[str, Any] = {}
    if last is not None and _still_runs(plan, last.value):
        changes = {"desired": TaskState.READY, "not_before": plan.now, "waits_for": last.value.id}
    plan.create(new_task(plan, slot=slot, node_id=node_id, before=last, **changes))


def _still_runs(plan: Plan, task: Task) -> bool:
    """Return whether the task may still have a process to wait for."""
    if task.status.state < TaskState.ASSIGNED or task.status.state.is_over:
        return False
    node = plan.node(task)
    return node is not None and node.state != "down"


def _has_ended(plan: Plan, task: Task) -> bool:
    if task.status.state.is_over:
        return True
    return bool(task.node_id) and is_invalid(plan.node(task))


def _replace(plan: Plan, slot: Slot, last: Object) -> None:
    """Apply the restart policy to a finished task: whether to replace it, and after what delay."""
    task: Task = last.value
    if task.desired == TaskState.READY and plan.now < task.not_before:
        # The task failed before its start time, perhaps because of a missing image. Keep the
        # restart delay, or its replacements would be created as fast as they fail.
        plan.requeue_at(task.not_before)
        slot.live.append(last)
        return
    if not _may_restart(plan, task, slot.history):
        if task.iteration is None or task.status.state != TaskState.COMPLETE:
            plan.set_desired_state(last, TaskState.SHUTDOWN)
        slot.done = last
        return
    node = plan.node(task)
    is_drained = node is not None and node.availability == "drain"
    delay_s = 0.0 if is_drained else restart_of(task.spec).delay_s
    still_runs = _still_runs(plan, task)
    changes: dict[str, Any] = {}
    if delay_s or still_runs:
        changes = {
            "desired": TaskState.READY,
            "not_before": plan.now + delay_s,
            "waits_for": task.id if still_runs else "",
        }
    plan.create(new_task(plan, *slot_of(task), before=slot.history[-1], **changes))
    plan.set_desired_state(last, TaskState.SHUTDOWN)
    slot.is_new = True


def _may_restart(plan: Plan, task: Task, history: list[Object]) -> bool:
    policy = restart_of(task.spec)
    if policy.condition == "none":
        return False
    if task.status.state == TaskState.COMPLETE and (
        policy.condition == "on-failure" or is_job(plan.service.spec)
    ):
        return False
    if not policy.attempts_max:
        return True
    # Every task of a version except the first counts as a restart.
    restarts = [
        attempt.value for attempt in history if attempt.value.spec_version == task.spec_version
    ][1:]
    if policy.window_s:
        since = task.status.at - policy.window_s
        restarts = [attempt for attempt in restarts if attempt.created_at > since]
    return len(restarts) < policy.attempts_max


def _start(plan: Plan, waiting: Object) -> None:
    """Start a READY task once its delay is over and its predecessor has stopped."""
    task: Task = waiting.value
    if plan.now < task.not_before:
        plan.requeue_at(task.not_before)
        return
    before: Task | None = plan.view.value(f"tasks/{task.waits_for}") if task.waits_for else None
    deadline = task.not_before + _OLD_TASK_S
    if before is not None and _still_runs(plan, before) and plan.now < deadline:
        plan.requeue_at(deadline)
        return
    is_finite = task.iteration is not None
    plan.set_desired_state(waiting, TaskState.COMPLETE if is_finite else TaskState.RUNNING)
