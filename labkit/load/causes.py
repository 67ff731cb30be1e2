"""The cause of each lost request, as a pure function of a run's record.

In the lab, the record says which replica a request went to, and that replica's history gives the
cause. For example, a connection that is refused just after its replica began to stop is `closed`,
and one that is refused before the replica's first answer is `not-listening`. On another cluster
only the times are known, so a cause is named only if no other fits them.

The same holds for the application's other workloads, which a request reaches out of labkit's sight.
Failures that begin when the database loses its only Pod are put down to that.

While a dependency is taken away on purpose, requests must fail. What counts then is what else was
seen: a probe that killed a server, servers that left their Service, or a request that never ended.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable
from enum import StrEnum
from typing import NamedTuple

from labkit.load.history import SLACK_S, History
from labkit.load.record import LoadRecord, Loss, Replica, Step, overlaps
from labkit.load.steps import ABSENCES, HANG, MIGRATE, RELEASE, REPLACE, ROLLBACK
from labkit.load.storage import endings_of, lost_file

_REPORT_S = 3.0
"""How long a node may take to report an exit, or to stop using an endpoint."""
_IN_FLIGHT_S = 0.3
"""A connection that breaks sooner may only have waited in the backlog of a closing port."""
_START_S = 15.0
"""How long a new replica may refuse connections, assumed if its first answer cannot be seen."""
_RECONNECT_S = 20.0
"""An application that still fails this long after its dependency is back has not reconnected."""
_PROBE_S = 10.0
"""Slow requests explain a failed probe only within Kubernetes' default period of probes."""
_PROBE_TIMEOUT_S = 1.0
_WAITED_S = 1.0
"""A request that fails later than this has waited for something, and was not just refused."""
_SIGKILL = 137
_TOO_MANY_REQUESTS, _BAD_GATEWAY, _GATEWAY_TIMEOUT = 429, 502, 504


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
    DEPENDENCY_DOWN = "dependency-down"
    NO_RECONNECT = "no-reconnect"
    NO_TIMEOUT = "no-timeout"
    RESTARTED = "restarted"
    TAKEN_AWAY = "taken-away"
    OLD_VERSION = "old-version"
    NEW_VERSION = "new-version"
    REPLACED = "replaced"
    RATE_LIMIT = "rate-limit"
    EMPTY_STORE = "empty-store"
    STORE_DOWN = "store-down"
    RESTART = "restart"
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
    dependency: str = ""
    """The other workload whose outage led to the loss."""


class _Outage(NamedTuple):
    """A period in which no replica of a workload served."""

    start: float
    end: float
    cause: Cause


def attribute(
    record: LoadRecord, losses: Iterable[Loss], victims: Collection[str] = ()
) -> list[Cause]:
    """Return the cause of each loss. `victims` are the replicas that were crashed on purpose."""
    attribution = _Attribution(record, victims)
    return [attribution.cause_of(loss) for loss in losses]


def _behind_proxy(loss: Loss) -> Loss:
    """Return a loss as a proxy saw it, whose connection to a replica failed or timed out."""
    if loss.status == _BAD_GATEWAY:
        return loss._replace(stage="connect")
    return loss._replace(stage="timeout") if loss.status == _GATEWAY_TIMEOUT else loss


