"""The orchestration of global services and global jobs: one task on each eligible node."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.cluster.control import Object
from labkit.cluster.swarm.constraints import fits, parse
from labkit.cluster.swarm.objects import Node
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.replicated import this_iteration
from labkit.cluster.swarm.slots import Slot, by_slot, fill, reconcile_slot
from labkit.cluster.swarm.specs import constraints_of
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.tasks import is_invalid
from labkit.cluster.swarm.updater import update


def global_service(plan: Plan, tasks: Sequence[Object]) -> None:
    """Plan one task on each available node that satisfies the constraints."""
    update(plan, _on_each_node(plan, tasks))


def global_job(plan: Plan, tasks: Sequence[Object]) -> None:
    """Plan one run to completion on each eligible node."""
    _on_each_node(plan, this_iteration(plan, tasks))


def _on_each_node(plan: Plan, tasks: Sequence[Object]) -> list[Slot]:
    constraints = parse(constraints_of(plan.service.spec["TaskTemplate"]))
    histories = by_slot(tasks)
    slots = []
    for stored in plan.view.every("nodes"):
        node: Node = stored.value
        history = histories.pop(node.id, [])
        if is_invalid(node) or not fits(constraints, node):
            _stop(plan, history)
        elif node.availability == "pause" or (not history and node.state != "ready"):
            # Running tasks continue, but no new ones are created.
            _stop(plan, [task for task in history if task.value.status.state.is_over])
        else:
            slot = reconcile_slot(plan, history)
            if slot.is_filled:
                slots.append(slot)
            else:
                fill(plan, history, node_id=node.id)
    for history in histories.values():  # their nodes have left the swarm
        for task in history:
            plan.set_desired_state(task, TaskState.REMOVE)
    return slots


def _stop(plan: Plan, history: list[Object]) -> None:
    for task in history:
        if task.value.status.state != TaskState.COMPLETE or task.value.iteration is None:
            plan.set_desired_state(task, TaskState.SHUTDOWN)
