"""The `writes` of a run's result: the counts, and each cause with its sentence and remedy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from labkit.load.record import LoadRecord
from labkit.load.request import ID
from labkit.load.results import (
    ReadBackPeriod,
    ReadBackResult,
    RunVerdict,
    WriteCounts,
    WriteLoss,
    WriteTotals,
)
from labkit.load.wording import Wording, spans_of
from labkit.load.write_causes import WriteCause, WriteKind, attribute_writes
from labkit.load.writes import Outcome, ReadBack, State, WriteRecord, outcomes

WORDINGS = {
    WriteKind.NO_VOLUME: Wording(
        "data outside a volume",
        "The data of {workload} was {place}, which no lasting volume covers.",
        "Mount a PersistentVolumeClaim at the directory to which the store writes. An `emptyDir` "
        "ends with its Pod.",
        "Mount a named volume at the directory to which the store writes. A new container does "
        "not get an anonymous one back.",
    ),
    WriteKind.LOCAL_VOLUME: Wording(
        "volume left on a node",
        "The volume of {workload} is on the node {node}, and the next {noun} started elsewhere.",
        "Use a PersistentVolumeClaim instead of a `hostPath`.",
        "Keep the service on one node with `deploy.placement.constraints`.",
    ),
    WriteKind.UNFLUSHED: Wording(
        "not yet on disk",
        "The writes were acknowledged before {workload} had written them to its disk.",
        "Let the store write before it answers: `appendonly yes` and `appendfsync always` in "
        "Redis, `synchronous_commit` in PostgreSQL, `innodb_flush_log_at_trx_commit=1` in MySQL.",
    ),
    WriteKind.IN_MEMORY: Wording(
        "held in memory",
        "The writes were acknowledged and not yet stored, and {workload} has no volume.",
        "A server must answer only after its store has committed. A worker must remove a job from "
        "its queue only after it has stored the result.",
    ),
    WriteKind.DISCARDED: Wording(
        "discarded at the start",
        "The writes had reached {detail}, which was kept, but {workload} came back without them.",
        "Check whether it loads that file when it starts, and whether anything resets the data.",
    ),
    WriteKind.SEPARATE_DATA: Wording(
        "replicas with separate data",
        "The replicas of {workload} do not share their data: the same read finds a write at one "
        "time, and misses it the next.",
        "Keep the data in one store that all replicas use. More replicas of a store are separate "
        "stores, unless it replicates its data.",
    ),
    WriteKind.NEVER_STORED: Wording(
        "never stored",
        "No read has ever found these writes, and no replica stopped after they were acknowledged.",
        "Look for errors in the logs of the application and of its workers. If they are only "
        "slow, raise --read-timeout.",
    ),
    WriteKind.UNFINISHED: Wording(
        "never finished",
        "The writes are stored, but what the read waits for has not happened: {detail}.",
        "Look for errors in the worker's log. It must connect again after a failure, and remove a "
        "job from its queue only when that is done. If it is only slow, raise --read-timeout.",
    ),
    WriteKind.OTHER_VERSION: Wording(
        "written by another version",
        "Writes from {written_in} cannot be read under {read_in}, although new ones can.",
        "Each version must read what its neighbours write. Add the new form beside the old one, "
        "and remove the old one only in a later release.",
    ),
    WriteKind.UNKNOWN: Wording("unknown", "The record does not show the cause: {detail}.", ""),
}
_FAILED = (State.LOST, State.INCONSISTENT, State.UNFINISHED, State.INCOMPATIBLE)


class WriteReport:
    """The results of a run's writes, as far as they have been read back."""

    def __init__(self, record: LoadRecord, writes: WriteRecord) -> None:
        self._outcomes = outcomes(writes)
        causes = attribute_writes(record, self._outcomes)
        self._read_backs = list(writes.read_backs)
        self._counts = Counter(outcome.state for outcome in self._outcomes)
        waited_for = (State.LOST, State.UNFINISHED, State.INCOMPATIBLE)
        self.given_up = [item.write.id for item in self._outcomes if item.state in waited_for]
        self.present = [item.write.id for item in self._outcomes if item.state is State.PRESENT]
        self.seen = [item.write.id for item in self._outcomes if item.seen_at]
        self._causes = _entries(record, self._outcomes, causes)
        self.by_disturbance: dict[int, ReadBackResult] = {}
        """The `writes` of each disturbance that a read-back has followed, by its index."""
        for read_back in self._read_backs:
            if read_back.disturbance is not None:
                self.by_disturbance[read_back.disturbance] = self._of(read_back, record, causes)

    def _of(
        self, read_back: ReadBack, record: LoadRecord, causes: Mapping[str, WriteCause]
    ) -> ReadBackResult:
        own = [outcome for outcome in self._outcomes if outcome.read_back is read_back]
        counts = Counter(outcome.state for outcome in own)
        counts[State.UNREAD] = sum(
            read_back.absent.get(outcome.write.id) is State.UNREAD
            for outcome in self._outcomes
            if outcome.state is State.UNREAD
        )
        return ReadBackResult(
            checked=read_back.checked,
            **_judged(counts),
            problem=read_back.problem if counts[State.UNREAD] else "",
            causes=_entries(record, own, causes),
        )

    def totals(self, writes: WriteRecord) -> WriteTotals:
        """Return the whole run's `writes`. Those since the latest read-back count as unread."""
        counts = self._counts.copy()
        counts[State.UNREAD] += len(writes.acknowledged) - len(self._outcomes)
        problems = [read_back.problem for read_back in self._read_backs[-1:]]
        return WriteTotals(
            acknowledged=len(writes.acknowledged),
            present=counts[State.PRESENT],
            **_judged(counts),
            unknown=len(writes.unknown),
            problem="".join(problems),
            causes=self._causes,
            read_backs=[
                ReadBackPeriod(
                    started_at=item.started_at, ended_at=item.ended_at, checked=item.checked
                )
                for item in self._read_backs
            ],
        )

    def times(self, writes: WriteRecord) -> dict[str, list[float]]:
        """Return when the writes of each state were sent."""
        times: dict[str, list[float]] = {state.value: [] for state in State}
        for outcome in self._outcomes:
            times[outcome.state].append(outcome.write.sent_at)
        times[State.UNREAD] += [item.sent_at for item in writes.acknowledged[len(self._outcomes) :]]
        return {**times, "unknown": writes.unknown}


