"""The reads that prove nothing, because a cache in another workload may have answered them.

Replacing the servers empties their own caches, but not a Redis beside them. Nor can labkit replace
that unasked: a workload without a volume may hold the only copy of the user's data.
"""

from __future__ import annotations

from typing import NamedTuple

from labkit.load.record import LoadRecord
from labkit.load.storage import endings_of, lost_file


class Doubt(NamedTuple):
    """Why a read cannot show that a write from before `until` is stored."""

    until: float
    problem: str
    hint: str


def possible_caches(record: LoadRecord, since: float = 0) -> list[str]:
    """Return the workloads behind the servers that have no volume, and have kept their memory."""
    return [
        name
        for name, item in record.others.items()
        if item.current()
        and not _has_volume(item)
        and all(ending.at < since for ending in endings_of(item))
    ]


def doubt_about_reads(record: LoadRecord) -> Doubt | None:
    """Return a doubt if the files that held the writes are gone, and no volume can have a copy.

    For example, PostgreSQL comes back empty, and Redis still has each record that was read before.
    """
    for name, store in record.others.items():
        others = (item for item in record.workloads.values() if item is not store)
        if len(store.current()) > 1 or any(map(_has_volume, others)):
            continue
        for ending in reversed(endings_of(store)):
            path, caches = lost_file(store, ending), possible_caches(record, ending.at)
            if path and caches:
                problem = (
                    f"they were found, but {name} has lost {path}, which held them, so a cache in "
                    f"{' or '.join(caches)} may have answered"
                )
                return Doubt(ending.at, problem, f"use --aim {','.join([name, *caches])}")
    return None


def _has_volume(workload: LoadRecord) -> bool:
    return any(replica.has_volume for replica in workload.current())