class _Attribution:
    def __init__(self, record: LoadRecord, victims: Collection[str]) -> None:
        self._record, self._victims = record, victims
        self._histories = {name: History(changes) for name, changes in record.histories.items()}
        self._outages = self._find_outages()
        self._others = [_Attribution(other, victims) for other in record.others.values()]
        self._failing_until: dict[float, float] = {}
        self._is_waiting_after: dict[float, bool] = {}
        self._hangs_without_timeout = [step for step in record.steps if self._has_no_timeout(step)]
        self._absences = [step for step in record.steps if step.name in ABSENCES]
        self._first_errors: dict[tuple[str, int], float] = {}
        """When each address first answered with each error status."""
        for loss in sorted(record.losses):
            if loss.stage == "status" and loss.address:
                self._first_errors.setdefault((loss.address, loss.status), loss.ended_at)

    def cause_of(self, loss: Loss) -> Cause:
        if loss.status == _TOO_MANY_REQUESTS:
            return Cause(Kind.RATE_LIMIT)
        step = self._step_at(loss)
        if step and step.name in ABSENCES:
            return self._in_absence(loss, step)
        if step and step.name == REPLACE:
            return Cause(Kind.REPLACED)
        cause = self._from_replicas(loss)
        if step and step.name in (MIGRATE, RELEASE, ROLLBACK) and cause.kind is Kind.ERROR:
            return self._by_version(loss) or cause
        return cause

    def _step_at(self, loss: Loss) -> Step | None:
        for step in reversed(self._record.steps):
            if step.started_at <= loss.ended_at and loss.sent_at <= step.ended_at:
                return step
        return None

    def _from_replicas(self, loss: Loss) -> Cause:
        history = self._receiver_of(loss)
        cause = self._at_replica(loss, history) if history else None
        # With no replica left, a request is lost wherever it goes.
        may_be_outage = cause is None or cause.kind in (Kind.CLOSED, Kind.CRASH, Kind.NODE)
        if may_be_outage and not loss.late_for:
            cause = self._in_outage(loss) or cause
        if cause is None or cause.kind in (Kind.UNREADY, Kind.RESTART):
            cause = self._in_other_outage(loss, cause) or cause
        cause = cause or self._by_timing_anywhere(loss)
        if cause is None and loss.stage == "status":
            cause = Cause(Kind.ERROR, history.last.name if history else "", loss.reason)
        cause = cause or Cause(Kind.UNKNOWN, detail=loss.reason)
        if cause.kind is Kind.UNREADY and not cause.dependency:
            machine = self._on_busy_machine(loss) if self._was_slow_before_outage(loss) else None
            return self._at_cpu_limit(loss, history) or machine or cause
        if cause.kind in (Kind.UNKNOWN, Kind.DEPENDENCY_DOWN) and loss.is_timeout:
            return self._at_cpu_limit(loss, history) or self._on_busy_machine(loss) or cause
        return cause

    def _was_slow_before_outage(self, loss: Loss) -> bool:
        """Return whether probes may have timed out. Quick answers show that they did not."""
        stalls = [stall for stall in self._record.stalls if stall[1] - stall[0] >= _PROBE_TIMEOUT_S]
        for workload in (self, *self._others):
            if (outage := workload._outage_at(loss)) and outage.cause.kind is Kind.UNREADY:
                return overlaps(self._record.slow + stalls, outage.start - _PROBE_S, outage.start)
        return False

    def _at_cpu_limit(self, loss: Loss, receiver: History | None) -> Cause | None:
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

    def _receiver_of(self, loss: Loss) -> History | None:
        """Return the history of the replica that a request went to, if that is known."""
        if loss.late_for:
            return self._histories.get(loss.late_for)
        holders = [item for item in self._histories.values() if loss.address in item.addresses]
        holders.sort(key=lambda history: history.ready_at)  # addresses are used again
        earlier = [item for item in holders if item.ready_at <= loss.sent_at + SLACK_S]
        return earlier[-1] if earlier else next(iter(holders), None)

    # -- a dependency that was taken away ----------------------------------------------------------

    def _in_absence(self, loss: Loss, step: Step) -> Cause:
        if step in self._hangs_without_timeout and loss.sent_at <= step.returned_at:
            return Cause(Kind.NO_TIMEOUT, detail=f"{step.timeout_s:g}", dependency=step.workload)
        workloads = {item._record.name: item for item in (self, *self._others)}
        dependency = workloads.pop(step.workload)
        outage = dependency._absence_in(step)
        for workload in workloads.values():
            # A worker that exits meanwhile matters only if requests still fail for it afterwards.
            counts_exits = workload is self or loss.sent_at > outage.end + _REPORT_S
            cause = workload._reaction_to(loss, step, counts_exits=counts_exits)
            if cause and cause.kind is Kind.UNREADY and self._has_stalled_before(loss, workload):
                return Cause(Kind.MACHINE)
            if cause:
                return cause
        cause = self._without_recovery(loss, outage, dependency)
        return cause or Cause(Kind.TAKEN_AWAY, dependency=step.workload)

    def _has_no_timeout(self, step: Step) -> bool:
        """Return whether the first request that met a frozen dependency waited to the end.

        Later ones prove nothing: they may have queued behind others that did time out.
        """
        for loss in sorted(self._record.losses) if step.name == HANG else ():
            is_cut_short = (
                loss.is_timeout and loss.ended_at - loss.sent_at < step.timeout_s - SLACK_S
            )
            if step.started_at <= loss.sent_at <= step.returned_at and not is_cut_short:
                return loss.stage == "timeout"
        return False

    def _absence_in(self, step: Step) -> _Outage:
        """Return the period from a step's start until this workload served again."""
        end = step.returned_at
        for outage in self._outages:
            if outage.start <= step.returned_at + _REPORT_S and outage.end >= step.started_at:
                end = max(end, outage.end)
        return _Outage(step.started_at, end, Cause(Kind.TAKEN_AWAY))

    def _reaction_to(self, loss: Loss, step: Step, *, counts_exits: bool) -> Cause | None:
        """Return why this workload could not serve a request while its dependency was away."""
        outage = self._outage_at(loss)
        if outage and outage.start < step.started_at:
            return None
        exits = [
            crash
            for history in self._histories.values()
            for crash in history.crashes
            if step.started_at <= crash.at <= loss.ended_at + _REPORT_S
        ]
        has_hit_exit = loss.stage != "status" and any(
            crash.at >= loss.sent_at - _REPORT_S for crash in exits
        )
        if not (outage or has_hit_exit):
            return None
        for history in self._histories.values():
            if history.last.object_name in step.unhealthy:
                return Cause(Kind.RESTARTED, dependency=step.workload)
        if exits:
            cause = Cause(Kind.EXIT, exits[-1].replica.name, dependency=step.workload)
            return cause if counts_exits else None
        if outage and outage.cause.kind is Kind.UNREADY:
            return Cause(Kind.UNREADY, detail=self._record.name, dependency=step.workload)
        return None

    def _has_stalled_before(self, loss: Loss, workload: _Attribution) -> bool:
        """Return whether the machine stood still for long enough to fail a workload's probes."""
        outage = workload._outage_at(loss)
        stalls = [stall for stall in self._record.stalls if stall[1] - stall[0] >= _REPORT_S]
        return outage is not None and overlaps(stalls, outage.start - _REPORT_S, outage.start)

    # -- a release ---------------------------------------------------------------------------------

    def _by_version(self, loss: Loss) -> Cause | None:
        """Return the version that has answered with an error, if only one can have."""
        began_at = min(
            step.started_at for step in self._record.steps if step.name in (MIGRATE, RELEASE)
        )
        receiver, kinds = self._receiver_of(loss), set[Kind]()
        for workload in (self, *self._others):
            histories = list(workload._histories.values())
            old = {item.first.version for item in histories if item.was_serving(began_at, began_at)}
            if all(item.first.version in old or item.gone_at < began_at for item in histories):
                continue  # the release has not changed it
            if workload is self and receiver:
                histories = [receiver]
            for history in histories:
                # One that is stopping still answers late requests, and on open connections.
                if history.ready_at - SLACK_S <= loss.ended_at and loss.sent_at <= history.gone_at:
                    is_old = history.first.version in old
                    kinds.add(Kind.OLD_VERSION if is_old else Kind.NEW_VERSION)
        step = self._step_at(loss)
        if step and step.name == MIGRATE:
            kinds = {Kind.OLD_VERSION}
        return Cause(kinds.pop(), detail=loss.reason) if len(kinds) == 1 else None

    # -- one replica -------------------------------------------------------------------------------

    def _at_replica(self, loss: Loss, history: History) -> Cause | None:
        cause = self._on_failed_node(loss, history)
        if cause is None and self._had_not_answered_yet(loss, history):
            cause = Cause(Kind.NOT_LISTENING, history.last.name)
        return cause or self._after_crash(loss, history) or self._while_stopping(loss, history)

    def _on_failed_node(self, loss: Loss, history: History) -> Cause | None:
        states = history.states(loss.sent_at - _REPORT_S, loss.ended_at + SLACK_S)
        was_endpoint = any(state.is_node_down and state.is_ready for state in states)
        later = history.states(loss.sent_at + SLACK_S, loss.ended_at + SLACK_S)
        if was_endpoint and any(state.is_node_down for state in later):
            return Cause(Kind.NODE, history.last.name, history.last.node)
        return None

    def _had_not_answered_yet(self, loss: Loss, history: History) -> bool:
        if not (loss.is_unconnected or loss.stage == "status") or not self._record.has_addresses:
            return False
        if not history.starts or loss.sent_at > history.stopping_at - SLACK_S:
            return False
        index = max(bisect_right(history.starts, loss.sent_at) - 1, 0)
        started_at = history.starts[index]
        if started_at <= self._record.first_sample_at:
            return False
        # Just before a restart was seen, the answers were still those of the old container.
        since = started_at if index else started_at - SLACK_S
        answers = self._record.answers.get(loss.address, [])
        first = bisect_left(answers, since)
        if first == len(answers):
            return loss.is_unconnected  # errors that never end are not a slow start
        return answers[first] > loss.sent_at

    def _after_crash(self, loss: Loss, history: History) -> Cause | None:
        if loss.stage == "status":
            return None
        for at, replica in history.crashes:
            if loss.sent_at - _REPORT_S <= at <= loss.ended_at + _REPORT_S:
                if history.stopping_at > at and loss.ended_at > history.stopping_at - SLACK_S:
                    continue
                if history.has_restarted_with_node(at):
                    return Cause(Kind.NODE, replica.name, replica.node)
                kind = Kind.CRASH if replica.name in self._victims else Kind.EXIT
                code = "unknown" if replica.exit_code is None else str(replica.exit_code)
                return Cause(kind, replica.name, code)
        return None

    def _while_stopping(self, loss: Loss, history: History) -> Cause | None:
        seen_by = loss.ended_at + SLACK_S
        for start, end in self._record.stalls:
            if start <= seen_by <= end:
                seen_by = end + SLACK_S
        if history.stopping_at > seen_by or history.gone_at < loss.sent_at - _REPORT_S:
            return None
        if loss.stage == "timeout" and history.gone_at > seen_by:
            return None
        for address in history.addresses if loss.stage == "status" else ():
            first_at = self._first_errors.get((address, loss.status), math.inf)
            if history.ready_at <= first_at < history.stopping_at - SLACK_S:
                return None  # it gave that answer before it was told to stop
        name = history.last.name
        grace_s = history.states(history.stopping_at, history.stopping_at)[0].grace_s
        # A Pod is often removed before a poll has seen its exit code.
        was_killed = history.last.exit_code in (None, _SIGKILL)
        is_broken = loss.stage in ("interrupted", "timeout")
        if is_broken and was_killed and seen_by >= history.stopping_at + grace_s:
            return Cause(Kind.KILLED, name, f"{grace_s:g}")
        if is_broken and (loss.is_reused or loss.ended_at - loss.sent_at > _IN_FLIGHT_S):
            return Cause(Kind.CUT_OFF, name)
        # No preStop hook keeps requests away from a connection that is already open.
        return None if loss.is_reused else Cause(Kind.CLOSED, name)

    def _by_timing(self, loss: Loss) -> Cause | None:
        """Return the cause of a loss whose replica is unknown, if only one fits its time."""
        causes: dict[Kind, Cause] = {}
        for history in self._histories.values():
            if cause := self._at_replica(loss, history):
                causes[cause.kind] = cause
            for at in history.starts if loss.is_unconnected else ():
                if at > self._record.first_sample_at and -SLACK_S < loss.sent_at - at < _START_S:
                    causes[Kind.NOT_LISTENING] = Cause(Kind.NOT_LISTENING, history.last.name)
        if causes.keys() == {Kind.CLOSED, Kind.NOT_LISTENING}:
            return Cause(Kind.HANDOVER)
        for kind in (Kind.NODE, Kind.CRASH):  # these lose requests for certain
            if kind in causes:
                return causes[kind]
        return next(iter(causes.values())) if len(causes) == 1 else None

    def _by_timing_anywhere(self, loss: Loss) -> Cause | None:
        """Return the cause of a loss at a replica of any workload, if the times show one."""
        if self._record.orchestrator == "compose":
            return None
        if not self._record.has_addresses:
            direct = _behind_proxy(loss) if self._record.is_behind_gateway else loss
            if cause := self._by_timing(direct):
                return cause
        if loss.stage != "timeout" and loss.status < 500:
            return None  # no other workload can refuse or break the client's connection
        causes = [other._by_timing(_behind_proxy(loss)) for other in self._others]
        if not any(causes):  # an application's own error may come from a replica that has died
            causes = [
                other._by_timing(loss._replace(stage="interrupted")) for other in self._others
            ]
            causes = [cause for cause in causes if cause and cause.kind in (Kind.CRASH, Kind.NODE)]
        kinds = {cause.kind: cause for cause in causes if cause}
        return next(iter(kinds.values())) if len(kinds) == 1 else None

    # -- another workload without a replica --------------------------------------------------------

    def _in_other_outage(self, loss: Loss, own: Cause | None) -> Cause | None:
        """Return the cause of a loss that an outage of another workload explains."""
        if own is None and loss.is_unconnected and self._record.orchestrator != "compose":
            return None
        for workload in (self, *self._others):
            outage = workload._outage_at(loss) if workload is self else workload._new_outage(loss)
            if outage and outage.cause.kind is Kind.UNREADY:
                dependency = self._down_at(outage.start)
                return Cause(Kind.UNREADY, detail=workload._record.name, dependency=dependency)
        # A Compose container runs some time before it listens, so its own outages last longer too.
        workloads = (
            [*self._others, self] if self._record.orchestrator == "compose" else self._others
        )
        outages = [
            (outage, workload)
            for workload in workloads
            for outage in workload._outages
            if outage.start > workload._record.first_sample_at
            and outage.cause.kind is not Kind.UNREADY
            and not any(step.started_at <= outage.start <= step.ended_at for step in self._absences)
            and self._earliest_start(outage) <= loss.ended_at
            and loss.sent_at <= self._end_of_failures(outage)
        ]
        causes = [self._cause_in(loss, outage, workload) for outage, workload in outages]
        order = (Kind.EXIT, Kind.EMPTY_STORE, Kind.NO_RECONNECT, Kind.NO_TIMEOUT, Kind.STORE_DOWN)
        causes.sort(
            key=lambda cause: order.index(cause.kind) if cause.kind in order else len(order)
        )
        return next(iter(causes), None)

    def _without_recovery(
        self, loss: Loss, outage: _Outage, workload: _Attribution
    ) -> Cause | None:
        """Return why requests have never stopped failing since another workload came back."""
        record, until = workload._record, self._end_of_failures(outage)
        is_endless = until >= self._record.sent_until and until > outage.end + _RECONNECT_S
        if not is_endless or loss.sent_at <= outage.end or workload is self:
            return None
        for ending in endings_of(record):
            if outage.start <= ending.at <= outage.end and (path := lost_file(record, ending)):
                return Cause(Kind.EMPTY_STORE, detail=path, dependency=record.name)
        if (own := self._outage_at(loss)) and own.end == math.inf:
            for history in self._histories.values():
                if any(crash.at >= outage.start - SLACK_S for crash in history.crashes):
                    return Cause(Kind.EXIT, history.last.name, dependency=record.name)
        if self._do_requests_wait_after(outage.end):
            return Cause(Kind.NO_TIMEOUT, dependency=record.name)
        seconds = f"{self._record.sent_until - outage.end:.0f}"
        return Cause(Kind.NO_RECONNECT, detail=seconds, dependency=record.name)

    def _do_requests_wait_after(self, at: float) -> bool:
        """Return whether most failures are slow. A connection known to be dead fails fast."""
        if at not in self._is_waiting_after:
            later = [loss for loss in self._record.losses if loss.sent_at > at]
            slow = sum(loss.ended_at - loss.sent_at > _WAITED_S for loss in later)
            self._is_waiting_after[at] = slow > len(later) / 2
        return self._is_waiting_after[at]

    def _cause_in(self, loss: Loss, outage: _Outage, workload: _Attribution) -> Cause:
        record = workload._record
        if cause := self._without_recovery(loss, outage, workload):
            return cause
        if record.orchestrator == "compose":
            return Cause(Kind.RESTART, dependency=record.name)
        if record.is_store:
            return Cause(Kind.STORE_DOWN, dependency=record.name)
        for history in workload._histories.values():
            cause = workload._after_crash(loss._replace(stage="interrupted"), history)
            if cause and cause.kind is Kind.EXIT:
                return cause
        return Cause(Kind.DEPENDENCY_DOWN, dependency=record.name)

    def _down_at(self, at: float) -> str:
        """Return the other workload that had just lost its replicas, if exactly one had."""
        names = {
            other._record.name
            for other in self._others
            for start, end, cause in other._outages
            if cause.kind is not Kind.UNREADY
            and other._record.first_sample_at < start <= at + _REPORT_S
            and at <= end + _REPORT_S
        }
        return names.pop() if len(names) == 1 else ""

    def _new_outage(self, loss: Loss) -> _Outage | None:
        """Return the outage at a loss's time, unless the workload has never served."""
        outage = self._outage_at(loss._replace(address=""), _REPORT_S)
        return outage if outage and outage.start > self._record.first_sample_at else None

    def _earliest_start(self, outage: _Outage) -> float:
        """Return when an outage may have begun. A node reports it late, and a poll can stall."""
        stalls = [
            start for start, end in self._record.stalls if start <= outage.start <= end + SLACK_S
        ]
        return min([outage.start, *stalls]) - _REPORT_S

    def _end_of_failures(self, outage: _Outage) -> float:
        """Return until when requests kept failing. Clients take a moment to connect again."""
        if outage.end not in self._failing_until:
            until = outage.end + _REPORT_S
            for loss in sorted(self._record.losses):
                if loss.sent_at <= until:
                    until = max(until, loss.ended_at + _REPORT_S)
            self._failing_until[outage.end] = until
        return self._failing_until[outage.end]

    # -- no replica at all -------------------------------------------------------------------------

    def _in_outage(self, loss: Loss) -> Cause | None:
        outage = self._outage_at(loss)
        return outage.cause if outage else None

    def _outage_at(self, loss: Loss, after_s: float = SLACK_S) -> _Outage | None:
        # Without an address, the node had no endpoint. A busy node learns of a new one late.
        has_no_endpoint = self._record.has_addresses and not loss.address
        slack_s = _REPORT_S if has_no_endpoint or self._record.is_behind_gateway else SLACK_S
        for outage in self._outages:
            if outage.start - slack_s <= loss.sent_at <= outage.end + max(slack_s, after_s):
                return outage
        return None

    def _find_outages(self) -> list[_Outage]:
        """Return the periods in which no replica served, each with its cause.

        Compose has no load balancer that avoids a container, so there one missing is enough.
        """
        histories, first_at = self._histories.values(), self._record.first_sample_at
        times = {change.at for history in histories for change in history.changes}
        needed = 1
        if self._record.orchestrator == "compose":
            needed = sum(history.was_serving(first_at, first_at) for history in histories) or 1
        # These stop a replica before they start the next, even if no poll has seen the gap.
        stops_first = self._record.name.startswith(("compose/", "statefulset/"))
        outages, start, before = [], None, set[History]()
        for at in sorted({first_at, *times}):
            serving = {history for history in histories if history.was_serving(at, at)}
            is_unseen = stops_first and before and len(before & serving) < needed
            if start is None and (len(serving) < needed or is_unseen):
                start = at
            if start is not None and len(serving) >= needed:
                outages.append(_Outage(start, at, self._cause_of_outage(start, at)))
                start = None
            before = serving
        if start is not None:
            outages.append(_Outage(start, math.inf, self._cause_of_outage(start, math.inf)))
        return outages

    def _cause_of_outage(self, start: float, end: float) -> Cause:
        """Return why no replica served, from what happened to those that served last."""
        if overlaps(self._record.switched_off, start - SLACK_S, start + SLACK_S):
            return Cause(Kind.SWITCHED_OFF)
        if self._record.orchestrator == "compose":
            return Cause(Kind.RESTART, dependency=self._record.name)
        histories = list(self._histories.values())
        last = [history for history in histories if history.was_serving(start - _REPORT_S, start)]
        # The status before an immediate restart looks like a back-off, but only for a moment.
        if end - start > _REPORT_S:
            for history in last or histories:
                states = history.states(start + _REPORT_S, start + _REPORT_S)
                if any(state.is_backing_off for state in states):
                    return Cause(Kind.BACK_OFF, history.last.name)
        if not last:
            return Cause(Kind.NO_REPLICA)
        successors = [
            history for history in histories if start - _REPORT_S < history.changes[0].at <= end
        ]
        return _why_all_were_lost(last, successors, start)


