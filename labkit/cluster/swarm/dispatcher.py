"""The dispatcher's logic, as in SwarmKit: a node's assignments, and the writes for its status
reports.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from labkit.base.errors import LabkitError
from labkit.base.types import Json
from labkit.cluster.control import View, Write
from labkit.cluster.swarm.objects import EMPTY, Assignment, Task, TaskStatus
from labkit.cluster.swarm.overlays import local_networks
from labkit.cluster.swarm.ports import host_ports
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.templates import Render, expand


def assignments(view: View, node_id: str, render: Render) -> dict[str, Assignment]:
    """Return a node's full assignment set by task ID. `view` needs the task index `node`.

    Finished tasks stay in the set until they are reaped, which preserves their logs.
    """
    node = view.value(f"nodes/{node_id}")
    assigned: dict[str, Assignment] = {}
    for stored in view.by("tasks", "node", node_id):
        task: Task = stored.value
        if task.status.state < TaskState.ASSIGNED or not task.service_id:
            continue
        try:
            spec = expand(task, node, render)
        except LabkitError:
            spec = task.spec  # validated at service creation; the node reports the error
        assigned[task.id] = Assignment(
            id=task.id,
            name=task.name,
            service_id=task.service_id,
            service_name=task.service_name,
            node_id=node_id,
            slot=task.api_slot,
            desired=task.desired,
            spec=spec,
            labels={
                **((spec.get("ContainerSpec") or EMPTY).get("Labels") or EMPTY),
                "com.docker.swarm.node.id": node_id,
                "com.docker.swarm.service.id": task.service_id,
                "com.docker.swarm.service.name": task.service_name,
                "com.docker.swarm.task": "",
                "com.docker.swarm.task.id": task.id,
                "com.docker.swarm.task.name": task.name,
            },
            ports=host_ports(task.endpoint),
            networks=task.networks,
            status=task.status,
            local_networks=local_networks(view, task),
        )
    return assigned


def files_of(assigned: Mapping[str, Assignment]) -> tuple[set[str], set[str]]:
    """Return the IDs of the secrets and of the configs that the assignments use."""
    secrets: set[str] = set()
    configs: set[str] = set()
    for task in assigned.values():
        if task.desired <= TaskState.COMPLETE:
            container = task.spec.get("ContainerSpec") or EMPTY
            secrets |= {reference["SecretID"] for reference in container.get("Secrets") or ()}
            configs |= {reference["ConfigID"] for reference in container.get("Configs") or ()}
    return secrets, configs


def logins_of(view: View, assigned: Mapping[str, Assignment]) -> dict[str, Json]:
    """Return the registry credentials for the assignments, by service ID."""
    services = {task.service_id for task in assigned.values() if task.desired <= TaskState.COMPLETE}
    candidates = ((name, view.value(f"services/{name}")) for name in services)
    return {name: service.login for name, service in candidates if service and service.login}


def report_writes(
    view: View, node_id: str, reports: Mapping[str, TaskStatus], now: float
) -> list[Write]:
    """Return the writes for a node's status reports, ignoring stale ones and other nodes' tasks."""
    writes = []
    for name, status in reports.items():
        stored = view.get(f"tasks/{name}")
        if stored is None or stored.value.node_id != node_id:
            continue
        task: Task = stored.value
        if not status.follows(task.status):
            continue
        running_at = task.running_at
        if status.state == TaskState.RUNNING and not running_at:
            running_at = now
        task = replace(task, status=status, running_at=running_at, updated_at=now)
        writes.append(Write(stored.key, task, stored.revision))
    return writes
