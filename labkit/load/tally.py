"""The results of a run's requests: the sender's buckets, and their totals."""

from __future__ import annotations

import time
from collections import Counter

from labkit.load.record import LoadRecord
from labkit.load.results import RequestBucket
from labkit.load.sender import BUCKET_S, Bucket
from labkit.load.writes import WriteRecord

_SLOW_MS = 500


class Tally:
    """The buckets of one run. It enters what they show in the run's `record` and in `writes`."""

    def __init__(self, record: LoadRecord) -> None:
        self._record = record
        self.writes = WriteRecord()
        self.buckets: list[Bucket] = []
        self.statuses: Counter[str] = Counter()
        self.failures: Counter[str] = Counter()
        self.answers: Counter[str] = Counter()

    def add(self, bucket: Bucket) -> None:
        self.buckets.append(bucket)
        self.statuses.update(bucket.statuses)
        self.failures.update(bucket.failures)
        self.answers.update(bucket.answers)
        self.writes.acknowledged += bucket.writes
        self.writes.unknown += bucket.unknown_writes
        record = self._record
        record.losses += bucket.losses
        record.stalls += bucket.stalls
        record.sent_until = bucket.at
        has_timeout = any(loss.stage == "timeout" for loss in bucket.losses)
        if has_timeout or max(bucket.ms, default=0) > _SLOW_MS:
            record.slow.append((bucket.at, time.time()))
        for address, sent_at in bucket.backends.items():
            record.answers.setdefault(address, []).append(sent_at)

    @property
    def complete_until(self) -> float:
        """The time before which every request has ended."""
        return self.buckets[-1].at + BUCKET_S if self.buckets else 0.0

    def answered_since(self, start: float) -> int:
        return sum(bucket.answered for bucket in self.buckets if bucket.at >= start)

    def latencies_ms(self) -> list[float]:
        """Return the latency of each answered request, the shortest first."""
        return sorted(latency for bucket in self.buckets for latency in bucket.ms)

    def timeline(self) -> list[RequestBucket]:
        return [
            RequestBucket(
                at=bucket.at,
                answered=bucket.answered,
                failed=bucket.failures.total(),
                slowest_ms=max(bucket.ms, default=None),
            )
            for bucket in sorted(self.buckets, key=lambda bucket: bucket.at)
        ]
