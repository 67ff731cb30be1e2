"""Operations that update and remove swarm nodes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from labkit.base.types import Json
from labkit.cluster.control import View, Write
from labkit.cluster.swarm.errors import invalid, out_of_sequence, precondition
from labkit.cluster.swarm.objects import Node, Task
from labkit.cluster.swarm.states import TaskState

_ROLES = ("worker", "manager")
_AVAILABILITIES = ("active", "pause", "drain")


def update_node(view: View, node_id: str, version: int, spec: Json, now: float) -> list[Write]:
    """Return the write that updates a node's spec. The managers and the node then apply a role
    change.
    """
    stored = view.get(f"nodes/{node_id}")
    assert stored is not None
    node: Node = stored.value
    if stored.revision != version:
        raise out_of_sequence()
    role, availability = spec.get("Role") or "", spec.get("Availability") or ""
    if role not in _ROLES:
        raise invalid(f'invalid Role: "{role}"')
    if availability not in _AVAILABILITIES:
        raise invalid(f'invalid Availability: "{availability}"')
    if role == "worker" and node.spec.get("Role") == "manager":
        managers = [
            other for other in view.every("nodes") if other.value.spec.get("Role") == "manager"
        ]
        if len(managers) == 1:
            raise precondition("attempting to demote the last manager of the swarm")
    spec = {**node.spec, **spec, "Labels": spec.get("Labels") or {}}
    return [Write(stored.key, replace(node, spec=spec, updated_at=now), stored.revision)]


def check_quorum_without(member: int, statuses: Mapping[int, str]) -> None:
    """Refuse to demote a member if too few of the others are reachable."""
    others = [status for number, status in statuses.items() if number != member]
    if others and 2 * others.count("unreachable") >= len(others):
        raise precondition(
            "can't remove member from the raft: this would result in a loss of quorum"
        )


def remove_node(view: View, node_id: str, *, force: bool) -> list[Write]:
    """Return the writes that remove a node and orphan its unfinished tasks."""
    stored = view.get(f"nodes/{node_id}")
    assert stored is not None
    node: Node = stored.value
    if node.role == "manager" or node.spec.get("Role") == "manager":
        raise precondition(
            f"node {node_id} is a cluster manager and is a member of the raft cluster. "
            "It must be demoted to worker before removal"
        )
    if node.state == "ready" and not force:
        raise precondition(f"node {node_id} is not down and can't be removed")
    writes = [Write(stored.key, None, stored.revision)]
    for stored_task in view.by("tasks", "node", node_id):
        task: Task = stored_task.value
        if not task.status.state.is_over:
            status = replace(task.status, state=TaskState.ORPHANED)
            writes.append(
                Write(stored_task.key, replace(task, status=status), stored_task.revision)
            )
    return writes
