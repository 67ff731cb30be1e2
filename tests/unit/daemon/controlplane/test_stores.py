"""The Store port, as a store in memory, one on a disk and a replicated one keep it."""

import asyncio
import threading
import time
from types import SimpleNamespace

import pytest

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.environment.real.disk import SqliteDisk
from labkit.base.errors import InvalidParameter, Unavailable
from labkit.cluster.store.errors import Compacted, FutureRevision
from labkit.cluster.store.interface import BATCH_BYTES_MAX, VALUE_BYTES_MAX, Batch, Op
from labkit.cluster.store.keyspace import Keyspace
from labkit.daemon.controlplane import local_store
from labkit.daemon.controlplane.local_store import LocalStore
from labkit.daemon.controlplane.members import persistence, settings
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.members.store import MemberStore
from tests.support.memory_store import MemoryStore

pytestmark = pytest.mark.long


def put(key, value=b"", based_on=None):
    return Batch((Op(key, value, based_on),))


@pytest.fixture(params=["memory", "local", "follower"])
async def store(request, tmp_path, short_tmp):
    if request.param == "memory":
        memory_store = MemoryStore()
        yield memory_store
        memory_store.close()
    elif request.param == "local":
        async with LocalStore(tmp_path / "store") as memory_store:
            yield memory_store
    else:
        async with Members(short_tmp, ["a", "b", "c"]) as members:
            yield members.store("c")


async def test_each_batch_has_a_revision_of_its_own(store):
    answers = await store.write(put("pods/a", b"1"), put("pods/b", b"2"), put("pods/a", b"3"))
    assert [answer.revision for answer in answers] == [1, 2, 3]
    page = await store.read("pods/")
    assert [(item.key, item.value, item.revision, item.created) for item in page.items] == [
        ("pods/a", b"3", 3, 1),
        ("pods/b", b"2", 2, 2),
    ]
    assert page.revision == 3


async def test_a_stale_op_fails_only_its_own_batch(store):
    await store.write(put("a", b"1", 0))
    stale = Batch((Op("b", b"1"), Op("a", b"2", 0)))
    answers = await store.write(stale, put("c", b"1"))
    assert [answer.refused for answer in answers] == ["a", None]
    assert [item.key for item in (await store.read("")).items] == ["a", "c"]


async def test_an_oversized_value_is_refused_with_size_and_limit(store):
    await store.write(put("fits", b"x" * VALUE_BYTES_MAX))
    with pytest.raises(InvalidParameter, match=r"big: it has 1,500,001 bytes.* 1,500,000 fit"):
        await store.write(put("big", b"x" * (VALUE_BYTES_MAX + 1)))
    many = Batch(tuple(Op(f"k{n}", b"x" * 1_400_000) for n in range(3)))
    with pytest.raises(InvalidParameter, match=f"at most {BATCH_BYTES_MAX:,}"):
        await store.write(many)


async def test_pages_are_of_one_revision_whatever_happens_between_them(store):
    await store.write(*(put(f"pods/{n}", b"old") for n in "abcde"))
    first = await store.read("pods/", limit=2)
    assert (len(first.items), first.remaining) == (2, 3)
    await store.write(put("pods/c", None), put("pods/bb", b"new"), put("pods/d", b"new"))
    rest = await store.read("pods/", at=first.revision, after=first.items[-1].key)
    assert [(item.key, item.value) for item in rest.items] == [
        ("pods/c", b"old"),
        ("pods/d", b"old"),
        ("pods/e", b"old"),
    ]
    assert [item.key for item in (await store.read("pods/")).items] == [
        f"pods/{n}" for n in ("a", "b", "bb", "d", "e")
    ]
    with pytest.raises(FutureRevision):
        await store.read("pods/", at=99)


