"""SwarmKit's constraint enforcer: it rejects tasks whose node has lost a label or resources."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.constraints import fits, parse
from labkit.cluster.swarm.objects import EMPTY, Node, Service, Task, TaskStatus
from labkit.cluster.swarm.placement import requirements_of
from labkit.cluster.swarm.specs import constraints_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import INDEXES


class ConstraintEnforcer:
    """The controller that rejects tasks that no longer fit their node, keyed by node ID."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """The task indexes; this controller looks up tasks by node."""
        return INDEXES

    def keys(self, _view: View, update: Update) -> Iterable[str]:
        """Enqueue a node whose spec, description or role has changed."""
        kind, _, name = update.key.partition("/")
        if kind != "nodes" or update.now is None:
            return ()
        if update.before is not None:
            now, before = update.now.value, update.before.value
            if (now.spec, now.description, now.role) == (
                before.spec,
                before.description,
                before.role,
            ):
                return ()
        return (name,)

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        """Reject the tasks that no longer fit the node; the orchestrator replaces them."""
        node: Node | None = view.value(f"nodes/{key}")
        if node is None or node.availability != "active":
            return []  # a paused node keeps its tasks; a drained one loses them anyway
        resources = node.description.get("Resources") or EMPTY
        cpus, memory = resources.get("NanoCPUs") or 0, resources.get("MemoryBytes") or 0
        writes = []
        for stored in view.by("tasks", "node", key):
            task: Task = stored.value
            if task.desired > TaskState.COMPLETE or task.status.state.is_over:
                continue
            # Use the service's constraints: if only they change, tasks that still satisfy them keep
            # their original spec.
            service: Service | None = view.value(f"services/{task.service_id}")
            template = service.spec["TaskTemplate"] if service is not None else task.spec
            requirements = requirements_of(task)
            if (
                fits(parse(constraints_of(template)), node)
                and requirements.cpus <= cpus
                and requirements.memory <= memory
            ):
                cpus, memory = cpus - requirements.cpus, memory - requirements.memory
                continue
            status = TaskStatus(
                TaskState.REJECTED,
                now,
                "task rejected by constraint enforcer",
                "assigned node no longer meets constraints",
                container_id=task.status.container_id,
            )
            task = replace(task, status=status, updated_at=now)
            writes.append(Write(stored.key, task, stored.revision))
        return writes