def _judged(counts: Counter[State]) -> WriteCounts:
    verdict: RunVerdict = "inconclusive" if counts[State.UNREAD] else "passed"
    return WriteCounts(
        lost=counts[State.LOST],
        inconsistent=counts[State.INCONSISTENT],
        unfinished=counts[State.UNFINISHED],
        incompatible=counts[State.INCOMPATIBLE],
        unread=counts[State.UNREAD],
        verdict="failed" if any(counts[state] for state in _FAILED) else verdict,
    )


def _entries(
    record: LoadRecord, selected: Sequence[Outcome], causes: Mapping[str, WriteCause]
) -> list[WriteLoss]:
    groups: dict[tuple[WriteCause, State, str, str], list[Outcome]] = {}
    for outcome in selected:
        if cause := causes.get(outcome.write.id):
            key = cause, outcome.state, outcome.phase, _phase_of_read(outcome)
            groups.setdefault(key, []).append(outcome)
    return [_entry(record, cause, state, group) for (cause, state, *_), group in groups.items()]


def _phase_of_read(outcome: Outcome) -> str:
    return outcome.read_back.phase if outcome.read_back else ""


def _entry(
    record: LoadRecord, cause: WriteCause, state: State, group: Sequence[Outcome]
) -> WriteLoss:
    wording, ending = WORDINGS[cause.kind], cause.ending
    written_in, read_in = group[0].phase, _phase_of_read(group[0])
    sentence = wording.sentence.format(
        workload=cause.workload,
        detail=cause.detail,
        place=f"in {cause.detail}" if cause.detail else "in its memory or its container",
        node=ending.replica.node if ending else "",
        noun=record.noun,
        written_in=written_in,
        read_in=read_in,
    )
    first = group[0].write
    return WriteLoss(
        cause=cause.kind.value,
        label=wording.label,
        state=state.value,
        count=len(group),
        workload=cause.workload,
        event=ending.event if ending else "",
        event_at=ending.at if ending else None,
        sentence=sentence,
        remedy=wording.remedy_for(record),
        spans=spans_of(outcome.write.sent_at for outcome in group),
        ids=[outcome.write.id for outcome in group],
        example=first.read_path.replace(ID, first.id),
        written_in=written_in,
        read_in=read_in,
    )
