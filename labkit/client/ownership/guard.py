"""What the guards of Docker's, Kubernetes' and the lab's API have in common."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from types import FrameType
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client.actor import Actor
from labkit.client.errors import api_error
from labkit.client.ownership import record
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.selection import Selection


def is_shared(paths: LabPaths, place: str = "") -> bool:
    """Return whether a place may hold the user's objects. In a lesson's lab, none does."""
    return "://" in place or paths == paths.own


@contextmanager
def interrupt_deferred() -> Iterator[None]:
    """Hold back Ctrl-C until the block ends. A second one acts at once.

    A server finishes creating an object even if its client is interrupted, and an object that was
    not recorded counts as the learner's.
    """
    handler = signal.getsignal(signal.SIGINT)
    if threading.current_thread() is not threading.main_thread() or not callable(handler):
        yield
        return
    pending: list[FrameType | None] = []

    def defer(number: int, frame: FrameType | None) -> None:
        if pending:
            handler(number, pending.pop())
        else:
            pending.append(frame)

    signal.signal(signal.SIGINT, defer)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, handler)
        if pending:
            handler(signal.SIGINT, pending.pop())


class Guard:
    """The rules for one request that is sent to `place` for an owner."""

    def __init__(self, selection: Selection, actor: Actor, place: str) -> None:
        self.selection = selection
        self.actor = actor
        self.place = place
        self.is_shared = is_shared(selection.paths, place)

    @cached_property
    def permitted(self) -> list[OwnershipEntry]:
        """The objects that the owner may change."""
        return record.course_entries(self.actor.owner, self.selection.paths)

    def ids(self, *kinds: str) -> set[str]:
        """Return the IDs of the permitted objects of these kinds."""
        return {entry.id for entry in self.permitted if entry.kind in kinds}

    def entry(self, kind: str, identifier: str, name: str, **detail: Any) -> OwnershipEntry:
        """Return the entry for an object that this request has created."""
        return OwnershipEntry(*self.actor, kind, self.place, identifier, name, detail)

    def refusal(self, subject: str, reason: str = "") -> LabkitError:
        """Return the error for a request that would change `subject`, which is the learner's."""
        reason = reason or f"{self.actor.title} did not create it"
        hint = "rename or remove it yourself, in a cell of your own or in a terminal"
        if self.actor.chapter:
            hint += "; or run the chapter in a separate lab: %lab separate"
        return api_error(403, for_terminal(f"labkit left {subject} unchanged: {reason}"), hint=hint)
