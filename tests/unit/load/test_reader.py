"""The read-back against small stores that lose, delay, split or hide their writes."""

import asyncio
from collections import Counter
from itertools import islice

import pytest

from labkit.load import reader
from labkit.load.exchange import Target
from labkit.load.reader import ReadJob, read_back
from labkit.load.request import ids, parse_read, parse_request
from labkit.load.writes import Write

PREFIX = "w0123abcd"
IDS = list(islice(ids(PREFIX, 1), 6))
OLD_IDS = list(islice(ids("w99999999", 1), 6))
WRITE = parse_request("/add/{{id}}", "POST")


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(reader, "_PAUSE_S", 0.001)


async def read(respond, path="/{{id}}", *, stored=None, timeout_s=0.05, **fields):
    """Read IDS from a server, for which `respond` turns the path's end into a status and a body."""

    async def serve(incoming, outgoing):
        method, target, _ = (await incoming.readuntil(b"\r\n\r\n")).decode().split(maxsplit=2)
        key = target.rpartition("/")[2]
        if method == "POST":
            stored.append(key)
        status, body = (201, "") if method == "POST" else respond(key)
        outgoing.write(f"HTTP/1.0 {status} X\r\n\r\n{body}".encode())
        outgoing.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        target = Target(*server.sockets[0].getsockname(), timeout_s=60)
        writes = [Write(identifier, 0, path) for identifier in IDS]
        job = ReadJob(target, WRITE, parse_read(path, WRITE), PREFIX, timeout_s, writes, **fields)
        return await read_back(job)


def store(keys):
    return lambda key: (200, "milk") if key in keys else (404, f"there is no {key}")


async def test_exactly_the_missing_writes_are_lost():
    assert (await read(store(IDS))).absent == {}
    assert (await read(store(IDS[:4]))).absent == dict.fromkeys(IDS[4:], "lost")


async def test_a_store_that_needs_a_moment_gets_it():
    reads = Counter()

    def respond(key):
        reads[key] += 1
        return store(IDS if reads[key] > 5 else IDS[:1])(key)

    assert (await read(respond, timeout_s=60)).absent == {}


async def test_a_read_that_fails_proves_no_loss():
    result = await read(lambda _: (503, ""), mentions=0)
    assert result.absent == dict.fromkeys(IDS, "unread")
    assert "503" in result.problem


async def test_a_write_on_one_of_two_replicas_is_not_lost():
    reads = Counter()

    def respond(key):
        reads[key] += 1
        return store(IDS[:5] if reads[key] % 2 == 0 else [])(key)

    result = await read(respond, mentions=0, replicas=2)
    assert result.absent == {**dict.fromkeys(IDS[:5], "inconsistent"), IDS[5]: "lost"}


async def test_the_writes_of_an_earlier_run_do_not_stand_in_for_lost_ones():
    stored = OLD_IDS + IDS[:2]
    result = await read(lambda _: (200, " ".join(stored)), "/all", stored=stored)
    assert result.absent == dict.fromkeys(IDS[2:], "lost")


@pytest.mark.parametrize("page", [slice(3), slice(-3, None)], ids=["first", "newest"])
async def test_a_list_that_shows_only_a_page_proves_no_loss(page):
    stored = list(IDS)
    result = await read(lambda _: (200, " ".join(stored[page])), "/all", stored=stored)
    assert list(result.absent.values()) == ["unread"] * 3
    assert "may show only some" in result.problem


@pytest.mark.parametrize(
    ("respond", "problem"),
    [
        (store([]), "answered 404"),
        (lambda _: (200, "welcome"), "does not show the write's ID"),
        (lambda key: (200, f"results for {key}"), "does not show the write's ID"),
        (lambda key: (200, key) if key in IDS else (500, ""), "never written fails"),
    ],
)
async def test_a_read_that_cannot_show_a_write_is_refused(respond, problem):
    result = await read(respond)
    assert (result.mentions, bool(result.hint)) == (None, True)
    assert problem in result.problem
