"""An HTTP load generator: it plays a scenario at a steady rate.

It runs as a separate process (`python -m labkit.load.sender`) so that it does not slow the
daemon. It prints one JSON line of results per quarter of a second, and exits when its time is up
or stdin closes. After a `SendJob`, each line on stdin is "pause", "resume", a `LateRequests` as
a JSON array, or an object with a new `target` or `session`.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import json
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.load.backends import BackendTracker
from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.process import run_as_child
from labkit.load.record import Interval, Loss
from labkit.load.request import Request, ids
from labkit.load.scenario import Scenario
from labkit.load.session import Session, SessionState
from labkit.load.writes import Write, write_of

BUCKET_S = 0.25
STALL_S = 0.5
"""A process that runs this much too late was held up by the machine."""
_LATE_PERIOD_S = 0.1
_SAMPLE_SIZE = 50
"""Checks need this many requests, so a run at a lowered rate goes on until it has sent them."""
_IN_FLIGHT_MAX = 400
_LOCAL_ERRORS = (errno.EMFILE, errno.ENFILE, errno.EADDRNOTAVAIL, errno.ENOBUFS)
"""This machine has run out of something, so the request says nothing about the service."""
_KEPT_EVERY = 4
"""With `keeps_connections`, one request in so many reuses a connection."""


@dataclass(frozen=True, kw_only=True)
class SendJob:
    """What to send, how fast, and for how long."""

    target: Target
    scenario: Scenario
    session: SessionState | None = None
    """The login of an earlier sender, if there was one."""
    keeps_connections: bool = False
    ids: tuple[str, int]
    """The prefix of the run's IDs, and this sender's series."""
    rate: float
    requested_rate: float
    tracks_backends: bool
    seconds: float
    """The sender times them itself, because its start can take as long."""

    @property
    def id_prefix(self) -> str:
        return self.ids[0]

    @property
    def request(self) -> Request:
        return self.scenario.write.request


class LateRequests(NamedTuple):
    """An order to keep sending requests straight to a replica that has begun to stop.

    A real kube-proxy does that for up to a second, which is why a Pod needs a preStop hook. The
    lab's nodes react within milliseconds, so a missing hook would rarely lose a request.
    """

    replica: str
    host: str
    port: int
    until: float


@dataclass
class Bucket:
    """The results of the requests that started in one interval."""

    at: float
    """The start of the interval, in Unix seconds."""
    answered: int = 0
    failures: Counter[str] = field(default_factory=Counter)
    answers: Counter[str] = field(default_factory=Counter)
    ms: list[float] = field(default_factory=list)
    losses: list[Loss] = field(default_factory=list)
    backends: dict[str, float] = field(default_factory=dict)
    """When the first request that each address answered was sent."""
    stalls: list[Interval] = field(default_factory=list)
    statuses: Counter[str] = field(default_factory=Counter)
    """The number of complete responses and of server errors, by status."""
    writes: list[Write] = field(default_factory=list)
    unknown_writes: list[float] = field(default_factory=list)
    is_last_before_pause: bool = False
    session: JsonDict | None = None
    """The `SessionState`, if it has changed since the last bucket."""

    def to_line(self) -> str:
        """Return the bucket as one line of JSON, with rounded times and the commonest answers."""
        shortened = replace(
            self,
            at=round(self.at, 3),
            answers=Counter(dict(self.answers.most_common(20))),
            ms=[round(latency, 1) for latency in self.ms],
        )
        return json.dumps(vars(shortened), separators=(",", ":"))

    @classmethod
    def from_line(cls, line: bytes) -> Bucket:
        """Return the bucket that `to_line` wrote."""
        fields = json.loads(line)
        for name in ("failures", "answers", "statuses"):
            fields[name] = Counter(fields[name])
        fields["losses"] = [Loss(*loss) for loss in fields["losses"]]
        fields["stalls"] = [tuple(stall) for stall in fields["stalls"]]
        fields["writes"] = [Write(*write) for write in fields["writes"]]
        return cls(**fields)


class Requester:
    """A sender of a scenario's steady request. If that has a read, it records each as a write."""

    def __init__(self, session: Session, identifiers: Iterator[str]) -> None:
        self._session, self._scenario = session, session.scenario
        needs_ids = self._scenario.write.request.has_id or self._scenario.read
        self._identifiers = identifiers if needs_ids else None

    async def count(
        self, target: Target, bucket: Bucket, connections: Connections, late_for: str = ""
    ) -> None:
        """Send one request and record its result in `bucket`."""
        sent_at, started = time.time(), time.perf_counter()
        identifier = next(self._identifiers) if self._identifiers else ""
        sent = await self._session.write(target, connections, identifier)
        exchange = sent.exchange
        failure, address = exchange.failure, exchange.address
        if isinstance(failure, OSError) and failure.errno in _LOCAL_ERRORS:
            bucket.stalls.append((sent_at, sent_at + 2 * STALL_S))
            return
        stage, reason = exchange.describe() if failure else ("status", "")
        if stage == "status":
            bucket.statuses[str(exchange.status)] += 1
        if sent.may_be_stored and self._scenario.read:
            bucket.unknown_writes.append(sent_at)
        if failure:
            status = exchange.status if stage == "status" else 0
            bucket.failures[reason] += 1
            loss = Loss(sent_at, time.time(), stage, reason, address, late_for, status)
            bucket.losses.append(loss._replace(is_reused=exchange.is_reused))
            return
        bucket.answered += 1
        bucket.answers[exchange.first_line()] += 1
        bucket.ms.append((time.perf_counter() - started) * 1000)
        if address:
            bucket.backends.setdefault(address, sent_at)
        if self._scenario.read:
            bucket.writes.append(write_of(self._scenario, identifier, sent_at, sent.values))