async def test_a_watch_replays_history_then_streams_without_a_gap(store):
    await store.write(put("pods/a", b"1"), put("nodes/n", b"1"), put("pods/a", b"2"))
    watch = store.watch("pods/", 1)
    past = await anext(watch)
    assert [(c.revision, c.now.value, c.before.value) for c in past.changes] == [(3, b"2", b"1")]
    await store.write(put("nodes/n", b"2"))
    await store.write(put("pods/a", None))
    event = await anext(watch)
    assert [(c.revision, c.key, c.now) for c in event.changes] == [(5, "pods/a", None)]
    assert event.revision == 5
    await watch.aclose()


async def test_an_idle_watch_gets_a_bookmark(store):
    watch = store.watch("pods/", 0)
    assert await anext(watch) == ((), 0)
    await store.write(put("nodes/n", b"1"))
    async with asyncio.timeout(60):
        assert await anext(watch) == ((), 1)
    await watch.aclose()


async def test_a_slow_watcher_is_disconnected_and_can_watch_again(store, monkeypatch):
    monkeypatch.setattr("labkit.cluster.store.watch.LAG_BYTES_MAX", 100_000)
    watch = store.watch("pods/", 0)
    await anext(watch)
    for number in range(30):
        await store.write(put("pods/a", b"%d" % number * 5_000))
    revision = (await store.read("")).revision
    with pytest.raises(Unavailable, match="too slow"):
        await anext(watch)
    resumed = store.watch("pods/", revision - 1)
    assert len((await anext(resumed)).changes) == 1
    await resumed.aclose()


async def test_watches_end_with_their_store(store):
    watch = store.watch("pods/", 0)
    await anext(watch)
    waiting = asyncio.ensure_future(anext(watch))
    await asyncio.sleep(0)
    if isinstance(store, MemberStore):
        store._member.crash()
    elif (closed := store.close()) is not None:
        await closed
    with pytest.raises(Unavailable, match="stopped"):
        await waiting


async def test_old_history_is_compacted_incrementally():
    store = MemoryStore(Keyspace(history_bytes=50_000, history_least=10))
    for number in range(1000):
        await store.write(put(f"k{number % 7}", b"x" * 1000))
    assert 0 < store.keyspace.revision - store.keyspace.forgotten < 50
    with pytest.raises(Compacted):
        await anext(store.watch("", 1))


async def test_an_encrypted_store_reopens_with_its_data_only_with_its_key(tmp_path, monkeypatch):
    monkeypatch.setattr("labkit.daemon.controlplane.local_store._MIN_COMPACTION_BYTES", 20_000)
    cipher = AesGcm(AesGcm.new_key())
    async with LocalStore(tmp_path, cipher=cipher) as store:
        for number in range(30):
            await store.write(put(f"pods/{number % 9}", b"secret-%d" % number * 100))
        await store.write(put("pods/3", None))
        before = await store.read("")
    assert b"secret" not in b"".join(path.read_bytes() for path in tmp_path.iterdir())
    async with LocalStore(tmp_path, cipher=cipher) as store:
        assert await store.read("") == before
        assert (await store.write(put("pods/3", b"", 0)))[0].revision == before.revision + 1
    with pytest.raises(InvalidParameter, match="key"):
        async with LocalStore(tmp_path, cipher=AesGcm(AesGcm.new_key())):
            pass


async def test_writes_of_many_clients_share_their_syncs(tmp_path):
    async with LocalStore(tmp_path) as store:
        await asyncio.gather(*(store.write(put(f"k/{n}", b"x" * 2000)) for n in range(500)))
        assert store._disk.syncs < 20


