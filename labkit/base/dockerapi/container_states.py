"""The container lifecycle as one state transition table.

    create ──▶ created ──start──▶ running ──die──▶ exited ──remove──▶ removing ──▶ (gone)
                                  │    ▲  ╲           │
                                pause unpause  die(restart policy)
                                  ▼    │     ╲        │
                                 paused      restarting ──start──▶ running

The engine rejects a change that is not in the table, so the picture in the notebook (the
lifecycle view reads `STATES` and `TRANSITIONS`) and the code's behaviour cannot drift apart.
The state names are those of Docker's `State.Status`.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, get_args

Status = Literal["created", "running", "paused", "restarting", "removing", "exited", "dead"]
Action = Literal[
    "create", "start", "start-failed", "pause", "unpause", "die", "die-restart",
    "give-up", "remove", "remove-failed",
]  # fmt: skip

STATES: tuple[Status, ...] = get_args(Status)
SHARED_OOM = "org.labkit.shared-memory-ran-out"
"""The attribute of an `oom` event for a container that had not reached a limit of its own."""


@dataclass(frozen=True, slots=True)
class Transition:
    """An allowed state transition. A `source` of None means that the container is new."""

    source: Status | None
    target: Status
    action: Action


@dataclass(frozen=True, slots=True)
class Change:
    """An entry in a container's state history, shown in the lifecycle view."""

    state: Status
    at_ns: int
    action: Action


def _table() -> tuple[Transition, ...]:
    rows: list[tuple[Status | None, Status, Action]] = [
        (None, "created", "create"),
        ("created", "running", "start"),
        ("exited", "running", "start"),
        ("restarting", "running", "start"),
        # A failed start leaves the state unchanged, except that a restarting container becomes
        # exited, with the failure's exit code.
        ("created", "created", "start-failed"),
        ("exited", "exited", "start-failed"),
        ("restarting", "exited", "start-failed"),
        ("running", "paused", "pause"),
        ("paused", "running", "unpause"),
        ("running", "exited", "die"),
        ("paused", "exited", "die"),
        ("running", "restarting", "die-restart"),
        ("paused", "restarting", "die-restart"),
        ("restarting", "exited", "give-up"),
        ("created", "removing", "remove"),
        ("exited", "removing", "remove"),
        ("dead", "removing", "remove"),
        ("removing", "dead", "remove-failed"),
    ]
    return tuple(Transition(*row) for row in rows)


TRANSITIONS: tuple[Transition, ...] = _table()

_NEXT: dict[tuple[Status | None, Action], Status] = {
    (row.source, row.action): row.target for row in TRANSITIONS
}


def successor(source: Status | None, action: Action) -> Status | None:
    """Return the state that `action` leads to from `source`, or None if it is not allowed."""
    return _NEXT.get((source, action))
