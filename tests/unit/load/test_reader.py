"""The read-back against small stores that lose, delay, split or hide their writes."""

import gzip
from collections import Counter
from itertools import count, islice

import pytest

from labkit.load import controls, reader
from labkit.load.request import ids
from tests.unit.load.servers import PREFIX, Visitor, serving

IDS = list(islice(ids(PREFIX, 1), 6))
OLD_IDS = list(islice(ids("w99999999", 1), 6))
BY_ID, BY_NUMBER, LIST = "/{{id}}", "/{{response.number}}", "/all"
DATABASE_ERROR = 200, {"error": "no such table"}


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    monkeypatch.setattr(controls, "PAUSE_S", 0.001)
    monkeypatch.setattr(reader, "_VANISHED_S", 0.01)


async def read(respond, path=BY_ID, *, keep=slice(None), earlier=(), **fields):
    """Write IDS, keep some, and read them. `respond` gets the path's end and the stored IDs."""
    stored = list(earlier)

    def application(call):
        if call.method == "POST":
            stored.append(call.key)
            return 201, {"number": len(stored) - 1}
        return respond(call.key, stored)

    async with serving(application) as target:
        visitor = Visitor(target, write="POST /add/{{id}}", read=path)
        await visitor.write(len(IDS))
        stored[:] = stored[keep]
        result = await visitor.read(**fields)
    return visitor.states(result), result


def store(key, stored, absent=(404, "there is none")):
    return (200, "milk") if key in stored else absent


def numbered(key, stored, absent=(404, "")):
    return (200, stored[int(key)]) if int(key) < len(stored) else absent


def listing(page=slice(None)):
    return lambda _, stored: (200, " ".join(stored[page]))


@pytest.mark.parametrize(
    "absent",
    [
        (404, "there is none"),
        (204, ""),
        (400, "no such order"),
        (200, {"error": "not found"}),
        (200, {"success": False}),
        (302, "", "Location: /orders"),
    ],
    ids=str,
)
@pytest.mark.parametrize(("respond", "path"), [(store, BY_ID), (numbered, BY_NUMBER)])
async def test_exactly_the_missing_writes_are_lost_however_absence_looks(respond, path, absent):
    for keep, states in ((slice(None), "pppppp"), (slice(3), "ppplll")):
        result = await read(lambda *args: respond(*args, absent), path, keep=keep)
        assert result[0] == states


@pytest.mark.parametrize("absent", [(404, ""), (302, "", "Location: /")], ids=str)
async def test_a_redirect_to_the_stored_address_shows_a_write(absent):
    def shortener(key, stored):
        is_known = int(key) < len(stored)
        return (307, "", f"Location: https://shop/{stored[int(key)]}") if is_known else absent

    for keep, states in ((slice(None), "pppppp"), (slice(3), "ppplll")):
        assert (await read(shortener, BY_NUMBER, keep=keep))[0] == states


async def test_a_store_that_needs_a_moment_gets_it():
    reads = Counter()

    def respond(key, stored):
        reads[key] += 1
        return store(key, stored if reads[key] > 5 else IDS[:1])

    assert (await read(respond, timeout_s=60))[0] == "pppppp"


async def test_no_one_waits_for_writes_that_were_stored_and_are_gone():
    assert (await read(store, keep=slice(0), seen=IDS[:2], timeout_s=3600))[0] == "llllll"


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ((503, ""), "503"),
        ((403, ""), "403"),
        ((429, ""), "a rate limit"),
        ((302, "", "Location: /maintenance"), "a redirect to /maintenance"),
        (DATABASE_ERROR, "an error with status 200: no such table"),
        ((200, "<b>Fatal error</b>: no connection"), "an error with status 200"),
        ((200, IDS[5]), f"another record, {IDS[5]}"),
    ],
    ids=str,
)
async def test_a_read_that_gets_something_else_proves_neither_loss_nor_presence(answer, problem):
    states, result = await read(lambda key, stored: answer if key == IDS[0] else store(key, stored))
    assert (states, result.is_controlled) == ("uppppp", True)
    assert problem in result.problem


async def test_a_number_that_shows_another_record_is_no_loss():
    states, result = await read(
        lambda key, stored: numbered("0" if key == "2" else key, stored), BY_NUMBER
    )
    assert (states, "another record" in result.problem) == ("ppuppp", True)


async def test_a_read_that_always_shows_the_newest_record_is_no_loss():
    for path in (BY_ID, BY_NUMBER):
        states, result = await read(lambda _, stored: (200, stored[-1]), path)
        assert (states, "another record" in result.problem) == ("uuuuuu", True)


