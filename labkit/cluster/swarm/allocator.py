"""The allocator, which assigns ingress ports and overlay addresses before scheduling, as in
SwarmKit.

A task stays NEW until it has an address on each of its networks.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf
from labkit.cluster.swarm.objects import EMPTY, Service, Task, TaskStatus
from labkit.cluster.swarm.overlays import (
    Addresses,
    attach,
    node_addresses,
    release_addresses,
    with_virtual_ips,
)
from labkit.cluster.swarm.ports import publish
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import is_resubmitted

_MAX_WRITES = 500


class Allocator:
    """The controller that allocates ports and addresses for all pending objects in one pass."""

    def __init__(self) -> None:
        self._new: dict[str, None] = {}
        """The keys of NEW tasks, in arrival order."""

    @property
    def indexes(self) -> Mapping[str, Mapping[str, IndexOf]]:
        """No indexes are needed."""
        return {}

    def keys(self, _view: View, update: Update) -> Iterable[str]:
        """Enqueue a pass for a changed service, a NEW task or a task with networks."""
        if update.key.startswith("services/"):
            return () if is_resubmitted(update) else ("",)
        if not update.key.startswith("tasks/"):
            return ()
        if update.now is not None and update.now.value.status.state == TaskState.NEW:
            self._new[update.key] = None
            return ("",)
        self._new.pop(update.key, None)
        task = update.now or update.before
        return ("",) if task is not None and task.value.networks else ()

    def reconcile(self, view: View, _key: str, now: float) -> Outcome:
        """Update the endpoints that differ from their spec (after a rollback), then
        allocate tasks.
        """
        writes: list[Write] = []
        addresses = Addresses(view)
        for stored_service in view.every("services"):
            service: Service = stored_service.value
            spec = service.spec.get("EndpointSpec") or EMPTY
            if service.endpoint.get("Spec", EMPTY) != (spec or {"Mode": "vip"}):
                published = publish(view, service)
                service = replace(service, endpoint=published.endpoint)
                writes += published.writes
            service, claims = with_virtual_ips(view, service, addresses)
            writes += claims
            if service != stored_service.value:
                service = replace(service, updated_at=now)
                writes.append(Write(stored_service.key, service, stored_service.revision))
        if view.count("networks"):
            writes += [*release_addresses(view), *node_addresses(view, addresses)]
        for key in self._new:
            if len(writes) >= _MAX_WRITES:
                return Outcome(tuple(writes), now)
            stored_task = view.get(key)
            assert stored_task is not None
            task: Task = stored_task.value
            task, claims, error = attach(view, task, addresses)
            writes += claims
            if error:
                if task.status.err != error:
                    task = replace(task, status=replace(task.status, err=error), updated_at=now)
                    writes.append(Write(key, task, stored_task.revision))
                continue
            status = TaskStatus(TaskState.PENDING, now, "pending task scheduling")
            task = replace(task, status=status, updated_at=now)
            writes.append(Write(key, task, stored_task.revision))
        return Outcome(tuple(writes))
