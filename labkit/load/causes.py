"""The cause of each lost request, as a pure function of a run's record.

In the lab, the record says which replica a request went to, and that replica's history gives the
cause. For example, a connection that is refused just after its replica began to stop is `closed`,
and one that is refused before the replica's first answer is `not-listening`. On another cluster
only the times are known, so a cause is named only if no other fits them.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Sequence
from enum import StrEnum
from itertools import pairwise
from typing import NamedTuple

from labkit.load.record import Change, LoadRecord, Loss, Replica, overlaps

_SLACK_S = 0.5
"""How much later than its effect on requests a change may be seen."""
_REPORT_S = 3.0
"""How long a node may take to report an exit, or to stop using an endpoint."""
_IN_FLIGHT_S = 0.3
"""A connection that breaks sooner may only have waited in the backlog of a closing port."""
_START_S = 15.0
"""How long a new replica may refuse connections, assumed if its first answer cannot be seen."""
_MOMENT_S = 0.001
_SIGKILL = 137


class Kind(StrEnum):
    """Why a request was lost. The values are those of the JSON, and `wording` explains each."""

    NOT_LISTENING = "not-listening"
    CLOSED = "closed"
    CUT_OFF = "cut-off"
    KILLED = "killed"
    HANDOVER = "handover"
    ONE_REPLICA = "one-replica"
    BACK_OFF = "back-off"
    CPU_LIMIT = "cpu-limit"
    ONE_NODE = "one-node"
    ALL_REPLACED = "all-replaced"
    SWITCHED_OFF = "switched-off"
    UNREADY = "unready"
    NO_REPLICA = "no-replica"
    EXIT = "exit"
    ERROR = "error"
    CRASH = "crash"
    NODE = "node"
    MACHINE = "machine"
    UNKNOWN = "unknown"


class Cause(NamedTuple):
    """A kind of cause, with the replica and the value that its sentence names."""

    kind: Kind
    replica: str = ""
    detail: str = ""


def attribute(
    record: LoadRecord, losses: Iterable[Loss], victims: Collection[str] = ()
) -> list[Cause]:
    """Return the cause of each loss. `victims` are the replicas that were crashed on purpose."""
    attribution = _Attribution(record, victims)
    return [attribution.cause_of(loss) for loss in losses]


def _with_unseen_exits(changes: Sequence[Change]) -> list[Change]:
    """Add the moment in which a replica was down, where it restarted between two polls."""
    result = [changes[0]]
    for before, (at, replica) in pairwise(changes):
        if replica.crashes > before.replica.crashes and replica.is_ready:
            result.append(Change(at - _MOMENT_S, replica._replace(is_ready=False)))
        result.append(Change(at, replica))
    return result


class _History:
    """The changes of one replica."""

    def __init__(self, changes: Sequence[Change]) -> None:
        self.changes = changes = _with_unseen_exits(changes)
        self.first, self.last = changes[0].replica, changes[-1].replica
        self.stopping_at = self.first_time(lambda replica: replica.is_stopping)
        self.gone_at = self.first_time(lambda replica: replica.is_gone)
        self.ready_at = self.first_time(lambda replica: replica.is_ready)
        self.addresses = {replica.address for _, replica in changes} - {""}
        self.starts: list[float] = []
        """When each of its containers first counted as ready."""
        self.crashes: list[Change] = []
        crashes, has_started = self.first.crashes, False
        for change in changes:
            if change.replica.crashes > crashes:
                self.crashes.append(change)
                crashes, has_started = change.replica.crashes, False
            if change.replica.is_ready and not has_started:
                self.starts.append(change.at)
                has_started = True

    def first_time(self, holds: Callable[[Replica], bool]) -> float:
        return next((at for at, replica in self.changes if holds(replica)), math.inf)

    def states(self, start: float, end: float) -> list[Replica]:
        """Return the states that the replica had between two times."""
        first = bisect_right(self.changes, start, key=lambda change: change.at)
        last = bisect_right(self.changes, end, key=lambda change: change.at)
        return [change.replica for change in self.changes[max(first - 1, 0) : last]]

    def was_serving(self, start: float, end: float) -> bool:
        return any(state.is_ready and not state.is_node_down for state in self.states(start, end))


class _Attribution:
    def __init__(self, record: LoadRecord, victims: Collection[str]) -> None:
        self._record, self._victims = record, victims
        self._histories = {name: _History(changes) for name, changes in record.histories.items()}
        self._outages = self._find_outages()

    def cause_of(self, loss: Loss) -> Cause:
        history = self._receiver_of(loss)
        cause = self._at_replica(loss, history) if history else None
        # With no replica left, a request is lost wherever it goes.
        may_be_outage = cause is None or cause.kind in (Kind.CLOSED, Kind.CRASH, Kind.NODE)
        if may_be_outage and not loss.late_for:
            cause = self._in_outage(loss) or cause
        if cause is None and not self._record.has_addresses:
            cause = self._by_timing(loss)
        if cause is None and loss.stage == "status":
            cause = Cause(Kind.ERROR, history.last.name if history else "", loss.reason)
        cause = cause or Cause(Kind.UNKNOWN, "", loss.reason)
        if cause.kind is Kind.UNREADY or (cause.kind is Kind.UNKNOWN and loss.is_timeout):
            return self._at_cpu_limit(loss, history) or self._on_busy_machine(loss) or cause
        return cause

    def _at_cpu_limit(self, loss: Loss, receiver: _History | None) -> Cause | None:
        """Return the replica that was throttled for most of the time that a request waited.

        A request that was refused at once did not wait. For it, the seconds before count, in which
        throttling may have made a readiness probe time out.
        """
        start = loss.sent_at if loss.is_timeout else loss.sent_at - _REPORT_S
        for name, periods in self._record.throttled.items():
            if receiver is None or receiver.last.name == name:
                shared = [min(last, loss.ended_at) - max(first, start) for first, last in periods]
                if sum(seconds for seconds in shared if seconds > 0) > (loss.ended_at - start) / 2:
                    return Cause(Kind.CPU_LIMIT, name)
        return None

    def _on_busy_machine(self, loss: Loss) -> Cause | None:
        busy = [*self._record.stalls, *self._record.overloads]
        is_busy = overlaps(busy, loss.sent_at - _REPORT_S, loss.ended_at)
        return Cause(Kind.MACHINE) if is_busy else None

    def _receiver_of(self, loss: Loss) -> _History | None:
        """Return the history of the replica that a request went to, if that is known."""
        if loss.late_for:
            return self._histories.get(loss.late_for)
        holders = [item for item in self._histories.values() if loss.address in item.addresses]
        holders.sort(key=lambda history: history.ready_at)  # addresses are used again
        earlier = [item for item in holders if item.ready_at <= loss.sent_at + _SLACK_S]
        return earlier[-1] if earlier else next(iter(holders), None)

    # -- one replica -------------------------------------------------------------------------------

    def _at_replica(self, loss: Loss, history: _History) -> Cause | None:
        cause = self._on_failed_node(loss, history)
        if cause is None and self._had_not_answered_yet(loss, history):
            cause = Cause(Kind.NOT_LISTENING, history.last.name)
        return cause or self._after_crash(loss, history) or self._while_stopping(loss, history)

    def _on_failed_node(self, loss: Loss, history: _History) -> Cause | None:
        states = history.states(loss.sent_at - _REPORT_S, loss.ended_at + _SLACK_S)
        was_endpoint = any(state.is_node_down and state.is_ready for state in states)
        later = history.states(loss.sent_at + _SLACK_S, loss.ended_at + _SLACK_S)
        if was_endpoint and any(state.is_node_down for state in later):
            return Cause(Kind.NODE, history.last.name, history.last.node)
        return None

    def _had_not_answered_yet(self, loss: Loss, history: _History) -> bool:
        if not (loss.is_unconnected or loss.stage == "status") or not self._record.has_addresses:
            return False
        if not history.starts or loss.sent_at > history.stopping_at - _SLACK_S:
            return False
        index = max(bisect_right(history.starts, loss.sent_at) - 1, 0)
        started_at = history.starts[index]
        if started_at <= self._record.first_sample_at:
            return False
        # Just before a restart was seen, the answers were still those of the old container.
        since = started_at if index else started_at - _SLACK_S
        answers = self._record.answers.get(loss.address, [])
        first = bisect_left(answers, since)
        if first == len(answers):
            return loss.is_unconnected  # errors that never end are not a slow start
        return answers[first] > loss.sent_at

    def _after_crash(self, loss: Loss, history: _History) -> Cause | None:
        if loss.stage == "status":
            return None
        for at, replica in history.crashes:
            if loss.sent_at - _REPORT_S <= at <= loss.ended_at + _REPORT_S:
                if history.stopping_at > at and loss.ended_at > history.stopping_at - _SLACK_S:
                    continue
                kind = Kind.CRASH if replica.name in self._victims else Kind.EXIT
                code = "unknown" if replica.exit_code is None else str(replica.exit_code)
                return Cause(kind, replica.name, code)
        return None

    def _while_stopping(self, loss: Loss, history: _History) -> Cause | None:
        seen_by = loss.ended_at + _SLACK_S
        for start, end in self._record.stalls:
            if start <= seen_by <= end:
                seen_by = end + _SLACK_S
        if history.stopping_at > seen_by or history.gone_at < loss.sent_at - _REPORT_S:
            return None
        if loss.stage == "timeout" and history.gone_at > seen_by:
            return None
        name = history.last.name
        grace_s = history.states(history.stopping_at, history.stopping_at)[0].grace_s
        # A Pod is often removed before a poll has seen its exit code.
        was_killed = history.last.exit_code in (None, _SIGKILL)
        is_broken = loss.stage in ("interrupted", "timeout")
        if is_broken and was_killed and seen_by >= history.stopping_at + grace_s:
            return Cause(Kind.KILLED, name, f"{grace_s:g}")
        if is_broken and loss.ended_at - loss.sent_at > _IN_FLIGHT_S:
            return Cause(Kind.CUT_OFF, name)
        return Cause(Kind.CLOSED, name)

    def _by_timing(self, loss: Loss) -> Cause | None:
        """Return the cause of a loss whose replica is unknown, if only one fits its time."""
        causes: dict[Kind, Cause] = {}
        for history in self._histories.values():
            if cause := self._at_replica(loss, history):
                causes[cause.kind] = cause
            for at in history.starts if loss.is_unconnected else ():
                if at > self._record.first_sample_at and -_SLACK_S < loss.sent_at - at < _START_S:
                    causes[Kind.NOT_LISTENING] = Cause(Kind.NOT_LISTENING, history.last.name)
        if causes.keys() == {Kind.CLOSED, Kind.NOT_LISTENING}:
            return Cause(Kind.HANDOVER)
        for kind in (Kind.NODE, Kind.CRASH):  # these lose requests for certain
            if kind in causes:
                return causes[kind]
        return next(iter(causes.values())) if len(causes) == 1 else None

    # -- no replica at all -------------------------------------------------------------------------

    def _in_outage(self, loss: Loss) -> Cause | None:
        # Without an address, the node had no endpoint. A busy node learns of a new one late.
        has_no_endpoint = self._record.has_addresses and not loss.address
        slack_s = _REPORT_S if has_no_endpoint else _SLACK_S
        for start, end, cause in self._outages:
            if start - slack_s <= loss.sent_at <= end + slack_s:
                return cause
        return None

    def _find_outages(self) -> list[tuple[float, float, Cause]]:
        """Return the periods in which no replica served, each with its cause."""
        histories = self._histories.values()
        times = {change.at for history in histories for change in history.changes}
        outages, start = [], None
        for at in sorted({self._record.first_sample_at, *times}):
            is_served = any(history.was_serving(at, at) for history in histories)
            if start is None and not is_served:
                start = at
            elif start is not None and is_served:
                outages.append((start, at, self._cause_of_outage(start, at)))
                start = None
        if start is not None:
            outages.append((start, math.inf, self._cause_of_outage(start, math.inf)))
        return outages

    def _cause_of_outage(self, start: float, end: float) -> Cause:
        """Return why no replica served, from what happened to those that served last."""
        if overlaps(self._record.switched_off, start - _SLACK_S, start + _SLACK_S):
            return Cause(Kind.SWITCHED_OFF)
        histories = self._histories.values()
        last = [item for item in histories if item.was_serving(start - _REPORT_S, start)]
        # The status before an immediate restart looks like a back-off, but only for a moment.
        for history in (last or histories) if end - start > _REPORT_S else ():
            states = history.states(start + _REPORT_S, start + _REPORT_S)
            if any(state.is_backing_off for state in states):
                return Cause(Kind.BACK_OFF, history.last.name)
        if not last:
            return Cause(Kind.NO_REPLICA)
        states = [history.states(start, start)[0] for history in last]
        are_stopping = all(state.is_stopping for state in states)
        successors = [item for item in histories if start - _REPORT_S < item.changes[0].at <= end]
        new_versions = {item.first.version for item in successors} - {s.version for s in states}
        if are_stopping and new_versions:
            return Cause(Kind.ALL_REPLACED)
        is_node_down = any(state.is_node_down for state in states)
        has_crashed = any(abs(at - start) < _REPORT_S for item in last for at, _ in item.crashes)
        if not (is_node_down or has_crashed or any(state.is_stopping for state in states)):
            return Cause(Kind.UNREADY)
        if is_node_down or has_crashed:  # a replica that was already stopping could not take over
            states = [state for state in states if not state.is_stopping] or states
        if len(states) == 1:
            return Cause(Kind.ONE_REPLICA, states[0].name)
        nodes = {state.node for state in states}
        # Replicas that stopped for a reason other than a drain are replaced on the same node.
        replacements = [item for item in successors if item not in last]
        used = {new.node for item in replacements for new in item.states(start, start + _REPORT_S)}
        if len(nodes) == 1 and (is_node_down or (are_stopping and nodes.isdisjoint(used))):
            return Cause(Kind.ONE_NODE, "", states[0].node)
        return Cause(Kind.NO_REPLICA)
