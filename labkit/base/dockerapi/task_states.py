"""The state of a Swarm task, as diagnosis, grading and load runs read it."""

from __future__ import annotations

from labkit.base.types import Json

STARTING_STATES = ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting")
FAILED_STATES = ("failed", "rejected")
ENDED_STATES = ("complete", *FAILED_STATES)
"""The states of a task that has ended by itself, and not at the orchestrator's request."""


def state_of(task: Json) -> str:
    return str(task["Status"]["State"])


def slot_of(task: Json) -> object:
    """Return what a task shares with its replacements: its slot, or in global mode its node."""
    return task.get("Slot") or task.get("NodeID")


def is_desired(task: Json) -> bool:
    """Return whether the orchestrator wants a task to run, now or after a delay."""
    return task["DesiredState"] in ("ready", "running")


def is_serving(task: Json) -> bool:
    """Return whether a task runs, and is not being shut down."""
    return bool(state_of(task) == task["DesiredState"] == "running")


def is_unschedulable(task: Json) -> bool:
    """Return whether the scheduler has found no node for a task."""
    return state_of(task) == "pending" and bool(task["Status"].get("Err"))
