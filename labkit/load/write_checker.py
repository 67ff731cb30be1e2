"""The writes of a running load: it records them, runs the read-backs, and keeps the report."""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import asdict, replace
from typing import Any

from labkit.base.types import JsonDict
from labkit.load.process import child
from labkit.load.reader import ReadJob, ReadResult
from labkit.load.record import LoadRecord
from labkit.load.sender import BUCKET_S
from labkit.load.write_report import WriteReport
from labkit.load.writes import ReadBack, State, Write, WriteRecord


class WriteChecker:
    """The read-backs of one run. `job` has the requests, and no writes yet."""

    def __init__(self, record: LoadRecord, job: ReadJob) -> None:
        self._record, self._job = record, job
        self._writes = WriteRecord()
        self._report = WriteReport(record, self._writes)
        self._unreadable: JsonDict | None = None

    def add(self, acknowledged: Iterable[Sequence[Any]], unknown: Iterable[float]) -> None:
        """Record the writes of one of the sender's buckets."""
        self._writes.acknowledged += [Write(*fields) for fields in acknowledged]
        self._writes.unknown += unknown

    async def read_back(self, namespace: int | None, disturbance: int | None) -> None:
        """Read every write so far from a network namespace, after the disturbance at an index."""
        record, started_at = self._writes, time.time()
        writes = list(record.acknowledged)
        if not writes:
            hint = "check -X, --path and -d"
            self._unreadable = {"reason": "no write was acknowledged", "hint": hint}
            return
        job = replace(
            self._job,
            writes=writes,
            replicas=max(len(item.current()) for item in self._record.workloads.values()),
            lost=self._report.lost,
            number=len(record.read_backs),
        )
        async with child("labkit.load.reader", {"job": asdict(job)}, namespace) as reader:
            line = await reader.stdout.readline()
            if line:
                result = ReadResult(**json.loads(line))
            else:
                result = ReadResult(None, {}, f"the reads ended early: {await reader.failure()}")
        absent = {key: State(state) for key, state in result.absent.items()}
        if result.mentions is None:
            absent = {write.id: State.UNREAD for write in writes}
        else:
            self._job.mentions = result.mentions
        self._unreadable = None
        if self._job.mentions is None:
            self._unreadable = {"reason": result.problem, "hint": result.hint or "run it again"}
        record.read_backs.append(
            ReadBack(started_at, time.time(), len(writes), absent, result.problem, disturbance)
        )
        self._report = await asyncio.to_thread(WriteReport, self._record, record)

    def verdict(self) -> str:
        """Return "passed", "failed" or "inconclusive" for all the writes."""
        return str(self.summary()["verdict"])

    def by_disturbance(self) -> dict[int, JsonDict]:
        """Return the `writes` of each disturbance that a read-back has followed, by its index."""
        return self._report.by_disturbance

    def summary(self) -> JsonDict:
        """Return the run's `writes`. `unreadable` says why not even one write could be read."""
        totals = self._report.totals(self._writes)
        return {"read": self._job.read.path, **totals, "unreadable": self._unreadable}

    def buckets(self) -> list[JsonDict]:
        """Return how many writes of each state were sent in each of the sender's intervals."""
        counts: defaultdict[int, Counter[str]] = defaultdict(Counter)
        for state, times in self._report.times(self._writes).items():
            for at in times:
                counts[int(at / BUCKET_S)][state] += 1
        return [{"at": index * BUCKET_S, **counts[index]} for index in sorted(counts)]
