"""The writes of a running load: it runs the read-backs, and keeps the report."""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter, defaultdict
from dataclasses import asdict, replace
from typing import cast

from labkit.load.process import child
from labkit.load.reader import ReadJob, ReadResult
from labkit.load.record import LoadRecord
from labkit.load.results import Obstacle, ReadBackResult, WriteBucket, WriteSummary
from labkit.load.sender import BUCKET_S
from labkit.load.traffic import Traffic
from labkit.load.verdict import ClientActions
from labkit.load.write_report import WriteReport
from labkit.load.writes import ReadBack, State, WriteRecord


class WriteChecker:
    """The read-backs of one run. `job` has the requests, and no writes yet."""

    def __init__(
        self, record: LoadRecord, writes: WriteRecord, job: ReadJob, traffic: Traffic
    ) -> None:
        self._record, self._writes, self._job, self._traffic = record, writes, job, traffic
        self._report = WriteReport(record, writes)
        self._unreadable: Obstacle | None = None
        self._reading: asyncio.Task[None] | None = None

    @property
    def is_reading(self) -> bool:
        return self._reading is not None and not self._reading.done()

    def start_read_back(self, actions: ClientActions) -> None:
        """Start a read-back, unless one is running. The traffic stays paused after it."""
        if not self.is_reading:
            self._reading = asyncio.create_task(self._read_back(actions), name="load-read-back")

    async def read_last(self, actions: ClientActions) -> None:
        """Read the writes back once more, after the requests have ended."""
        await self._wait()
        if not self._traffic.is_stopped:
            self.start_read_back(actions)
            await self._wait()

    async def _wait(self) -> None:
        if self._reading:
            await asyncio.wait([self._reading])

    def cancel(self) -> None:
        if self._reading:
            self._reading.cancel()

    async def _read_back(self, actions: ClientActions) -> None:
        """Pause the requests, so that a queue can empty, and then read every write so far."""
        await self._traffic.pause()
        namespace = self._traffic.namespace()
        disturbance = len(actions.results) - 1 if actions.results else None
        record, started_at = self._writes, time.time()
        writes = list(record.acknowledged)
        if not writes:
            hint = "check -X, --path and -d"
            self._unreadable = Obstacle(reason="no write was acknowledged", hint=hint)
            return
        job = replace(
            self._job,
            writes=writes,
            replicas=max(len(item.current()) for item in self._record.workloads.values()),
            lost=self._report.lost,
            number=len(record.read_backs),
        )
        async with child("labkit.load.reader", asdict(job), namespace) as reader:
            line = await reader.stdout.readline()
            if line:
                result = ReadResult(**json.loads(line))
            else:
                problem = f"the reads ended early: {await reader.failure()}"
                result = ReadResult(mentions=None, problem=problem)
        absent = {key: State(state) for key, state in result.absent.items()}
        if result.mentions is None:
            absent = {write.id: State.UNREAD for write in writes}
        else:
            self._job.mentions = result.mentions
        self._unreadable = None
        if self._job.mentions is None:
            self._unreadable = Obstacle(reason=result.problem, hint=result.hint or "run it again")
        record.read_backs.append(
            ReadBack(started_at, time.time(), len(writes), absent, result.problem, disturbance)
        )
        self._report = await asyncio.to_thread(WriteReport, self._record, record)

    def by_disturbance(self) -> dict[int, ReadBackResult]:
        """Return the `writes` of each disturbance that a read-back has followed, by its index."""
        return self._report.by_disturbance

    def summary(self) -> WriteSummary:
        """Return the run's `writes`."""
        totals = self._report.totals(self._writes)
        return WriteSummary(read=self._job.read.path, **totals, unreadable=self._unreadable)

    def buckets(self) -> list[WriteBucket]:
        """Return how many writes of each state were sent in each of the sender's intervals."""
        counts: defaultdict[int, Counter[str]] = defaultdict(Counter)
        for state, times in self._report.times(self._writes).items():
            for at in times:
                counts[int(at / BUCKET_S)][state] += 1
        return [
            cast(WriteBucket, {"at": index * BUCKET_S, **counts[index]}) for index in sorted(counts)
        ]
