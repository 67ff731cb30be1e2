"""The writes of a running load: it runs the read-backs, and keeps the report."""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter, defaultdict
from dataclasses import asdict, replace
from typing import cast

from labkit.load.caches import doubt_about_reads, possible_caches
from labkit.load.process import child
from labkit.load.reader import ReadJob, ReadResult
from labkit.load.record import LoadRecord
from labkit.load.results import Obstacle, ReadBackResult, WriteBucket, WriteSummary
from labkit.load.sender import BUCKET_S
from labkit.load.traffic import Traffic
from labkit.load.verdict import ClientActions
from labkit.load.write_report import WriteReport
from labkit.load.writes import ReadBack, State, Write, WriteRecord, skippable


class WriteChecker:
    """The read-backs of one run. `job` has the requests, and no writes yet."""

    def __init__(
        self, record: LoadRecord, writes: WriteRecord, job: ReadJob, traffic: Traffic
    ) -> None:
        self._record, self._writes, self._job, self._traffic = record, writes, job, traffic
        self._report = WriteReport(record, writes)
        self._unreadable: Obstacle | None = None
        self._reading: asyncio.Task[None] | None = None
        self._hint = ""
        self.waiting_for = ""
        """What keeps the running read-back from ending, other than its own reading."""

    def begin_phase(self, name: str) -> None:
        """Record that the writes from now on are those of another version, or of a rollout."""
        self._writes.phases.append((time.time(), name))

    @property
    def is_reading(self) -> bool:
        return self._reading is not None and not self._reading.done()

    def start_read_back(
        self, actions: ClientActions, *, after_replacement: bool = False, may_sample: bool = False
    ) -> None:
        """Start a read-back, unless one is running. The traffic stays paused after it.

        With `may_sample`, a sample stands for the writes that were found before, if it is whole.
        """
        if not self.is_reading:
            reading = self._read_back(
                actions, after_replacement=after_replacement, may_sample=may_sample
            )
            self._reading = asyncio.create_task(reading, name="load-read-back")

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

    async def _read_back(
        self, actions: ClientActions, *, after_replacement: bool, may_sample: bool
    ) -> None:
        """Pause the requests, so that a queue can empty, and then read every write so far."""
        await self._traffic.pause()
        disturbance = len(actions.results) - 1 if actions.results else None
        record, started_at = self._writes, time.time()
        writes = list(record.acknowledged)
        if not writes:
            hint = "send one with curl, and look at its response"
            self._unreadable = Obstacle(reason="no write was acknowledged", hint=hint)
            return
        skipped = skippable(self._report.present if may_sample else ())
        result = await self._run_reader([write for write in writes if write.id not in skipped])
        is_decided = result.is_controlled or result.is_final
        if skipped and is_decided and not result.absent.keys().isdisjoint(self._report.present):
            result, skipped = await self._run_reader(writes), frozenset()
        phase = record.phase_at(started_at)
        own = [write for write in writes if record.phase_at(write.sent_at) == phase]
        if not any(write.id in result.absent for write in own):
            result.absent |= dict.fromkeys(result.rejected, State.INCOMPATIBLE)
        if doubt := doubt_about_reads(self._record):
            doubted = {item.id for item in writes if item.sent_at < doubt.until}
            if doubted := doubted - result.absent.keys():
                result.absent |= dict.fromkeys(doubted, State.UNREAD)
                result.problem, result.hint, skipped = doubt.problem, doubt.hint, skipped - doubted
        is_first = not record.read_backs or self._unreadable
        self._unreadable, self._hint = None, result.hint
        if result.is_final or (is_first and not result.is_controlled):
            self._unreadable = Obstacle(reason=result.problem, hint=result.hint or "run it again")
        record.read_backs.append(
            ReadBack(
                started_at=started_at,
                ended_at=time.time(),
                checked=len(writes),
                absent=result.absent,
                problem=result.problem,
                disturbance=disturbance,
                is_after_replacement=after_replacement,
                phase=phase,
                unmet=result.unmet,
                skipped=skipped,
            )
        )
        self._report = await asyncio.to_thread(WriteReport, self._record, record)

    async def _run_reader(self, writes: list[Write]) -> ReadResult:
        job = replace(
            self._job,
            target=self._traffic.job.target,
            session=self._traffic.job.session,
            writes=writes,
            replicas=max(len(item.current()) for item in self._record.workloads.values()),
            seen=self._report.seen,
            given_up=self._report.given_up,
            number=len(self._writes.read_backs),
        )
        async with child("labkit.load.reader", asdict(job), self._traffic.namespace()) as reader:
            async for line in reader.stdout:
                message = json.loads(line)
                self.waiting_for = message if isinstance(message, str) else ""
                if not self.waiting_for:
                    result = ReadResult.from_json(message)
                    assert result.session is not None
                    self._traffic.use_session(result.session)
                    return result
            self.waiting_for = ""
            absent: dict[str, State] = {write.id: State.UNREAD for write in writes}
            return ReadResult(absent, f"the reads ended early: {await reader.failure()}")

    def by_disturbance(self) -> dict[int, ReadBackResult]:
        """Return the `writes` of each disturbance that a read-back has followed, by its index."""
        return self._report.by_disturbance

    def summary(self) -> WriteSummary:
        """Return the run's `writes`."""
        totals = self._report.totals(self._writes)
        read, session = self._job.scenario.read, self._traffic.job.session
        assert read is not None
        return WriteSummary(
            read=read.path,
            **totals,
            hint=self._hint,
            unreadable=self._unreadable,
            has_ids=self._job.scenario.write.request.has_id,
            new_logins=max(session.logins - 1, 0) if session else 0,
            not_tested=self._not_tested(),
        )

    def _not_tested(self) -> list[str]:
        """Return what can still go wrong with writes that were all read back."""
        gaps = ["a real power cut, which also loses what a store has written without fsync"]
        if not any(item.is_after_replacement for item in self._writes.read_backs):
            gaps.append("whether a cache has answered the reads, as no server was replaced")
        elif caches := possible_caches(self._record):
            gaps.append(f"whether a cache in {' or '.join(caches)} has answered the reads")
        if not self._job.scenario.until:
            gaps.append("work that follows a write, as the read has no `until`")
        return gaps

    def buckets(self) -> list[WriteBucket]:
        """Return how many writes of each state were sent in each of the sender's intervals."""
        counts: defaultdict[int, Counter[str]] = defaultdict(Counter)
        for state, times in self._report.times(self._writes).items():
            for at in times:
                counts[int(at / BUCKET_S)][state] += 1
        return [
            cast(WriteBucket, {"at": index * BUCKET_S, **counts[index]}) for index in sorted(counts)
        ]