async def test_a_write_on_one_of_two_replicas_is_not_lost():
    reads = Counter()

    def respond(key, stored):
        reads[key] += 1
        return store(key, stored if reads[key] % 2 == 0 else [])

    assert (await read(respond, keep=slice(5), replicas=2))[0] == "iiiiil"


async def test_the_writes_of_an_earlier_run_do_not_stand_in_for_lost_ones():
    assert (await read(listing(), LIST, earlier=OLD_IDS, keep=slice(8)))[0] == "ppllll"


@pytest.mark.parametrize(
    ("page", "states", "is_final"), [(slice(3), "uuuuuu", False), (slice(-3, None), "uuuupp", True)]
)
async def test_a_list_that_shows_only_a_page_proves_no_loss(page, states, is_final):
    found, result = await read(listing(page), LIST, timeout_s=3600 if is_final else 0.03)
    assert (found, result.is_final) == (states, is_final)
    assert "one page of a list" in result.problem


async def test_a_compressed_list_is_read():
    def respond(_, stored):
        return 200, gzip.compress(" ".join(stored).encode()), "Content-Encoding: gzip"

    assert (await read(respond, LIST, keep=slice(5)))[0] == "pppppl"


@pytest.mark.parametrize(
    ("respond", "problem"),
    [
        (lambda *_: (404, ""), "answered 404"),
        (lambda *_: (200, "welcome"), "does not show the write's ID"),
        (lambda key, _: (200, f"results for {key}"), "does not show the write's ID"),
        (lambda key, stored: (200, key) if key in stored else (500, ""), "never written fails"),
        (lambda *_: DATABASE_ERROR, "an error with status 200"),
        (lambda key, _: (200, {"error": f"cannot select {key}"}), "an error with status 200"),
        (lambda *_: (302, "", "Location: /login?next=/"), "the login is not accepted"),
        (lambda *_: (301, "", "Location: https://shop/a/"), "a redirect to /a/"),
        (lambda key, _: (308, "", f"Location: /{key}/"), "a redirect to /"),
        (lambda *_: (429, ""), "a rate limit"),
        (lambda key, _: store(key, IDS), "after a fresh write"),
    ],
)
async def test_a_read_back_whose_control_fails_is_inconclusive(respond, problem):
    states, result = await read(respond)
    assert (states, result.is_controlled, bool(result.hint)) == ("uuuuuu", False, True)
    assert problem in result.problem


async def test_a_store_that_fails_during_the_reads_proves_no_loss():
    calls = []

    def respond(_, stored):
        calls.append(None)
        return 200, " ".join(stored if len(calls) == 1 else [])

    states, result = await read(respond, LIST)
    assert (states, "was found at first" in result.problem) == ("uuuuuu", True)


@pytest.mark.parametrize(
    "until", ['json $[?@.id == "{{id}}"].state == "done"', "json $[?@.id=='{{id}}'].state != new"]
)
async def test_a_write_that_its_worker_never_finishes_is_not_lost(until):
    reads = Counter()

    def respond(_, stored):
        reads["all"] += 1
        done = IDS[:4] if reads["all"] > 3 else []
        return 200, [{"id": key, "state": "done" if key in done else "new"} for key in stored]

    _, result = await read(respond, {"request": LIST, "until": until}, timeout_s=0.2)
    assert result.absent == dict.fromkeys(IDS[4:], "unfinished")
    assert "is still 'new'" in result.unmet


@pytest.mark.parametrize(
    ("key_of", "unknown", "states", "problem"),
    [
        (lambda number, _: f"3f2a-9c0b{number}e", {"status": "error"}, "ppl", ""),
        (lambda _, jobs: len(jobs), {"status": "error"}, "uuu", "the same key"),
        (lambda number, _: number, {"state": "pending"}, "uuu", "never given out succeeds"),
    ],
    ids=["random keys", "a counter that is lost too", "an unknown job looks like any"],
)
async def test_a_job_without_an_id_of_ours_is_known_by_its_key(key_of, unknown, states, problem):
    jobs, numbers = [], count()

    def application(call):
        if call.method == "POST":
            jobs.append(str(key_of(next(numbers), jobs)))
            return 202, {"job": jobs[-1]}
        return 200, {"state": "pending"} if call.key in jobs else unknown

    async with serving(application) as target:
        visitor = Visitor(target, write="POST /jobs type=1", read="/jobs/{{response.job}}")
        await visitor.write(3)
        jobs.pop()
        result = await visitor.read()
    assert (visitor.states(result), problem in result.problem) == (states, True)
