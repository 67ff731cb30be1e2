"""The cause of each lost write, as a pure function of a run's records.

A write that was found once and is missing later vanished in between, so the cause is a replica that
ended in between. What that replica kept decides the rest: its mounts are known, and in the lab so
are the files in which the writes' IDs were found. If two workloads ended, and neither lost such a
file, the cause is `unknown`.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple

from labkit.load.history import SLACK_S
from labkit.load.record import LoadRecord
from labkit.load.storage import Ending, endings_of, lost_file, scope_of
from labkit.load.writes import Outcome, State


class WriteKind(StrEnum):
    """Why a write is missing. The values are those of the JSON."""

    NO_VOLUME = "no-volume"
    LOCAL_VOLUME = "local-volume"
    UNFLUSHED = "unflushed"
    IN_MEMORY = "in-memory"
    DISCARDED = "discarded"
    SEPARATE_DATA = "separate-data"
    NEVER_STORED = "never-stored"
    UNFINISHED = "unfinished"
    OTHER_VERSION = "other-version"
    UNKNOWN = "unknown"


class WriteCause(NamedTuple):
    """A kind of cause, with what its sentence names."""

    kind: WriteKind
    workload: str = ""
    detail: str = ""
    """The file that held the writes, what an unfinished one shows, or why it is `unknown`."""
    ending: Ending | None = None


def attribute_writes(record: LoadRecord, outcomes: Sequence[Outcome]) -> dict[str, WriteCause]:
    """Return the cause of each write that has failed, by its ID."""
    endings = [ending for item in record.workloads.values() for ending in endings_of(item)]
    causes: dict[str, WriteCause] = {}
    groups: dict[tuple[Ending, ...], list[Outcome]] = {}
    breaking_phases = _phases_without_old_writes(record, outcomes, endings)
    for outcome in outcomes:
        identifier, read_back = outcome.write.id, outcome.read_back
        if read_back is None or outcome.state is State.UNREAD:
            continue
        is_hidden = read_back.phase in breaking_phases and outcome.phase != read_back.phase
        if outcome.state is State.INCONSISTENT:
            causes[identifier] = _of_inconsistency(record)
        elif outcome.state is State.UNFINISHED:
            causes[identifier] = WriteCause(WriteKind.UNFINISHED, detail=read_back.unmet)
        elif outcome.state is State.INCOMPATIBLE or is_hidden:
            causes[identifier] = WriteCause(WriteKind.OTHER_VERSION)
        else:
            groups.setdefault(_suspects(record, outcome, endings), []).append(outcome)
    is_inconsistent = any(outcome.state is State.INCONSISTENT for outcome in outcomes)
    loses_anyway = () in groups
    for outcome in groups.pop((), ()):
        reason = "they had been read, and no replica has stopped since"
        cause = WriteCause(WriteKind.UNKNOWN, detail=reason)
        causes[outcome.write.id] = cause if outcome.seen_at else WriteCause(WriteKind.NEVER_STORED)
    for suspects, lost in groups.items():
        cause = _after_endings(record, suspects, lost, outcomes)
        if cause.kind is WriteKind.IN_MEMORY and loses_anyway:
            reason = "others were lost although no replica stopped"
            cause = cause._replace(kind=WriteKind.UNKNOWN, detail=reason)
        elif cause.kind is WriteKind.UNKNOWN and is_inconsistent:
            cause = _of_inconsistency(record)._replace(ending=cause.ending)
        causes |= {outcome.write.id: cause for outcome in lost}
    return causes


def _phases_without_old_writes(
    record: LoadRecord, outcomes: Sequence[Outcome], endings: Sequence[Ending]
) -> set[str]:
    """Return the phases in which stored writes of another vanished, while the store kept all."""
    stores = {name for name, item in record.workloads.items() if item.data_files or item.is_store}
    phases = set()
    for outcome in outcomes:
        read_back = outcome.read_back
        has_vanished = stores and outcome.state is State.LOST and outcome.seen_at
        if has_vanished and read_back and read_back.phase != outcome.phase:
            is_store_at_fault = any(
                lost_file(record.workloads[ending.workload], ending)
                or (ending.workload in stores and ending.is_abrupt)
                for ending in _suspects(record, outcome, endings)
            )
            phases |= set() if is_store_at_fault else {read_back.phase}
    return phases


def _suspects(
    record: LoadRecord, outcome: Outcome, endings: Sequence[Ending]
) -> tuple[Ending, ...]:
    """Return each workload's first ending after a write was last known to exist."""
    assert outcome.read_back is not None
    since = outcome.write.sent_at - SLACK_S
    later = [ending for ending in endings if since <= ending.at <= outcome.read_back.ended_at]
    if outcome.read_back.is_after_replacement:
        # The earlier reads may have come from a cache, long after the store had lost the write.
        at_files = [item for item in later if record.workloads[item.workload].data_files]
        losing = [item for item in at_files if lost_file(record.workloads[item.workload], item)]
        later = losing or at_files or later
    else:
        later = [ending for ending in later if ending.at >= outcome.seen_at]
    first: dict[str, Ending] = {}
    for ending in later:
        first.setdefault(ending.workload, ending)
    return tuple(first.values())