class _LoadGenerator:
    """A sender of requests at a steady rate, which drops if the machine cannot keep up."""

    def __init__(self, job: SendJob, tracker: BackendTracker | None) -> None:
        self._target = job.target
        self.session = Session(job.scenario, job.session)
        self._reported_session = job.session
        self._requester = Requester(self.session, ids(*job.ids))
        self._new = Connections(tracker)
        self._kept = Connections(tracker, keeps_open=job.keeps_connections)
        self._slowdown = job.requested_rate / job.rate
        self._period_s = 1 / job.rate
        self._in_flight: set[asyncio.Task[None]] = set()
        self._buckets: dict[int, tuple[Bucket, list[asyncio.Task[None]]]] = {}
        self.is_paused = self.is_stopped = False

    async def run(self, seconds: float) -> None:
        """Send requests for so long, not counting pauses."""
        loop = asyncio.get_running_loop()
        await self.session.start(self._target)
        self._print(Bucket(time.time()))  # the sign that requests have begun
        next_at = loop.time()
        end_at, has_ended = next_at + seconds, False
        turns = turns_in_time = 0
        while not has_ended or turns < min(turns_in_time * self._slowdown, _SAMPLE_SIZE):
            if self.is_paused:
                end_at += await self._pause()
                next_at = loop.time()
                if self.is_paused:  # nothing is written after the last read-back
                    break
            turns += 1
            if not has_ended:
                turns_in_time = turns
            turn_at = time.time()
            self._start_request(self._target, self._new if turns % _KEPT_EVERY else self._kept)
            next_at = max(next_at + self._period_s, loop.time() - BUCKET_S)
            self._print_buckets()
            await asyncio.sleep(max(0.0, next_at - loop.time()))
            if time.time() - turn_at > self._period_s + STALL_S:
                self._current_bucket()[0].stalls.append((turn_at, time.time()))
            has_ended = self.is_stopped or loop.time() >= end_at
        await self._finish_requests()

    async def _pause(self) -> float:
        """Report every request so far, and wait until the pause is over. Return its duration."""
        started = time.monotonic()
        await self._finish_requests()
        self._print(Bucket(time.time(), is_last_before_pause=True))
        while self.is_paused and not self.is_stopped:  # noqa: ASYNC110  # two flags, seldom set
            await asyncio.sleep(_LATE_PERIOD_S)
        return time.monotonic() - started

    async def _finish_requests(self) -> None:
        while self._in_flight:
            await asyncio.wait(self._in_flight)
        self._kept.close_idle()
        self._print_buckets(flush_all=True)

    def retarget(self, target: Target) -> None:
        if (target.host, target.port) != (self._target.host, self._target.port):
            self._kept.close_idle()
        self._target = target

    def send_late(self, order: LateRequests) -> None:
        if time.time() < order.until and not self.is_paused:
            target = replace(self._target, host=order.host, port=order.port)
            self._start_request(target, Connections(), order.replica)
            asyncio.get_running_loop().call_later(_LATE_PERIOD_S, self.send_late, order)

    def _current_bucket(self) -> tuple[Bucket, list[asyncio.Task[None]]]:
        index = int(time.time() / BUCKET_S)
        if index not in self._buckets:
            self._buckets[index] = Bucket(index * BUCKET_S), []
        return self._buckets[index]

    def _start_request(self, target: Target, connections: Connections, late_for: str = "") -> None:
        if len(self._in_flight) < _IN_FLIGHT_MAX:
            bucket, tasks = self._current_bucket()
            task = asyncio.create_task(self._requester.count(target, bucket, connections, late_for))
            tasks.append(task)
            self._in_flight.add(task)
            task.add_done_callback(self._in_flight.discard)

    def _print_buckets(self, *, flush_all: bool = False) -> None:
        """Print the finished buckets in order, so a line means that all earlier requests ended."""
        current_index = int(time.time() / BUCKET_S)
        for index, (bucket, tasks) in list(self._buckets.items()):
            is_finished = index < current_index and all(task.done() for task in tasks)
            if not (is_finished or flush_all):
                break
            del self._buckets[index]
            self._print(bucket)

    def _print(self, bucket: Bucket) -> None:
        if self.session.state is not self._reported_session:
            self._reported_session = self.session.state
            bucket.session = asdict(self.session.state)
        print(bucket.to_line(), flush=True)


async def _read_orders(generator: _LoadGenerator, stdin: asyncio.StreamReader) -> None:
    async for line in stdin:
        order = json.loads(line)
        match order:
            case list():
                generator.send_late(LateRequests(*order))
            case {"session": state}:
                generator.session.state = SessionState.from_json(state)
            case {"target": target}:
                generator.retarget(Target(**target))
            case _:
                generator.is_paused = order == "pause"
    generator.is_stopped = True


async def _main(fields: JsonDict, stdin: asyncio.StreamReader) -> None:
    fields["target"] = Target(**fields["target"])
    fields["scenario"] = Scenario.from_json(fields["scenario"])
    fields["session"] = fields["session"] and SessionState.from_json(fields["session"])
    job, tracker = SendJob(**fields), None
    if job.tracks_backends:
        with contextlib.suppress(OSError):  # causes are then judged by timing
            tracker = BackendTracker(job.target.host, job.target.port)
            asyncio.get_running_loop().add_reader(tracker.socket, tracker.read_events)
    generator = _LoadGenerator(job, tracker)
    orders = asyncio.create_task(_read_orders(generator, stdin))
    await generator.run(job.seconds)
    orders.cancel()


if __name__ == "__main__":
    run_as_child(_main)
