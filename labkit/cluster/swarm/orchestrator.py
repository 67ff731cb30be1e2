"""The Swarm orchestrator, which reconciles the tasks of each service with its spec."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from labkit.cluster.control import Object, Outcome, Update, View
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.global_service import global_job, global_service
from labkit.cluster.swarm.objects import Node, Task
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.replicated import replicated, replicated_job
from labkit.cluster.swarm.specs import mode_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES, mark_for_removal

_BY_MODE: dict[str, Callable[[Plan, Sequence[Object]], None]] = {
    "replicated": replicated,
    "replicated-job": replicated_job,
    "global": global_service,
    "global-job": global_job,
}


class Orchestrator:
    """The controller that creates and stops the tasks of services, keyed by service ID."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The indexes of tasks by service and by node."""
        return INDEXES

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the IDs of the services that a change to a service, task or node affects."""
        kind, _, name = update.key.partition("/")
        if kind == "services":
            return (name,)
        if kind == "tasks":
            return _keys_for_task(update)
        if kind == "nodes" and _affects_placement(update):
            on_node = {task.value.service_id for task in view.by("tasks", "node", name)}
            global_services = {
                service.value.id
                for service in view.every("services")
                if mode_of(service.value.spec).startswith("global")
            }
            return sorted(on_node | global_services)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Reconcile the tasks of one service. Network attachments of plain containers have no
        service.
        """
        if not key:
            return Outcome()
        service = view.get(f"services/{key}")
        tasks = view.by("tasks", "service", key)
        if service is None:
            return Outcome(mark_for_removal(tasks, now))
        plan = Plan(view, service, now)
        _BY_MODE[mode_of(service.value.spec)](plan, tasks)
        return plan.outcome()


def _keys_for_task(update: Update) -> tuple[str, ...]:
    """Return a task's service if the task was created, deleted, started, ended or got a new desired
    state.
    """
    if update.now is None or update.before is None:
        task = update.now or update.before
        return (task.value.service_id,) if task is not None else ()
    now: Task = update.now.value
    before: Task = update.before.value
    is_significant = now.status.state != before.status.state and (
        now.status.state >= TaskState.RUNNING
    )
    return (now.service_id,) if is_significant or now.desired != before.desired else ()


def _affects_placement(update: Update) -> bool:
    """Return whether a node update changes anything that orchestration depends on."""
    if update.now is None or update.before is None:
        return True
    now: Node = update.now.value
    before: Node = update.before.value
    return (now.state, now.spec, now.role, now.description) != (
        before.state,
        before.spec,
        before.role,
        before.description,
    )
