"""Requests to a server: what counts as answered, and what has failed."""

from __future__ import annotations

import asyncio
import errno
import socket
import time
from collections import Counter
from unittest.mock import AsyncMock, Mock

import pytest

from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.options import LoadOptions
from labkit.load.record import LoadRecord
from labkit.load.request import Request, ids
from labkit.load.responses import why_mostly_failed, why_untested
from labkit.load.run import Load
from labkit.load.scenario import scenario_of_flags
from labkit.load.sender import Bucket, Requester
from labkit.load.session import Session
from labkit.load.subject import Observation

pytestmark = pytest.mark.long

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
LARGE = b"HTTP/1.1 200 OK\r\nContent-Length: 2000002\r\n\r\n" + b"a\n" * 1_000_001


PAGE = Request(path="/page")
OK = b"HTTP/1.1 200 OK\r\n"


async def count(target, bucket, *flags):
    session = Session(scenario_of_flags(*flags or [PAGE.path]))
    await Requester(session, ids("w12345678", 1)).count(target, bucket, Connections())


def load_of(closed, rate, seconds):
    subject = Mock(orchestrator="swarm", route="")
    subject.name, subject.observe = "web", AsyncMock(return_value={"web": Observation()})
    return Load(subject, Target(*closed.getsockname()), LoadOptions(rate=rate, seconds=seconds))


def served(answer: bytes, times: int = 1) -> Bucket:
    """What comes of requests to a server of ours that says this and hangs up."""

    async def work() -> Bucket:
        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            request = await reader.readuntil(b"\r\n\r\n")
            assert request.startswith(b"GET /page HTTP/1.1\r\nHost: web\r\n")
            writer.write(answer)
            await writer.drain()
            writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        return await send_requests(port, times, server)

    return asyncio.run(work())


async def send_requests(port: int, times: int, server: asyncio.Server) -> Bucket:
    bucket = Bucket(0.0)
    async with server:
        for _ in range(times):
            await count(Target("127.0.0.1", port, "web"), bucket)
    return bucket


