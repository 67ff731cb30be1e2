"""The record of a run's writes, and what became of each, as a pure function of that record.

present        the latest read-back found it
lost           it was acknowledged, and reads that worked have kept missing it
inconsistent   some reads find it and others do not, even after the store has had its time
unfinished     it is stored, but the read's condition has not come true
incompatible   another version of the application cannot read it
unread         it was acknowledged, but reads failed or never took place: that proves no loss
unknown        its answer was lost or was a server error, so the application promised nothing
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from labkit.load.request import filled_path
from labkit.load.scenario import Scenario

FOUND, MISSED, FAILED = "F", "M", "E"
"""The results of single reads. A string of them is the history of one write in one read-back."""
MISSES_MIN = 3
_SAMPLE_SIZE = 30
_MISSING_STATUSES = (204, 404, 410)
_WRONGLY_LOST = 1e-6
"""How probable it may be that every read goes to a replica other than the one with the write."""


class State(StrEnum):
    """What a read-back has shown of an acknowledged write."""

    PRESENT = "present"
    LOST = "lost"
    INCONSISTENT = "inconsistent"
    UNFINISHED = "unfinished"
    INCOMPATIBLE = "incompatible"
    UNREAD = "unread"


class Write(NamedTuple):
    """A write that was acknowledged."""

    id: str
    sent_at: float
    read_path: str
    """The path that reads it, for people. It keeps `{{id}}`, and the placeholders of secrets."""
    values: Mapping[str, str] = {}
    """What the placeholders of the read stood for when it was made."""


def write_of(scenario: Scenario, identifier: str, at: float, values: Mapping[str, str]) -> Write:
    """Return the record of a write that was just acknowledged."""
    assert scenario.read is not None
    own = {name: value for name, value in values.items() if name in scenario.write.captures}
    path = filled_path(scenario.read.path, own) if own else scenario.read.path
    return Write(identifier, at, path, values)


class Answer(NamedTuple):
    """The response to a read, as far as one write is concerned."""

    status: int
    """0 if there was no complete response."""
    mentions: int
    """How often the body contains the write's ID."""
    refusal: str = ""
    """The error that the body reports, or the redirect."""
    shows_others: bool = False
    """Whether the body contains the ID of another write."""

    @property
    def has_content(self) -> bool:
        """Whether it is a success that comes with a body."""
        return 200 <= self.status < 300 and not (self.status in _MISSING_STATUSES or self.refusal)

    @property
    def is_no_record(self) -> bool:
        """Whether it is no success, and may be the application's word for an unknown record."""
        return not self.has_content and 0 < self.status < 500 and self.status not in (401, 429)

    @property
    def may_show_absence(self) -> bool:
        """Whether it can prove a loss. A record that is forbidden may well exist."""
        return self.has_content or (self.is_no_record and self.status != 403)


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
    is_after_replacement: bool = False
    """Whether the servers had just been replaced, so that no cache of theirs could answer."""
    phase: str = ""
    unmet: str = ""
    """What the read of an unfinished write has shown."""
    skipped: frozenset[str] = frozenset()
    """The IDs that it has not read again, because a sample of them was still there."""


@dataclass
class WriteRecord:
    """Everything that is known about a run's writes."""

    acknowledged: list[Write] = field(default_factory=list)
    unknown: list[float] = field(default_factory=list)
    """When each write was sent that may or may not have been stored."""
    read_backs: list[ReadBack] = field(default_factory=list)
    phases: list[tuple[float, str]] = field(default_factory=list)
    """When each phase of a release began, with its name, such as "version 2"."""

    def phase_at(self, at: float) -> str:
        """Return the phase at a time, or "" without a release. The first has always been."""
        names = [name for start, name in self.phases if start <= at]
        return names[-1] if names else "".join(name for _, name in self.phases[:1])


class Outcome(NamedTuple):
    """What became of an acknowledged write."""

    write: Write
    state: State
    read_back: ReadBack | None = None
    """The first read-back that showed this state, unless the write is present."""
    seen_at: float = 0.0
    """When the latest read-back that found the write began, or 0 if none has found it."""
    phase: str = ""
    """The phase in which the write was sent."""


def required_mentions(
    never_written: Answer, written: Answer, *, is_asked_by_id: bool
) -> int | None:
    """Return how often a response must contain a write's ID to show it; 0 if the status is enough.

    Return None if the read of a write does not differ from that of an ID that was never written.
    A search page, for example, contains the ID that was asked for even if it has found nothing.
    """
    if not (written.has_content and (never_written.has_content or never_written.is_no_record)):
        return None
    echoes = never_written.mentions if never_written.has_content else 0
    if written.mentions > echoes:
        return echoes + 1
    return 0 if is_asked_by_id and never_written.is_no_record else None


def result_of(answer: Answer, mentions: int, never_written: Answer | None) -> str:
    """Return FOUND, MISSED or FAILED for one read.

    A write is missed only by status 404 or its like, or by an answer like that for `never_written`.
    """
    is_another = answer.shows_others and not answer.mentions
    if answer.has_content and answer.mentions >= mentions and not is_another:
        return FOUND
    if answer.status in _MISSING_STATUSES:
        return MISSED
    if never_written is None or not answer.may_show_absence:
        return FAILED
    is_alike = (answer.status, answer.refusal) == (never_written.status, never_written.refusal)
    return MISSED if is_alike and answer.shows_others <= never_written.shows_others else FAILED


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


def skippable(present: Sequence[str]) -> frozenset[str]:
    """Return those of the writes that were found, oldest first, for which a sample can stand.

    A store loses everything, its newest writes, or the share of one replica. The newest writes and
    an even sample of the rest show each of these. Any other loss shows in the last read-back.
    """
    older = present[:-_SAMPLE_SIZE]
    return frozenset(older) - frozenset(older[:: max(len(older) // _SAMPLE_SIZE, 1)])


def outcomes(record: WriteRecord) -> list[Outcome]:
    """Return the outcome of each acknowledged write. One that turns up again was never lost."""
    result = []
    for index, write in enumerate(record.acknowledged):
        outcome = Outcome(write, State.UNREAD, phase=record.phase_at(write.sent_at))
        for read_back in record.read_backs:
            if index < read_back.checked and write.id not in read_back.skipped:
                outcome = _updated(outcome, read_back)
        result.append(outcome)
    return result


def _updated(before: Outcome, read_back: ReadBack) -> Outcome:
    state = read_back.absent.get(before.write.id, State.PRESENT)
    if state in (State.PRESENT, State.INCONSISTENT, State.UNFINISHED):
        before = before._replace(seen_at=read_back.started_at)
    if before.state in (State.INCONSISTENT, State.INCOMPATIBLE) and state is not State.LOST:
        return before  # a read that finds it has only reached the right replica, or version
    if before.state is State.UNFINISHED and state in (State.UNFINISHED, State.UNREAD):
        return before
    is_other_phase = before.read_back and before.read_back.phase != read_back.phase
    if before.state is State.LOST and state is State.PRESENT and is_other_phase:
        return before._replace(state=State.INCOMPATIBLE)
    if state is State.PRESENT:
        return before._replace(state=state, read_back=None)
    if before.state is State.LOST and state not in (State.INCONSISTENT, State.UNFINISHED):
        return before
    return before._replace(state=state, read_back=read_back)
