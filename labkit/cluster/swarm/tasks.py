"""Task creation, and predicates that relate a task to its service and node."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from labkit.cluster.control import Object, Update, View, Write
from labkit.cluster.swarm.constraints import fits, parse
from labkit.cluster.swarm.objects import EMPTY, Cluster, Node, Service, Task, TaskStatus
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.specs import constraints_of, is_job, specs_equal
from labkit.cluster.swarm.states import TaskState

_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_LENGTH = 25

INDEXES = {
    "tasks": {
        "service": lambda task: (task.service_id,),
        "node": lambda task: (task.node_id,) if task.node_id else (),
    }
}
"""The indexes that most controllers of a swarm need."""


def object_id(*parts: object) -> str:
    """Return a deterministic ID of 25 base-36 digits for these parts.

    If a decision is repeated, after a lost response or by a new leader, it creates the same task
    and the store accepts only one.
    """
    text = "\0".join(str(part) for part in parts)
    number = int.from_bytes(hashlib.sha256(text.encode()).digest()[:17], "big") % 36**_LENGTH
    digits = []
    for _ in range(_LENGTH):
        number, digit = divmod(number, 36)
        digits.append(_DIGITS[digit])
    return "".join(digits)


def cluster_of(view: View) -> Cluster | None:
    """Return the Cluster record, or None."""
    return next((stored.value for stored in view.every("clusters")), None)


def slot_of(task: Task) -> tuple[int, str]:
    """Return a task's slot as arguments for `new_task`: a number, or the node of a global
    service.
    """
    return (task.slot, "") if task.slot else (0, task.node_id)


def new_task(
    plan: Plan, slot: int = 0, node_id: str = "", *, before: Object | None, **changes: Any
) -> Task:
    """Build the next task for a slot or a global service's node; `before` is its predecessor."""
    service = plan.service
    spec = service.spec
    template = spec["TaskTemplate"]
    cluster = cluster_of(plan.view)
    defaults = (cluster.spec.get("TaskDefaults") or EMPTY) if cluster is not None else EMPTY
    last = before.value.id if before is not None else ""
    task = Task(
        id=object_id(service.id, service.round, slot or node_id, last),
        service_id=service.id,
        service_name=service.name,
        spec=template,
        spec_version=service.spec_version,
        slot=slot,
        node_id=node_id,
        desired=TaskState.COMPLETE if is_job(spec) else TaskState.RUNNING,
        status=TaskStatus(at=plan.now),
        endpoint=spec.get("EndpointSpec") or EMPTY,
        service_labels=spec.get("Labels") or EMPTY,
        iteration=service.iteration if is_job(spec) else None,
        log_driver=template.get("LogDriver") or defaults.get("LogDriver") or EMPTY,
        created_at=plan.now,
        updated_at=plan.now,
    )
    return replace(task, **changes) if changes else task


def mark_for_removal(tasks: Iterable[Object], now: float) -> list[Write]:
    """Return the writes that mark the tasks of a deleted service for removal."""
    return [
        Write(
            task.key,
            replace(task.value, desired=TaskState.REMOVE, updated_at=now),
            task.revision,
        )
        for task in tasks
        if task.value.desired != TaskState.REMOVE
    ]


def is_invalid(node: Node | None) -> bool:
    """Return whether a node is missing, down or drained, so that its tasks must move."""
    return node is None or node.state == "down" or node.availability == "drain"


def is_dirty(service: Service, task: Task, node: Node | None) -> bool:
    """Return whether an update must replace the task.

    It need not if only the placement changed and the task's node still satisfies it.
    """
    if task.spec_version == service.spec_version:
        return False
    template = service.spec["TaskTemplate"]
    if not specs_equal(service.spec.get("EndpointSpec"), task.endpoint):
        return True
    if specs_equal(template, task.spec):
        return False
    with_old_placement = {**template, "Placement": task.spec.get("Placement")}
    return not (
        specs_equal(with_old_placement, task.spec)
        and node is not None
        and fits(parse(constraints_of(template)), node)
    )


def is_resubmitted(update: Update) -> bool:
    """Return whether a service keeps its spec, endpoint and login, as in a repeated deployment."""
    if not update.key.startswith("services/") or update.before is None or update.now is None:
        return False
    old, new = update.before.value, update.now.value
    return bool((old.spec, old.endpoint, old.login) == (new.spec, new.endpoint, new.login))
