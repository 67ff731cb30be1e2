"""The writes that one reconcile of a service accumulates."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from labkit.cluster.control import Object, Outcome, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.objects import Node, Service, Task, key_of
from labkit.cluster.swarm.states import TaskState


class Plan:
    """The pending writes and requeue time of one service."""

    def __init__(self, view: View, service: Object, now: float) -> None:
        self.view = view
        self.now = now
        self.service: Service = service.value
        self._stored_service = service
        self._writes: dict[str, Write] = {}
        self._requeue_at: float | None = None

    def node(self, task: Task) -> Node | None:
        """Return the node of a task, or None."""
        node: Node | None = self.view.value(f"nodes/{task.node_id}")
        return node

    def create(self, task: Task) -> None:
        """Plan the creation of a task."""
        key = key_of(task)
        self._writes[key] = Write(key, task, NEW)

    def change(self, task: Object, **changes: Any) -> None:
        """Set fields of a task."""
        planned = self._writes.get(task.key)
        value = planned.value if planned is not None else task.value
        value = replace(value, **changes, updated_at=self.now)
        self._writes[task.key] = Write(task.key, value, task.revision)

    def set_desired_state(self, task: Object, desired: TaskState) -> None:
        """Advance the desired state of a task; it never moves backwards."""
        if task.value.desired < desired:
            self.change(task, desired=desired)

    def change_service(self, **changes: Any) -> None:
        """Set fields of the service."""
        self.service = replace(self.service, **changes, updated_at=self.now)
        key = self._stored_service.key
        self._writes[key] = Write(key, self.service, self._stored_service.revision)

    def requeue_at(self, at: float) -> None:
        """Reconcile the service again at this time at the latest."""
        self._requeue_at = at if self._requeue_at is None else min(at, self._requeue_at)

    def outcome(self) -> Outcome:
        """Return the planned writes and the requeue time."""
        return Outcome(tuple(self._writes.values()), self._requeue_at)