def test_answers_are_counted_by_their_first_line() -> None:
    result = served(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\none\nmore\n", times=2)
    assert (result.answered, dict(result.answers), result.failures.total()) == (2, {"one": 2}, 0)
    assert len(result.ms) == 2
    assert served(b"HTTP/1.0 404 Not Found\r\n\r\n").answers["404 Not Found"] == 1


@pytest.mark.parametrize(
    "answer",
    [
        CHUNKED + b"1\r\na\r\n0\r\n\r\n",
        b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na",
        b"HTTP/1.0 200 OK\n\na\n",  # as `echo | nc -l` sends it
        LARGE,
        OK + b"Powered By : me\r\nContent-Length: 1\r\n\r\na",
        OK + b"Transfer-Encoding: identity\r\n\r\na",
        OK + b"Content-Length: 7\r\nContent-Length: 1\r\n\r\na",
    ],
    ids=["chunked", "informational", "line feeds", "large", "spaces", "identity", "two lengths"],
)
def test_a_complete_response_is_an_answer_in_any_framing(answer):
    result = served(answer)
    assert (result.answers, result.statuses) == ({"a": 1}, {"200": 1})


@pytest.mark.parametrize(
    ("answers", "reason", "may_be_starting"),
    [
        ([b"HTTP/1.0 404 No\r\n\r\n"], "error status (1 × 404)", False),
        ([b"HTTP/1.0 503 No\r\n\r\n"], "error status (1 × 503)", True),
        ([b"", b"-ERR\r\n"], "no request has got a complete HTTP response", False),
        ([b"HTTP/1.0 404 No\r\n\r\n", b"HTTP/1.0 302 Found\r\n\r\n"], None, None),
    ],
)
def test_a_run_without_any_success_has_tested_nothing(answers, reason, may_be_starting):
    buckets = [served(answer) for answer in answers]
    record = LoadRecord(losses=[loss for bucket in buckets for loss in bucket.losses])
    untested = why_untested(sum((bucket.statuses for bucket in buckets), Counter()), record, PAGE)
    assert (untested and untested["may_be_starting"]) == may_be_starting
    assert reason is None or reason in untested["reason"]


def test_server_errors_and_malformed_responses_count_as_failures() -> None:
    for answer, reason in (
        (b"HTTP/1.1 503 Busy\r\n\r\n", "answered 503 Busy"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\none", "the connection was interrupted"),
        (b"", "the connection was interrupted"),
        (b"nonsense\r\n\r\n", "the response is not HTTP"),
        (b"-ERR unknown command\r\n", "the response is not HTTP"),
        (b"HTTP/1.1 two hundred\r\n\r\n", "the response is not valid HTTP: illegal status line"),
        (OK + b"no colon\r\n\r\n", "the response is not valid HTTP: illegal header line"),
        (OK + b"A B: c\r\nContent-Length: 9\r\n\r\none", "the connection was interrupted"),
        (CHUNKED + b"1\r\na\r\n", "the connection was interrupted"),
        (CHUNKED + b"not a size\r\n", "the response is not valid HTTP: illegal chunk header"),
        (LARGE[:-1], "the connection was interrupted"),
    ):
        result = served(answer)
        assert result.answered == 0
        assert dict(result.failures) == {reason: 1}


@pytest.mark.parametrize(
    ("answer", "acknowledged", "unknown", "failure"),
    [
        (b"HTTP/1.0 201 Created\r\n\r\n", 1, 0, None),
        (b"HTTP/1.0 303 See Other\r\n\r\n", 1, 0, None),
        (
            b"HTTP/1.0 308 Moved\r\nLocation: /b?c\r\n\r\n",
            0,
            0,
            "answered 308 Moved, a redirect to /b",
        ),
        (b"HTTP/1.0 422 No\r\n\r\n", 0, 0, "answered 422 No"),
        (b"HTTP/1.0 500 No s3cr3t-token\r\n\r\n", 0, 1, "answered 500 No ***"),
        (b"", 0, 1, "the connection was interrupted"),
        (OK + b"Content-Length: 9\r\n\r\n", 0, 1, "the connection was interrupted"),
    ],
)
async def test_a_write_is_acknowledged_rejected_or_unknown(answer, acknowledged, unknown, failure):
    received = []

    async def serve(reader, writer):
        received.append(await reader.readuntil(b"&end"))
        writer.write(answer)
        writer.close()

    headers = ["X-Key: s3cr3t-token", "User-Agent:"]
    bucket, flags = Bucket(0.0), ("/a/{{id}}", "", headers, "é={{id}}&end", "/read")
    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        await count(Target(*server.sockets[0].getsockname(), "web"), bucket, *flags)
    assert received == [
        (
            b"POST /a/w12345678010000000 HTTP/1.1\r\nHost: web\r\nX-Key: s3cr3t-token\r\n"
            b"Content-Type: application/x-www-form-urlencoded\r\nAccept: */*\r\n"
            b"Content-Length: 25\r\nConnection: close\r\n\r\n\xc3\xa9=w12345678010000000&end"
        )
    ]
    assert (len(bucket.writes), len(bucket.unknown_writes)) == (acknowledged, unknown)
    assert list(bucket.failures) == ([failure] if failure else [])


async def test_the_response_to_head_has_no_body():
    async def serve(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(OK + b"Content-Length: 9\r\n\r\n")
        writer.close()

    bucket = Bucket(0.0)
    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        await count(Target(*server.sockets[0].getsockname()), bucket, "/", "HEAD")
    assert bucket.answers == {"200 OK": 1}


def test_a_refused_connection_counts_as_a_failure() -> None:
    async def work() -> Bucket:
        server = await asyncio.start_server(lambda *_: None, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        server.close()
        await server.wait_closed()
        bucket = Bucket(0.0)
        await count(Target("127.0.0.1", port), bucket)
        return bucket

    assert dict(asyncio.run(work()).failures) == {"connection refused": 1}


def test_a_request_fails_after_its_targets_timeout() -> None:
    bucket = Bucket(0.0)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        asyncio.run(count(Target(*silent.getsockname(), timeout_s=0.05), bucket))
    assert dict(bucket.failures) == {"no answer within 0.05 s": 1}


async def test_a_request_that_this_machine_cannot_send_is_not_the_services_loss(monkeypatch):
    monkeypatch.setattr(
        "labkit.load.connections.open_socket", Mock(side_effect=OSError(errno.EMFILE, ""))
    )
    bucket = Bucket(0.0)
    await count(Target("127.0.0.1", 0), bucket)
    assert (bucket.answered, bucket.losses, len(bucket.stalls)) == (0, [], 1)


async def test_a_runs_time_begins_with_its_first_request() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        load, ended = load_of(closed, 100, 1), asyncio.Event()
        load.on_end(ended.set)
        time.sleep(1)  # noqa: ASYNC251  # a busy machine delays the sender's start
        await ended.wait()
    assert load.summary()["failures"]["connection refused"] > 2


async def test_a_command_that_outlasts_the_run_is_no_fault_of_the_orchestrator():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        load, ended = load_of(closed, 20, 0.05), asyncio.Event()
        load.on_end(ended.set)
        await ended.wait()
    load.mark({"event": "acted"})
    await load.stop()
    assert (load.summary()["unsettled"], load.summary()["ended_before_command"]) == ("", True)


async def test_a_run_at_a_lowered_rate_still_sends_enough_requests_for_a_check(monkeypatch):
    monkeypatch.setattr("labkit.load.run.is_user_mode_linux", lambda: True)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        load, ended = load_of(closed, 20, 0.05), asyncio.Event()
        load.on_end(ended.set)
        await ended.wait()
    summary = load.summary()
    assert (summary["rate"], summary["actual_rate"]) == (20, 5)
    assert summary["failed"] in (4, 8)  # four for each request within the time


@pytest.mark.parametrize(
    ("statuses", "is_disturbed", "hint"),
    [
        ((200, 429, 429), True, "--rate"),
        ((200, 404, 404), True, "find the cause"),
        ((200, 503, 503), False, "find the cause"),
        ((200, 503, 503), True, None),
        ((200, 200, 429), False, None),
    ],
)
def test_a_run_whose_requests_mostly_failed_is_inconclusive(statuses, is_disturbed, hint):
    buckets = [served(b"HTTP/1.0 %d X\r\n\r\n" % status) for status in statuses]
    record = LoadRecord(losses=[loss for bucket in buckets for loss in bucket.losses])
    counts = sum((bucket.statuses for bucket in buckets), Counter())
    untested = why_mostly_failed(counts, record, is_disturbed=is_disturbed)
    assert hint in untested["hint"] if hint else untested is None
