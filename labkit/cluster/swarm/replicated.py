"""Orchestration of replicated services and replicated jobs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.cluster.control import Object
from labkit.cluster.swarm.plan import Plan
from labkit.cluster.swarm.slots import Slot, by_slot, fill, reconcile_slot
from labkit.cluster.swarm.specs import MAX_REPLICAS
from labkit.cluster.swarm.states import TaskState
from labkit.cluster.swarm.updater import update


def replicated(plan: Plan, tasks: Sequence[Object]) -> None:
    """Plan one slot with one task for each desired replica."""
    replicas = plan.service.spec["Mode"]["Replicated"].get("Replicas", 1)
    slots: dict[Any, Slot] = {
        number: reconcile_slot(plan, history) for number, history in by_slot(tasks).items()
    }
    if plan.service.update.get("State") == "rollback_started":
        for slot in slots.values():
            slot.done = None  # a rollback ends with everything running again
    filled = {number: slot for number, slot in slots.items() if slot.is_filled}
    retained = dict(_slots_to_keep(filled, replicas))
    number = 0
    for _ in range(min(replicas, MAX_REPLICAS) - len(retained)):
        number += 1
        while number in retained:
            number += 1
        empty = slots.pop(number, None)
        fill(plan, empty.history if empty is not None else [], slot=number)
    for number, slot in slots.items():
        if number not in retained:
            for task in slot.history:
                plan.set_desired_state(task, TaskState.REMOVE)
    update(plan, list(retained.values()))


def _slots_to_keep(slots: Mapping[Any, Slot], replicas: int) -> list[tuple[int, Slot]]:
    """Return the slots to keep in a scale-down: running ones first, spread evenly over
    the nodes.
    """
    order = sorted(
        slots.items(),
        key=lambda item: (
            all(task.value.status.state != TaskState.RUNNING for task in item[1].live),
            item[0],
        ),
    )
    if len(order) <= replicas:
        return sorted(order)
    on_node: Counter[str] = Counter()

    def rank_on_node(item: tuple[int, Slot]) -> float:
        live = item[1].live
        if len(live) != 1 or not live[0].value.node_id:
            return float("inf")  # starting or unassigned: removed first
        on_node[live[0].value.node_id] += 1
        return on_node[live[0].value.node_id]

    ranks = [(rank_on_node(item), position) for position, item in enumerate(order)]
    return sorted(order[position] for _, position in sorted(ranks)[:replicas])


def replicated_job(plan: Plan, tasks: Sequence[Object]) -> None:
    """Plan tasks up to a job's TotalCompletions, at most MaxConcurrent at a time."""
    mode = plan.service.spec["Mode"]["ReplicatedJob"]
    at_once = mode.get("MaxConcurrent", 1)
    total = mode.get("TotalCompletions", at_once)
    current = this_iteration(plan, tasks)
    slots = {number: reconcile_slot(plan, history) for number, history in by_slot(current).items()}
    filled = {number for number, slot in slots.items() if slot.is_filled}
    running = sum(1 for slot in slots.values() if slot.live or slot.is_new)
    number = 0
    for _ in range(min(at_once - running, min(total, MAX_REPLICAS) - len(filled))):
        number += 1
        while number in filled:
            number += 1
        fill(plan, slots[number].history if number in slots else [], slot=number)


def this_iteration(plan: Plan, tasks: Sequence[Object]) -> list[Object]:
    """Return the tasks of a job's current iteration, and mark older ones for removal."""
    current = []
    for task in tasks:
        if task.value.iteration == plan.service.iteration:
            current.append(task)
        else:
            plan.set_desired_state(task, TaskState.REMOVE)
    return current
