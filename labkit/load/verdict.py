"""The verdict on one disturbance, as a pure function of a run's record.

survived      no request was lost
recovered     every loss was unavoidable: a crash or a node's failure was not noticed yet
failed        a loss was avoidable, the workload did not recover, or an acknowledged write is gone
inconclusive  the only avoidable losses were timeouts on an overloaded machine, or the machine
              kept labkit from measuring just when a replica started or stopped, or some
              writes could not be read back
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.load.causes import Kind
from labkit.load.record import LoadRecord, Loss, overlaps
from labkit.load.results import (
    DisturbanceResult,
    DisturbanceVerdict,
    ReadBackResult,
    RunVerdict,
    WriteCounts,
)
from labkit.load.wording import explain_losses

_BLIND_S = 1.0
"""If labkit sends nothing for this long, it can miss every loss of a replica's start or stop."""


@dataclass(frozen=True, kw_only=True)
class LoadDisturbance:
    """One deliberate change to the workload, such as a crash or a rollout."""

    name: str
    action: str
    """What was done, or why nothing could be."""
    started_at: float
    ended_at: float = 0.0
    victim: str = ""
    """The replica that was crashed."""
    skipped: bool = False
    problem: str = ""
    """Why the workload has not recovered, if it has not."""
    workload: str = ""
    answered: int = 0


@dataclass
class ClientActions:
    """What the client has done to the application during a run."""

    acted_at: float = 0.0
    """When it last changed anything."""
    planned: list[str] = field(default_factory=list)
    """The name of each step that the client is to take."""
    disturbance: LoadDisturbance | None = None
    """The one that has begun and not ended."""
    results: list[DisturbanceResult] = field(default_factory=list)


def judge(record: LoadRecord, disturbance: LoadDisturbance) -> DisturbanceResult:
    """Return a disturbance with its losses, their causes and its verdict."""
    start, end = disturbance.started_at, disturbance.ended_at
    # A request that was already in flight belongs to the disturbance that broke it.
    losses = [loss for loss in record.losses if loss.ended_at >= start and loss.sent_at <= end]
    causes = explain_losses(record, losses, [disturbance.victim], since=start)
    avoidable = {cause["cause"] for cause in causes if not cause["unavoidable"]}
    problem = disturbance.problem
    verdict: DisturbanceVerdict
    if disturbance.skipped:
        verdict = "skipped"
    elif avoidable and avoidable <= {Kind.MACHINE, Kind.RATE_LIMIT}:
        verdict = "inconclusive"
    elif problem and not avoidable and _ends_in_overload(record, losses):
        verdict, problem = "inconclusive", f"{problem}, but this machine was overloaded"
    elif avoidable or problem:
        verdict = "failed"
    elif not losses and _has_missed_a_change(record, disturbance):
        verdict = "inconclusive"
        problem = f"this machine was too busy to measure while a {record.noun} started or stopped"
    else:
        verdict = "recovered" if losses else "survived"
    last_loss_at = max((loss.sent_at for loss in losses), default=start)
    return DisturbanceResult(
        name=disturbance.name,
        action=disturbance.action,
        started_at=start,
        ended_at=end,
        victim=disturbance.victim,
        skipped=disturbance.skipped,
        problem=problem,
        workload=disturbance.workload,
        verdict=verdict,
        failed=len(losses),
        recovery_s=None if disturbance.problem else round(max(last_loss_at - start, 0), 1),
        causes=causes,
        answered=disturbance.answered,
    )


def with_writes(result: DisturbanceResult, writes: ReadBackResult) -> DisturbanceResult:
    """Return a disturbance's result with that of the read-back which followed it."""
    verdict = result["verdict"]
    if verdict != "failed" and writes["verdict"] != "passed":
        verdict = writes["verdict"]
    return {**result, "verdict": verdict, "writes": writes}


def _ends_in_overload(record: LoadRecord, losses: Sequence[Loss]) -> bool:
    """Return whether the last request timed out while the machine may have slowed the server."""
    last = max(losses, default=None)
    return bool(
        last and last.is_timeout and overlaps(record.overloads, last.sent_at, last.ended_at)
    )


def _has_missed_a_change(record: LoadRecord, disturbance: LoadDisturbance) -> bool:
    """Return whether labkit stalled just when a replica became ready or unready."""
    stalls = [(first, last) for first, last in record.stalls if last - first >= _BLIND_S]
    start, end = disturbance.started_at, disturbance.ended_at
    for history in record.others.get(disturbance.workload, record).histories.values():
        was_ready = False
        for at, replica in history:
            is_change = replica.is_ready != was_ready and start <= at <= end
            if is_change and overlaps(stalls, at, at + _BLIND_S / 2):
                return True
            was_ready = replica.is_ready
    return False


def overall_verdict(
    results: Sequence[DisturbanceResult], planned: int, writes: WriteCounts | None = None
) -> RunVerdict:
    """Return the verdict on the disturbances of one run, and on all its writes."""
    verdicts = {result["verdict"] for result in results} - {"skipped"}
    if "failed" in verdicts:
        return "failed"
    if writes and writes["verdict"] != "passed":
        return writes["verdict"]
    is_complete = len(results) == planned and verdicts and "inconclusive" not in verdicts
    return "passed" if is_complete else "inconclusive"
