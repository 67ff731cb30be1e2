"""An HTTP load generator: a steady rate of requests, each on a new connection.

It runs as a separate process (`python -m labkit.load.sender`) so that it does not slow the
daemon. It prints one JSON line of results per quarter of a second, and exits when its time is up
or stdin closes. Each line on stdin is a `LateRequests` as a JSON array.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import json
import sys
import time
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from labkit.base.linux.syscalls import CLONE_NEWNET, setns
from labkit.load.backends import BackendTracker
from labkit.load.exchange import BadResponse, Exchange, Target, open_socket
from labkit.load.record import Interval, Loss, Stage

BUCKET_S = 0.25
STALL_S = 0.5
"""A process that runs this much too late was held up by the machine."""
_LATE_PERIOD_S = 0.1
_SAMPLE_SIZE = 50
"""Checks need this many requests, so a run at a lowered rate goes on until it has sent them."""
_IN_FLIGHT_MAX = 400
_LOCAL_ERRORS = (errno.EMFILE, errno.ENFILE, errno.EADDRNOTAVAIL, errno.ENOBUFS)
"""This machine has run out of something, so the request says nothing about the service."""
_TEXT_MAX = 60


class LateRequests(NamedTuple):
    """An order to keep sending requests straight to a replica that has begun to stop.

    A real kube-proxy does that for up to a second, which is why a Pod needs a preStop hook. The
    lab's nodes react within milliseconds, so a missing hook would rarely lose a request.
    """

    replica: str
    host: str
    port: int
    until: float


@dataclass(slots=True)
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

    def to_json(self) -> dict[str, Any]:
        """Return the bucket as the JSON object of one output line."""
        return {
            "at": round(self.at, 3),
            "answered": self.answered,
            "failures": dict(self.failures),
            "answers": dict(self.answers.most_common(20)),
            "ms": [round(latency, 1) for latency in self.ms],
            "losses": self.losses,
            "backends": self.backends,
            "stalls": self.stalls,
            "statuses": dict(self.statuses),
        }


async def send_request(target: Target) -> str:
    """Send one request and return the response's first line. Raises OSError or EOFError.

    A status of 500 or above and a truncated response are failures.
    """
    with open_socket(target) as sock:
        return await Exchange(target).run(sock)


async def count(
    target: Target, bucket: Bucket, tracker: BackendTracker | None = None, late_for: str = ""
) -> None:
    """Send one request and record its result in `bucket`."""
    sent_at, started = time.time(), time.perf_counter()
    exchange, failure = Exchange(target), None
    first_line, address, port = "", "", 0
    try:
        with open_socket(target) as sock:
            try:
                async with asyncio.timeout(target.timeout_s):
                    first_line = await exchange.run(sock)
            finally:
                port = sock.getsockname()[1]
    except (OSError, EOFError) as error:
        failure = error
    if tracker:
        address = tracker.pop(port, is_unanswered=not exchange.is_connected)
    if isinstance(failure, OSError) and failure.errno in _LOCAL_ERRORS:
        bucket.stalls.append((sent_at, sent_at + 2 * STALL_S))
        return
    if failure is None or exchange.status >= 500:
        bucket.statuses[str(exchange.status)] += 1
    if failure:
        stage, reason = _describe(failure, exchange, target.timeout_s)
        bucket.failures[reason] += 1
        bucket.losses.append(Loss(sent_at, time.time(), stage, reason, address, late_for))
        return
    bucket.answered += 1
    bucket.answers[first_line] += 1
    bucket.ms.append((time.perf_counter() - started) * 1000)
    if address:
        bucket.backends.setdefault(address, sent_at)


def _describe(error: Exception, exchange: Exchange, timeout_s: float) -> tuple[Stage, str]:
    stage: Stage = "interrupted" if exchange.is_connected else "connect"
    match error:
        case BadResponse():
            return error.stage, str(error)
        case TimeoutError() if exchange.status:
            return "timeout", f"the response did not end within {timeout_s:g} s"
        case TimeoutError():
            stage = "timeout" if exchange.is_connected else "connect-timeout"
            return stage, f"no answer within {timeout_s:g} s"
        case ConnectionRefusedError():
            return stage, "connection refused"
        case EOFError() | ConnectionResetError() | BrokenPipeError():
            return stage, "the connection was interrupted"
        case OSError(errno=errno.EHOSTUNREACH | errno.ENETUNREACH):
            return stage, "no route to host"
    return stage, str(error)[:_TEXT_MAX]


class _LoadGenerator:
    """A sender of requests at a steady rate, which drops if the machine cannot keep up."""

    def __init__(
        self, target: Target, rate: float, requested_rate: float, tracker: BackendTracker | None
    ) -> None:
        self._target, self._tracker = target, tracker
        self._slowdown = requested_rate / rate
        self._period_s = 1 / rate
        self._in_flight: set[asyncio.Task[None]] = set()
        self._buckets: dict[int, tuple[Bucket, list[asyncio.Task[None]]]] = {}

    async def run(self, ended: asyncio.Event) -> None:
        loop = asyncio.get_running_loop()
        self._print(Bucket(time.time()))  # the sign that requests have begun
        next_at = loop.time()
        turns = turns_in_time = 0
        while not ended.is_set() or turns < min(turns_in_time * self._slowdown, _SAMPLE_SIZE):
            turns += 1
            if not ended.is_set():
                turns_in_time = turns
            turn_at = time.time()
            self._start_request(self._target, self._tracker)
            next_at = max(next_at + self._period_s, loop.time() - BUCKET_S)
            self._print_buckets()
            await asyncio.sleep(max(0.0, next_at - loop.time()))
            if time.time() - turn_at > self._period_s + STALL_S:
                self._current_bucket()[0].stalls.append((turn_at, time.time()))
        while self._in_flight:
            await asyncio.wait(self._in_flight)
        self._print_buckets(flush_all=True)

    def send_late(self, order: LateRequests) -> None:
        if time.time() < order.until:
            target = replace(self._target, host=order.host, port=order.port)
            self._start_request(target, None, order.replica)
            asyncio.get_running_loop().call_later(_LATE_PERIOD_S, self.send_late, order)

    def _current_bucket(self) -> tuple[Bucket, list[asyncio.Task[None]]]:
        index = int(time.time() / BUCKET_S)
        if index not in self._buckets:
            self._buckets[index] = Bucket(index * BUCKET_S), []
        return self._buckets[index]

    def _start_request(
        self, target: Target, tracker: BackendTracker | None, late_for: str = ""
    ) -> None:
        if len(self._in_flight) < _IN_FLIGHT_MAX:
            bucket, tasks = self._current_bucket()
            task = asyncio.create_task(count(target, bucket, tracker, late_for))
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
        print(json.dumps(bucket.to_json(), separators=(",", ":")), flush=True)


async def _read_orders(generator: _LoadGenerator, ended: asyncio.Event) -> None:
    reader = asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(reader)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async for line in reader:
        generator.send_late(LateRequests(*json.loads(line)))
    ended.set()


async def _main(options: dict[str, Any]) -> None:
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    target, tracker = Target(**options["target"]), None
    if options["namespace"] is not None:
        with contextlib.suppress(OSError):  # causes are then judged by timing
            tracker = BackendTracker(target.host, target.port)
            loop.add_reader(tracker.socket, tracker.read_events)
    loop.call_later(options["seconds"], ended.set)
    generator = _LoadGenerator(target, options["rate"], options["requested_rate"], tracker)
    orders = asyncio.create_task(_read_orders(generator, ended))
    await generator.run(ended)
    orders.cancel()


if __name__ == "__main__":
    given = json.loads(sys.argv[1])
    if given["namespace"] is not None:
        setns(given["namespace"], CLONE_NEWNET)
    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        asyncio.run(_main(given))