def _why_all_were_lost(last: list[History], successors: list[History], start: float) -> Cause:
    """Return why the replicas that served `last` were all out of service at `start`."""
    states = [history.states(start, start)[0] for history in last]
    staying = [state for state in states if not state.is_stopping]
    are_all_stopping = not staying
    if are_all_stopping and _has_new_version(successors, states):
        return Cause(Kind.ALL_REPLACED)
    is_node_down = any(state.is_node_down for state in states)
    if is_node_down or _has_crash_near(last, start):
        states = staying or states  # a replica that was stopping could not take over
    elif staying == states:
        return Cause(Kind.UNREADY)
    if len(states) == 1:
        return Cause(Kind.ONE_REPLICA, states[0].name)
    node = states[0].node
    is_drained = are_all_stopping and _are_replaced_elsewhere(node, last, successors, start)
    if (is_node_down or is_drained) and all(state.node == node for state in states):
        return Cause(Kind.ONE_NODE, detail=node)
    return Cause(Kind.NO_REPLICA)


def _has_new_version(successors: list[History], old: list[Replica]) -> bool:
    return bool({new.first.version for new in successors} - {state.version for state in old})


def _has_crash_near(histories: list[History], at: float) -> bool:
    return any(abs(crash.at - at) < _REPORT_S for history in histories for crash in history.crashes)


def _are_replaced_elsewhere(
    node: str, last: list[History], successors: list[History], at: float
) -> bool:
    """Return whether no new replica came to a node. Only a drain keeps them all away."""
    replacements = [history for history in successors if history not in last]
    return all(
        state.node != node for new in replacements for state in new.states(at, at + _REPORT_S)
    )
