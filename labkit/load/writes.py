"""The record of a run's writes, and what became of each, as a pure function of that record.

present        the latest read-back found it
lost           it was acknowledged, and reads that worked have kept missing it
inconsistent   some reads find it and others do not, even after the store has had its time
unread         it was acknowledged, but reads failed or never took place: that proves no loss
unknown        its answer was lost or was a server error, so the application promised nothing
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

FOUND, MISSED, FAILED = "F", "M", "E"
"""The results of single reads. A string of them is the history of one write in one read-back."""
MISSES_MIN = 3
_MISSING_STATUSES = (204, 404, 410)
_WRONGLY_LOST = 1e-6
"""How probable it may be that every read goes to a replica other than the one with the write."""


class State(StrEnum):
    """What a read-back has shown of an acknowledged write."""

    PRESENT = "present"
    LOST = "lost"
    INCONSISTENT = "inconsistent"
    UNREAD = "unread"


class Write(NamedTuple):
    """A write that was acknowledged."""

    id: str
    sent_at: float
    read_path: str
    """The path that reads it, perhaps with `{{id}}`, or "" if the response lacked a field."""


class Answer(NamedTuple):
    """The response to a read, as far as one write is concerned."""

    status: int
    """0 if there was no complete response."""
    mentions: int
    """How often the body contains the write's ID."""

    @property
    def has_content(self) -> bool:
        """Whether the status is a success that comes with a body."""
        return 200 <= self.status < 300 and self.status not in _MISSING_STATUSES


class ReadBack(NamedTuple):
    """One check of all the writes so far."""

    started_at: float
    ended_at: float
    checked: int
    """It covers this many of the acknowledged writes, from the first."""
    absent: Mapping[str, State]
    """By ID, the state of each write that was not present."""
    problem: str = ""
    """Why some writes are unread."""
    disturbance: int | None = None
    """The index of the disturbance that it followed."""


@dataclass
class WriteRecord:
    """Everything that is known about a run's writes."""

    acknowledged: list[Write] = field(default_factory=list)
    unknown: list[float] = field(default_factory=list)
    """When each write was sent that may or may not have been stored."""
    read_backs: list[ReadBack] = field(default_factory=list)


class Outcome(NamedTuple):
    """What became of an acknowledged write."""

    write: Write
    state: State
    read_back: ReadBack | None = None
    """The first read-back that showed this state, unless the write is present."""
    seen_at: float = 0.0
    """When the latest read-back that found the write began, or 0 if none has found it."""


def required_mentions(
    never_written: Answer, written: Answer, *, is_asked_by_id: bool
) -> int | None:
    """Return how often a response must contain a write's ID to show it; 0 if the status is enough.

    Return None if the read of a write does not differ from that of an ID that was never written.
    A search page, for example, contains the ID that was asked for even if it has found nothing.
    """
    if not (written.has_content and 0 < never_written.status < 500):
        return None
    echoes = never_written.mentions if never_written.has_content else 0
    if written.mentions > echoes:
        return echoes + 1
    return 0 if is_asked_by_id and never_written.status in _MISSING_STATUSES else None


def result_of(answer: Answer, mentions: int) -> str:
    """Return FOUND, MISSED or FAILED for one read."""
    if answer.has_content:
        return FOUND if answer.mentions >= mentions else MISSED
    return MISSED if answer.status in _MISSING_STATUSES else FAILED


def required_misses(replicas: int) -> int:
    """Return how many reads must miss a write if only one of so many replicas may have it."""
    if replicas < 2:
        return MISSES_MIN
    return math.ceil(math.log(_WRONGLY_LOST) / math.log(1 - 1 / replicas))


def state_of(reads: str, misses: int) -> State:
    """Return a write's state from its reads, of which `misses` must miss it to prove a loss."""
    _, found, afterwards = reads.partition(FOUND)
    if found:
        return State.INCONSISTENT if MISSED in afterwards else State.PRESENT
    return State.LOST if reads.count(MISSED) >= misses else State.UNREAD


def outcomes(record: WriteRecord) -> list[Outcome]:
    """Return the outcome of each acknowledged write. One that turns up again was never lost."""
    result = []
    for index, write in enumerate(record.acknowledged):
        outcome = Outcome(write, State.UNREAD)
        for read_back in record.read_backs:
            if index < read_back.checked:
                outcome = _updated(outcome, read_back)
        result.append(outcome)
    return result


def _updated(before: Outcome, read_back: ReadBack) -> Outcome:
    state = read_back.absent.get(before.write.id, State.PRESENT)
    if state in (State.PRESENT, State.INCONSISTENT):
        before = before._replace(seen_at=read_back.started_at)
    if before.state is State.INCONSISTENT and state is not State.LOST:
        return before  # a read that finds it has only reached the right replica
    if state is State.PRESENT:
        return before._replace(state=state, read_back=None)
    if before.state is State.LOST and state is not State.INCONSISTENT:
        return before
    return before._replace(state=state, read_back=read_back)
