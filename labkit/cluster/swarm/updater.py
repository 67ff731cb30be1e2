"""Rolling updates and rollbacks of a service, like SwarmKit's update supervisor.

Progress is derived from the tasks that carry the update's `round`. A slot occupies one of
`parallelism` workers until its new task runs or fails and the delay has passed. Failures count
during the `monitor` period; too many pause the update or roll it back.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labkit.base.types import Json
from labkit.cluster.control import Object
from labkit.cluster.swarm.objects import EMPTY, Service, Task
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.slots import Slot
from labkit.cluster.swarm.specs import Rollout, rollout_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import is_dirty, new_task, slot_of

_MIN_ROLLBACK_S = 1.0
"""The minimum duration of a rollback, so that polling clients see one that changes nothing."""
_FAILED = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED)


def rolled_back(service: Service, now: float, message: str) -> dict[str, object]:
    """Return the field changes that roll a service back to its previous spec."""
    return {
        "spec": service.previous_spec,
        "spec_version": service.previous_spec_version,
        "login": service.previous_login,
        "round": service.round + 1,
        "update": {
            "State": "rollback_started",
            "StartedAt": service.update.get("StartedAt", now),
            "Message": message,
        },
    }


def update(plan: Plan, slots: Sequence[Slot]) -> None:
    """Advance the rolling update by one step; `slots` are the slots to keep, in update order."""
    service = plan.service
    state = service.update.get("State", "")
    is_rollback = state.startswith("rollback")
    rollout = rollout_of(service.spec, is_rollback=is_rollback)
    # A slot is one replica, and it is dirty while its task is of an earlier version.
    dirty_slots = [
        slot
        for slot in slots
        if not _use_existing_task(plan, slot, rollout)
        # Each slot is updated once; the restart policy handles a failed task.
        and not any(task.value.round == service.round for task in slot.history)
    ]
    if state.endswith("paused"):
        return
    new_tasks = _tasks_of_update(plan, slots)
    if not dirty_slots and not new_tasks:
        visible_until = service.updated_at + _MIN_ROLLBACK_S
        if state == "rollback_started" and plan.now < visible_until:
            plan.requeue_at(visible_until)
        elif state in ("updating", "rollback_started"):
            _complete(plan, is_rollback=is_rollback)
        return
    if state not in ("updating", "rollback_started"):
        if not dirty_slots:
            return
        plan.change_service(
            update={
                "State": "updating",
                "StartedAt": plan.now,
                "Message": "update in progress",
            }
        )
    if _has_failed(
        plan, new_tasks, len(dirty_slots) + len(new_tasks), rollout, is_rollback=is_rollback
    ):
        return
    _advance(plan, dirty_slots, new_tasks, rollout, is_rollback=is_rollback)


def _advance(
    plan: Plan,
    dirty_slots: Sequence[Slot],
    new_tasks: Sequence[Task],
    rollout: Rollout,
    *,
    is_rollback: bool,
) -> None:
    """Update as many slots as the parallelism allows, or end the update once it is monitored."""
    # A slot is busy until its new task is up, and for the update's delay after that.
    busy_slots, last_up_at = 0, 0.0
    for task in new_tasks:
        up_at = _up_at(task)
        if up_at is None:
            busy_slots += 1
        else:
            last_up_at = max(last_up_at, up_at)
            if plan.now < up_at + rollout.delay_s:
                busy_slots += 1
                plan.requeue_at(up_at + rollout.delay_s)
    if dirty_slots:
        parallelism = rollout.parallelism or len(dirty_slots)  # 0 means all at once
        for slot in dirty_slots[: max(parallelism - busy_slots, 0)]:
            _update_slot(plan, slot, rollout)
    elif all(_up_at(task) is not None for task in new_tasks):
        monitor_s = rollout.monitor_s
        if rollout.delay_s >= monitor_s:
            monitor_s = rollout.delay_s + 1.0
        if plan.now >= last_up_at + monitor_s:
            _complete(plan, is_rollback=is_rollback)
        else:
            plan.requeue_at(last_up_at + monitor_s)


def _tasks_of_update(plan: Plan, slots: Sequence[Slot]) -> list[Task]:
    """Return the tasks that the current update has created, or else their replacements.

    A task whose node went down before it ran reports nothing more, and would block the update.
    """
    if not plan.service.round:
        return []
    tasks = []
    for slot in slots:
        is_awaited = False
        for stored in slot.history:
            task: Task = stored.value
            is_awaited = is_awaited or task.round == plan.service.round
            is_abandoned = task.desired >= TaskState.SHUTDOWN and _up_at(task) is None
            if is_awaited and not is_abandoned:
                tasks.append(task)
                is_awaited = False
    return tasks


def _up_at(task: Task) -> float | None:
    """Return when the task started running or failed, or None if it has done neither."""
    if task.running_at:
        return task.running_at
    return task.status.at if task.status.state.is_over else None


def _use_existing_task(plan: Plan, slot: Slot, rollout: Rollout) -> bool:
    """Keep one up-to-date task in the slot and stop the others; return False if there is none."""
    if not slot.live:
        done = slot.done
        return done is None or not is_dirty(plan.service, done.value, plan.node(done.value))
    new: list[Object] = []
    old: list[Object] = []
    for task in slot.live:
        dirty = is_dirty(plan.service, task.value, plan.node(task.value))
        (old if dirty else new).append(task)
    if not new:
        return False
    new.sort(key=lambda task: (task.value.status.state == TaskState.RUNNING, task.created))
    best = new.pop()
    if best.value.status.state == TaskState.RUNNING or not rollout.is_start_first:
        new += old
    for task in new:
        plan.set_desired_state(task, TaskState.SHUTDOWN)
    return True


def _update_slot(plan: Plan, slot: Slot, rollout: Rollout) -> None:
    """Put a task of the new version into a slot."""
    old = slot.live or ([slot.done] if slot.done is not None else [])
    last: Object = slot.history[-1]
    first: Task = old[0].value
    running = [task for task in slot.live if not task.value.status.state.is_over]
    changes: dict[str, Any] = {"round": plan.service.round}
    if running and not rollout.is_start_first:
        # With stop-first, the new task is prepared, but starts only after the old one has stopped.
        waits_for = running[-1].value
        if waits_for.status.state >= TaskState.ASSIGNED:
            changes |= {
                "desired": TaskState.READY,
                "not_before": plan.now,
                "waits_for": waits_for.id,
            }
    plan.create(new_task(plan, *slot_of(first), before=last, **changes))
    if not rollout.is_start_first:
        for task in slot.live:
            plan.set_desired_state(task, TaskState.SHUTDOWN)


def _has_failed(
    plan: Plan, new_tasks: Sequence[Task], total: int, rollout: Rollout, *, is_rollback: bool
) -> bool:
    """Return whether too many tasks have failed, and if so pause or roll back the update."""
    # A task counts if it failed before it ran, or within the monitoring period after that.
    failed = [
        task
        for task in new_tasks
        if task.status.state in _FAILED
        and (not task.running_at or task.status.at - task.running_at <= rollout.monitor_s)
    ]
    if rollout.on_failure == "continue" or len(failed) <= rollout.failure_ratio_max * total:
        return False
    cause = f"due to failure or early termination of task {failed[-1].id}"
    service = plan.service
    if rollout.on_failure == "rollback" and not is_rollback and service.previous_spec:
        changes = rolled_back(service, plan.now, f"update rolled back {cause}")
        plan.change_service(**changes, previous_spec=EMPTY, previous_spec_version=0)
    elif is_rollback:
        _set_update_status(plan, "rollback_paused", f"rollback paused {cause}")
    else:
        _set_update_status(plan, "paused", f"update paused {cause}")
    return True


def _complete(plan: Plan, *, is_rollback: bool) -> None:
    if is_rollback:
        _set_update_status(plan, "rollback_completed", "rollback completed", CompletedAt=plan.now)
    else:
        _set_update_status(plan, "completed", "update completed", CompletedAt=plan.now)


def _set_update_status(plan: Plan, state: str, message: str, **more: object) -> None:
    status: Json = {**plan.service.update, "State": state, "Message": message, **more}
    plan.change_service(update=status)
