"""SwarmKit's task reaper: it deletes stopped tasks marked for removal, and excess task history."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from labkit.cluster.control import Object, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.objects import EMPTY, Service, Task
from labkit.cluster.swarm.slots import by_slot
from labkit.cluster.swarm.specs import restart_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES, cluster_of

_HISTORY = 5


class TaskReaper:
    """The controller that deletes old tasks, keyed by service ID."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The task indexes; this controller looks up tasks by service."""
        return INDEXES

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Enqueue services with a new or finished task, and all services when the cluster
        changes.
        """
        kind, _, name = update.key.partition("/")
        if kind == "tasks" and update.now is not None:
            task: Task = update.now.value
            if (
                update.before is None
                or task.desired == TaskState.REMOVE
                or task.status.state.is_over > update.before.value.status.state.is_over
            ):
                return (task.service_id,)
        if kind == "services":
            return (name,)
        if kind == "nodes" and update.now is None:
            return sorted({task.value.service_id for task in view.by("tasks", "node", name)})
        if kind == "clusters":
            return [service.value.id for service in view.every("services")]
        return ()

    def reconcile(self, view: View, key: str, _now: float) -> list[Write]:
        """Delete a service's removable tasks and its history beyond the retention limit."""
        tasks = view.by("tasks", "service", key)
        gone = [task for task in tasks if _can_delete(view, task.value)]
        service: Service | None = view.value(f"services/{key}")
        cluster = cluster_of(view)
        if service is not None and cluster is not None:
            orchestration = cluster.spec.get("Orchestration") or EMPTY
            limit = orchestration.get("TaskHistoryRetentionLimit", _HISTORY)
            attempts = restart_of(service.spec["TaskTemplate"]).attempts_max
            if attempts:  # restarts are counted from the stored tasks
                limit = attempts + 1
            if limit >= 0:
                for history in by_slot(tasks).values():
                    gone += _too_old(history, limit, service)
        return [Write(task.key, None, task.revision) for task in gone]


def _can_delete(view: View, task: Task) -> bool:
    """Return whether a task marked for removal has stopped or never reached a node."""
    if task.desired != TaskState.REMOVE:
        return False
    return (
        task.status.state < TaskState.ASSIGNED
        or task.status.state.is_over
        or view.get(f"nodes/{task.node_id}") is None
    )


def _too_old(history: list[Object], limit: int, service: Service) -> list[Object]:
    surplus = len(history) - limit
    is_updating = service.update.get("State") in ("updating", "rollback_started")
    old: list[Object] = []
    for stored in history[:-1]:
        if len(old) >= surplus:
            break
        task: Task = stored.value
        never_ran = task.status.state < TaskState.ASSIGNED and task.desired > TaskState.COMPLETE
        is_counted = is_updating and task.round == service.round
        has_ended = task.desired > TaskState.COMPLETE and task.status.state.is_over
        if (has_ended or never_ran) and not is_counted:
            old.append(stored)
    return old