def _of_inconsistency(record: LoadRecord) -> WriteCause:
    replicated = [item for item in record.workloads.values() if len(item.current()) > 1]
    holders = [item for item in replicated if item.data_files]
    # A workload is cleared only if it was searched and another one has the data.
    names = [item.name for item in holders or replicated]
    if not names:
        reason = "only some reads find them, although no workload has several replicas"
        return WriteCause(WriteKind.UNKNOWN, detail=reason)
    return WriteCause(WriteKind.SEPARATE_DATA, " or ".join(names))


def _after_endings(
    record: LoadRecord,
    endings: Sequence[Ending],
    lost: Sequence[Outcome],
    outcomes: Sequence[Outcome],
) -> WriteCause:
    for ending in endings:
        if path := lost_file(record.workloads[ending.workload], ending):
            is_local = scope_of(path, ending.replica) == "node"
            kind = WriteKind.LOCAL_VOLUME if is_local else WriteKind.NO_VOLUME
            return WriteCause(kind, ending.workload, path, ending)
    if len(endings) > 1:
        names = " and ".join(ending.workload for ending in endings)
        return WriteCause(WriteKind.UNKNOWN, "", f"replicas of {names} stopped", endings[0])
    [ending] = endings
    kind, detail = _at_workload(record.workloads[ending.workload], ending, lost, outcomes)
    return WriteCause(kind, ending.workload, detail, ending)


def _at_workload(
    record: LoadRecord, ending: Ending, lost: Sequence[Outcome], outcomes: Sequence[Outcome]
) -> tuple[WriteKind, str]:
    """Return the cause of losses at a replica that has lost no file with writes in it."""
    files, replica = record.data_files, ending.replica
    if files:
        kept = [path for path in files if scope_of(path, replica) in ending.kept]
        path = max(kept, key=files.__getitem__)
        # Writes reach a file slightly out of order, so the middle one stands for all.
        if sorted(outcome.write.id for outcome in lost)[len(lost) // 2] <= files[path]:
            return WriteKind.DISCARDED, path
        return WriteKind.UNFLUSHED, ""
    if not replica.has_volume:
        was_stored = any(outcome.seen_at for outcome in lost)
        return WriteKind.NO_VOLUME if was_stored else WriteKind.IN_MEMORY, ""
    if not any(scope in ending.kept for _, scope in replica.mounts):
        return WriteKind.LOCAL_VOLUME, ""
    first_lost_at = min(outcome.write.sent_at for outcome in lost)
    has_kept_older = any(
        outcome.state is State.PRESENT and outcome.write.sent_at < first_lost_at
        for outcome in outcomes
    )
    if files is not None or (ending.is_abrupt and has_kept_older):
        return WriteKind.UNFLUSHED, ""
    return WriteKind.UNKNOWN, (
        f"{record.name} has a volume, but labkit could not search its files. The data may be "
        "outside that volume, or only in memory"
    )
