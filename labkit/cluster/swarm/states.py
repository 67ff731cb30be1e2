"""The task lifecycle: an ordered set of states through which a task only moves forward.

Of two reports about a task, the one with the higher state is newer, in whatever order they arrive.
Managers set the desired state; the node reports the observed state.
"""

from __future__ import annotations

from enum import IntEnum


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