async def test_only_small_writes_to_a_fast_disk_are_synced_on_the_event_loop(tmp_path, monkeypatch):
    disk = SimpleNamespace(now=0.0, sync_s=0.0, thread=None)
    real_sync = SqliteDisk.sync

    def sync(self):
        real_sync(self)
        disk.now += disk.sync_s
        disk.thread = threading.current_thread()

    monkeypatch.setattr(SqliteDisk, "sync", sync)
    monkeypatch.setattr(local_store, "time", SimpleNamespace(monotonic=lambda: disk.now))

    async def blocks_the_loop(sync_s, size=100):
        disk.sync_s = sync_s
        await store.write(put(f"k/{store.keyspace.revision}", b"x" * size))
        return disk.thread is threading.current_thread()

    async with LocalStore(tmp_path) as store:
        assert not any([await blocks_the_loop(0.01) for _ in range(5)])
        assert [await blocks_the_loop(0.0003) for _ in range(20)][-1]
        assert not await blocks_the_loop(0.0003, size=100_000)
        assert [await blocks_the_loop(0.1) for _ in range(3)] == [True, False, False]
    async with LocalStore(tmp_path) as store:
        assert len((await store.read("")).items) == 29


async def test_a_replicated_store_starts_from_the_state_of_a_local_store(tmp_path, short_tmp):
    async with LocalStore(tmp_path / "store") as alone:
        await alone.write(put("a", b"1"), put("b", b"2"), put("b", None), put("c", b"3"))
        state = alone.capture()
    names = ["a", "b", "c"]
    async with Members(short_tmp, names, state=state) as members:
        written = await members.store("b").write(put("a", b"4", 1))
        assert [answer.revision for answer in written] == [5]
    async with Members(short_tmp) as members:
        for name in names:
            page = await members.store(name).read("")
            assert [(item.key, item.revision) for item in page.items] == [("a", 5), ("c", 4)]


async def test_a_departing_leader_transfers_leadership(short_tmp, monkeypatch):
    """So nobody has to wait until its absence is noticed."""
    monkeypatch.setitem(settings.CLOCKS, "docker", 600.0)
    async with Members(short_tmp, ["a", "b", "c"], clock="docker") as members:
        await members.store("b").write(put("a"))
        async with asyncio.timeout(60):
            await members.drop("a")
            await members.store("b").write(put("b"))


async def test_a_read_that_was_sent_to_the_old_leader_goes_to_the_new_one(short_tmp, monkeypatch):
    monkeypatch.setattr("labkit.daemon.controlplane.members.store._TICKS", 10**6)  # no resending
    async with Members(short_tmp, ["a", "b", "c"]) as members:
        await members.store("a").write(put("k"))
        old = members.leader()
        others = [members.store(name) for name in "abc" if name != old.name]
        await asyncio.gather(*(store.confirm() for store in others))
        old.pause()
        pages = await asyncio.gather(*(store.read("") for store in others))
        assert [page.revision for page in pages] == [1, 1]


async def test_a_new_leader_is_found_though_the_disk_is_as_slow_as_an_election(
    short_tmp, monkeypatch
):
    save, sync_s = persistence._save, 0.0

    def slow(*args):
        time.sleep(sync_s)
        return save(*args)

    monkeypatch.setattr(persistence, "_save", slow)
    async with Members(short_tmp, ["a", "b", "c"]) as members:
        await members.store("a").write(put("k", b"1"))
        sync_s = 0.5
        lost = members.leader()
        lost.crash()
        other = next(member for member in members.members.values() if member is not lost)
        (written,) = await members.store(other.name).write(put("k", b"2"))
        assert written.revision == 2
        sync_s = 0.0


async def test_a_full_disk_refuses_writes_until_there_is_room(tmp_path):
    async with LocalStore(tmp_path / "store") as store:
        await store.write(put("before", b"1"))
        limit = "PRAGMA max_page_count={}"
        store._disk._connection.execute(limit.format(1))
        with pytest.raises(Unavailable, match="database space exceeded"):
            await store.write(put("lost", b"x" * 100_000))
        assert [item.key for item in (await store.read("")).items] == ["before"]
        store._disk._connection.execute(limit.format(1_000_000))
        await store.write(put("after", b"1"))
    async with LocalStore(tmp_path / "store") as store:
        assert [item.key for item in (await store.read("")).items] == ["after", "before"]
