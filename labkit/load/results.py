"""The results of a load run, as /v1/loads sends them, the lab stores them and `--json` prints them.

All times are Unix seconds.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NotRequired, TypedDict

from labkit.base.types import JsonDict

RunVerdict = Literal["passed", "failed", "inconclusive"]
DisturbanceVerdict = Literal["survived", "recovered", "failed", "inconclusive", "skipped"]

# -- causes ----------------------------------------------------------------------------------------


class ExplainedCause(TypedDict):
    """A cause with its `Wording`. `spans` are the periods in which it struck."""

    cause: str
    label: str
    sentence: str
    remedy: str
    spans: list[list[float]]


class RequestLoss(ExplainedCause):
    """The requests that one cause has lost. `late` of them were `sender.LateRequests`."""

    failed: int
    late: int
    unavoidable: bool
    replicas: list[str]
    dependency: str


class WriteLoss(ExplainedCause):
    """The writes that one cause has left in one `state`. The path `example` reads the first."""

    state: str
    count: int
    workload: str
    event: str
    event_at: float | None
    ids: list[str]
    example: str
    written_in: str
    """The phase of a release in which they were sent, or ""."""
    read_in: str


class Obstacle(TypedDict):
    """Why a run cannot test something, and what to try."""

    reason: str
    hint: str


class Untested(Obstacle):
    """Why a run has not reached a working page so far."""

    may_be_starting: bool
    """True if a server that is still starting would behave in the same way."""


# -- writes ----------------------------------------------------------------------------------------


class WriteCounts(TypedDict):
    """The acknowledged writes that were not found, by their `writes.State`."""

    lost: int
    inconsistent: int
    unfinished: int
    incompatible: int
    unread: int
    verdict: RunVerdict


class ReadBackResult(WriteCounts):
    """The result of the read-back after a disturbance. `problem` says why writes are unread."""

    checked: int
    problem: str
    causes: list[WriteLoss]


class ReadBackPeriod(TypedDict):
    started_at: float
    ended_at: float
    checked: int


class WriteTotals(WriteCounts):
    """What became of all the writes of a run."""

    acknowledged: int
    present: int
    unknown: int
    problem: str
    causes: list[WriteLoss]
    read_backs: list[ReadBackPeriod]


class WriteSummary(WriteTotals):
    """The totals with the path that reads a write, and why no read-back can succeed."""

    read: str
    hint: str
    """What to try about the `problem`."""
    unreadable: Obstacle | None
    has_ids: bool
    """Whether the writes contain their IDs. Otherwise a read asks by the application's key."""
    new_logins: int
    """How often the setup was repeated, because the application had refused the login."""
    not_tested: list[str]


# -- a run -----------------------------------------------------------------------------------------


class DisturbanceResult(TypedDict):
    """A `LoadDisturbance` that has ended, with its losses and its verdict."""

    name: str
    action: str
    started_at: float
    ended_at: float
    victim: str
    skipped: bool
    problem: str
    workload: str
    verdict: DisturbanceVerdict
    failed: int
    recovery_s: float | None
    causes: list[RequestLoss]
    answered: int
    writes: NotRequired[ReadBackResult]


class LoadSummary(TypedDict):
    """A run's totals. It has `writes` with --read, and `disturbances` with --disturb."""

    id: str
    service: str
    aims: Sequence[str]
    url: str
    method: str
    path: str
    host: str
    route: str
    statuses: dict[str, int]
    untested: Untested | None
    rate: float
    """The rate that was asked for, and so the one that a check may judge."""
    actual_rate: float
    started_at: float
    ended_at: float
    running: bool
    answered: int
    failed: int
    failures: dict[str, int]
    answers: dict[str, int]
    p50_ms: float
    p99_ms: float
    problem: str
    uid: str
    generation: int
    sent_from: list[str]
    unsettled: str
    ended_before_command: bool
    stalled_s: float
    causes: list[RequestLoss]
    by_timing: bool
    writes: NotRequired[WriteSummary]
    disturbances: NotRequired[list[DisturbanceResult]]
    verdict: NotRequired[RunVerdict]
    left_alone: NotRequired[list[str]]
    causes_withheld: NotRequired[bool]


class RequestBucket(TypedDict):
    at: float
    answered: int
    failed: int
    slowest_ms: float | None


class WriteBucket(TypedDict):
    at: float
    present: NotRequired[int]
    lost: NotRequired[int]
    inconsistent: NotRequired[int]
    unfinished: NotRequired[int]
    incompatible: NotRequired[int]
    unread: NotRequired[int]
    unknown: NotRequired[int]


class ReplicaChange(TypedDict):
    """The number of ready replicas of each version, from a time on."""

    at: float
    versions: dict[str, int]


class PhaseChange(TypedDict):
    at: float
    phase: str


class Activity(TypedDict):
    """A workload's rollout, or a Job's run. It has no end while it lasts."""

    kind: Literal["rollout", "job"]
    name: str
    started_at: float
    ended_at: float | None
    has_failed: bool


class DuringCommand(TypedDict, total=False):
    """The part of a run up to the end of COMMAND in `load SERVICE -- COMMAND`, if it had one."""

    answered: int
    failed: int
    failures: dict[str, int]
    replicas: list[ReplicaChange]
    phases: list[PhaseChange]


class LoadTimeline(LoadSummary):
    """A run's totals, with its requests, replicas and rollout phases over time."""

    during_command: DuringCommand
    buckets: list[RequestBucket]
    replicas: list[ReplicaChange]
    phases: list[PhaseChange]
    ready: dict[str, list[list[float]]]
    """By workload, each time at which its number of ready replicas changed, and that number."""
    activities: list[Activity]
    write_buckets: list[WriteBucket]
    now: float


class LoadProgress(TypedDict):
    """What a client polls while it waits for a run."""

    running: bool
    sending: bool
    sent_from: list[str]
    unsettled: str
    timeout_s: float | None
    unchanged_s: float
    is_changing: bool
    """Whether replicas have yet to settle, whatever the requests do."""
    complete_s: float
    """For how long after the client's last action every request has ended."""
    workloads: dict[str, list[JsonDict]]
    """By workload, the fields of each current `Replica`."""
    id_prefix: str
    """The start of the IDs in the writes, or "" if they contain none."""
    is_reading: bool
    waiting_for: str
    """What the read-back is waiting for, or ""."""
    is_waiting: bool
    untested: Untested | None
