"""The task lifecycle: an ordered set of states through which a task only moves forward.

Of two reports about a task, the one with the higher state is newer, in whatever order they arrive.
Managers set the desired state; the node reports the observed state.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple


class TaskState(IntEnum):
    """The states of a task, with Docker's names. Only the order of the values matters."""

    NEW = 0
    PENDING = 1
    ASSIGNED = 2
    ACCEPTED = 3
    PREPARING = 4
    READY = 5
    STARTING = 6
    RUNNING = 7
    COMPLETE = 8
    SHUTDOWN = 9
    FAILED = 10
    REJECTED = 11
    REMOVE = 12
    ORPHANED = 13

    @property
    def word(self) -> str:
        """The state's name in the Docker API."""
        return self.name.lower()

    @property
    def is_over(self) -> bool:
        """Return whether the task has ended or is orphaned."""
        return self > TaskState.RUNNING


class StateInfo(NamedTuple):
    """A task state with the component that sets it, its status message and its meaning."""

    state: TaskState
    by: str
    message: str
    meaning: str


STATES: tuple[StateInfo, ...] = (
    StateInfo(TaskState.NEW, "orchestrator", "created", "waits for ports and addresses"),
    StateInfo(TaskState.PENDING, "allocator", "pending task scheduling", "waits for a node"),
    StateInfo(
        TaskState.ASSIGNED,
        "scheduler",
        "scheduler assigned task to node",
        "is permanently bound to a node",
    ),
    StateInfo(TaskState.ACCEPTED, "node", "accepted", "the node has received the task"),
    StateInfo(
        TaskState.PREPARING, "node", "preparing", "the image is pulled and the container is created"
    ),
    StateInfo(TaskState.READY, "node", "prepared", "can start, and waits for its desired state"),
    StateInfo(
        TaskState.STARTING, "node", "starting", "its process is starting, or is not healthy yet"
    ),
    StateInfo(TaskState.RUNNING, "node", "started", "serves"),
    StateInfo(TaskState.COMPLETE, "node", "finished", "ended by itself, with status 0"),
    StateInfo(TaskState.SHUTDOWN, "node", "shutdown", "was stopped as desired"),
    StateInfo(TaskState.FAILED, "node", "started", "ended with an error after it had started"),
    StateInfo(TaskState.REJECTED, "node", "preparing", "could never start on its node"),
    StateInfo(
        TaskState.REMOVE, "orchestrator", "", "desired state only: stop the task, then delete it"
    ),
    StateInfo(TaskState.ORPHANED, "orchestrator", "", "its node has been down for too long"),
)
