"""A swarm's recent history as compact rows, for the cluster view.

The rows come from the changes that the store retains anyway, so a view also shows what happened
before it was opened.
"""

from __future__ import annotations

from typing import Any

from labkit.cluster.store.interface import Stored
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.swarm.objects import EMPTY, Claim, Node, Record, Service, Task, decode
from labkit.cluster.swarm.specs import mode_of
from labkit.cluster.swarm.task_templates import template_image, template_version

_SPAN = "swarm/"
_INITIAL_REVISIONS = 2000
"""How many revisions a first request goes back, unless they were compacted."""


def history(keyspace: Keyspace, after: int) -> dict[str, Any]:
    """Return the changes after a revision.

    For -1 or a compacted revision, `base` holds the rows before those changes; otherwise it is
    None.
    """
    base = None
    if not keyspace.forgotten <= after <= keyspace.revision:
        # The client is far behind, or the swarm was recreated.
        after = max(keyspace.forgotten, keyspace.revision - _INITIAL_REVISIONS)
        items = keyspace.read(_SPAN, after).items if after else ()
        named = ((stored.key.removeprefix(_SPAN), stored) for stored in items)
        base = {key: _row(key, stored) for key, stored in named if key.startswith(_KINDS)}
    changes = [
        [change.revision, key, _row(key, change.now)]
        for change in keyspace.changes(_SPAN, after)
        if (key := change.key.removeprefix(_SPAN)).startswith(_KINDS)
    ]
    return {"base": base, "changes": changes, "revision": keyspace.revision}


def _row(key: str, stored: Stored | None) -> dict[str, Any] | None:
    return row_of(decode(key, stored.value)) if stored is not None else None


def row_of(record: Record) -> dict[str, Any]:
    """Return the cluster view's row for a node, service or task."""
    assert not isinstance(record, Claim)
    row: dict[str, Any] = _ROWS[type(record)](record)
    return {**row, "at": round(record.updated_at, 3)}


def _node(node: Node) -> dict[str, Any]:
    resources = node.description.get("Resources") or EMPTY
    return {
        "name": node.hostname or node.id[:12],
        "role": node.role,
        "state": node.state,
        "availability": node.availability,
        "message": node.message,
        "cpus": (resources.get("NanoCPUs") or 0) / 1e9,
        "memory": resources.get("MemoryBytes") or 0,
    }


def _service(service: Service) -> dict[str, Any]:
    mode = mode_of(service.spec)
    settings = next(iter((service.spec.get("Mode") or EMPTY).values()), None) or EMPTY
    template = service.spec.get("TaskTemplate") or EMPTY
    return {
        "name": service.name,
        "image": template_image(template),
        "mode": mode,
        "wanted": settings.get("Replicas", settings.get("TotalCompletions", 1)),
        "version": template_version(template),
        "update": str(service.update.get("State") or ""),
        "message": str(service.update.get("Message") or ""),
    }


def _task(task: Task) -> dict[str, Any]:
    reserved = (task.spec.get("Resources") or EMPTY).get("Reservations") or EMPTY
    return {
        "service": task.service_id,
        "name": task.service_name,
        "slot": task.slot,
        "node": task.node_id,
        "image": template_image(task.spec),
        "version": template_version(task.spec),
        "state": task.status.state.word,
        "wanted": task.is_wanted,
        "error": task.status.err,
        "cpus": (reserved.get("NanoCPUs") or 0) / 1e9,
        "memory": reserved.get("MemoryBytes") or 0,
        "made": round(task.created_at, 3),
    }


_ROWS: dict[type[Any], Any] = {Node: _node, Service: _service, Task: _task}
_KINDS = tuple(f"{kind.kind}/" for kind in _ROWS)
