"""The members of one store: who belongs to it, keys, restarts."""

import asyncio
import re

import pytest

from labkit.base.environment.real.addresses import UnixAddress
from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import Conflict, InvalidParameter, NotFound, Unavailable
from labkit.cluster.store import Batch, Op
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.members.keys import Locked
from labkit.daemon.controlplane.members.settings import CLOCKS
from labkit.views.raft.picture import describe
from labkit.views.raft.present import Present
from labkit.views.raft.trace import RaftTrace
from tests.unit.daemon.controlplane.member_group import until

pytestmark = pytest.mark.long

TRIO = ("a", "b", "c")


def put(key, value=b"v", based_on=None):
    return Batch((Op(key, value, based_on),))


async def values(store, span):
    return {item.key: item.value for item in (await store.read(span)).items}


async def test_members_join_vote_and_leave(short_tmp):
    async with Members(short_tmp, ["a"]) as members:
        store = members.store("a")
        await store.write(*(put(f"k/{n}", bytes(1000)) for n in range(100)))
        for name in ("b", "c"):
            await members.add(name)
        assert await values(members.store("c"), "k/") == await values(store, "k/")
        assert members.status()["may_fail"] == 1
        assert members.recorder.trace.meta["names"] == {"1": "a", "2": "b", "3": "c"}
        members.named("a").crash()
        await members.store("b").write(put("k/0", b"without a"))
        with pytest.raises(Conflict, match="is a member already"):
            await members.add("b")
        await members.drop("a")
        with pytest.raises(NotFound):
            members.named("a")
        assert not (short_tmp / "a").exists()
        await members.add("a")  # under a new number, with a new disk
        assert await values(members.store("a"), "k/0") == {"k/0": b"without a"}
        for name in ("b", "c"):
            await members.drop(name)
        await members.store("a").write(put("k/0", b"alone"))
        with pytest.raises(Conflict, match="last member"):
            await members.drop("a")
    async with Members(short_tmp) as members:
        assert members.status()["managers"] == 1
        assert await values(members.store(), "k/0") == {"k/0": b"alone"}


async def test_a_new_member_waits_for_no_heartbeat(short_tmp, monkeypatch):
    monkeypatch.setitem(CLOCKS, "docker", 100.0)
    async with Members(short_tmp, ["a"], clock="docker") as members, asyncio.timeout(60):
        for name in ("b", "c"):
            await members.add(name)
            await members.store(name).confirm()


async def test_retries_without_a_quorum_are_rate_limited(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        await members.store("a").read("")
        for name in ("b", "c"):
            members.named(name).crash()
        member, tries = members.named("a"), []

        async def confirm():
            tries.append(1)
            raise Unavailable("nobody leads")

        member.confirm, members.store("a").patience_s = confirm, 2.0
        with pytest.raises(Unavailable, match="does not have a leader"):
            await members.store("a").confirm()
        assert len(tries) < 40


async def test_data_on_disk_is_encrypted_and_can_be_locked_with_a_key(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        for member in members.members.values():
            member.settings = member.settings.__class__(0.05, log_bytes_least=20_000, keep_bytes=0)
        store = members.store()
        for number in range(40):
            await store.write(put(f"k/{number % 9}", b"secret-%d " % number * 100))
        await until(lambda: all(m.node.log.snapshot_index for m in members.members.values()))
        before = await values(store, "")
        key = AesGcm.new_key()
        await members.set_unlock_key(AesGcm(key))
    files = [path for path in short_tmp.rglob("*") if path.is_file()]
    assert any(path.name.startswith("snapshot-") for path in files)
    assert not any(b"secret" in path.read_bytes() for path in files)
    for wrong, error in ((None, Locked), (AesGcm(AesGcm.new_key()), InvalidParameter)):
        with pytest.raises(error):
            await Members(short_tmp, lock=wrong).open()
    async with Members(short_tmp, lock=AesGcm(key)) as members:
        assert await values(members.store("c"), "") == before
        await members.set_unlock_key(None)
    async with Members(short_tmp) as members:
        assert await values(members.store("a"), "") == before


async def test_a_store_whose_members_all_were_down_leads_at_once_at_docker_speed(short_tmp):
    async with Members(short_tmp, TRIO, clock="docker") as members:
        await members.store("b").write(put("k"))
    async with asyncio.timeout(5), Members(short_tmp) as members:
        await members.store("c").write(put("k", b"w"))


async def test_a_follower_forwards_writes_and_reports_leadership_changes(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        await members.store("b").write(put("k"))
        leader = members.leader()
        follower = next(m for m in members.members.values() if m is not leader)
        assert members.store(leader.name).leads
        leadership = members.store(follower.name).leadership()
        assert not await anext(leadership)
        leader.act(lambda node: node.transfer(follower.number))
        async with asyncio.timeout(10):
            assert await anext(leadership)
        assert not members.store(leader.name).leads
        (stale,) = await members.store(leader.name).write(put("k", b"x", 0))
        assert stale.refused == "k"


async def test_the_last_of_three_members_can_be_forced_into_a_new_cluster(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        await members.store("a").write(put("k"))
        await values(members.store("c"), "k")
        for name in "ab":
            members.named(name).crash()
        await members.alone("c")
        await members.store("c").write(put("k", b"alone"))
        await members.add("d")
        assert await values(members.store("d"), "k") == {"k": b"alone"}
    async with Members(short_tmp) as members:
        assert list(members.names.values()) == ["c", "d"]
        assert await values(members.store("c"), "k") == {"k": b"alone"}


async def test_writes_apply_exactly_once_while_leaders_crash(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        store = members.store("a")
        before = (await store.read("")).revision

        async def count():
            for number in range(60):
                await store.write(put("k", b"%d" % number))

        writing = asyncio.ensure_future(count())
        for _ in range(3):
            fallen = members.leader()
            fallen.crash()
            await until(lambda: members.leader() is not None)
            await members.start_member(fallen)
        async with asyncio.timeout(60):
            await writing
        page = await store.read("k")
        assert (page.items[0].value, page.revision - before) == (b"59", 60)


async def test_without_a_quorum_the_store_gives_dockers_no_leader_error(short_tmp):
    async with Members(short_tmp, TRIO) as members:
        for name in "ab":
            members.named(name).crash()
        store = members.store("c")
        store.patience_s = 1
        with pytest.raises(Unavailable, match="does not have a leader"):
            await store.write(put("k"))
        with pytest.raises(Unavailable, match="does not have a leader"):
            await store.read("k")
        store.patience_s = 30
        given_up = asyncio.ensure_future(store.write(put("k", b"given up")))
        await asyncio.sleep(0)
        given_up.cancel()
        with pytest.raises(asyncio.CancelledError):
            await given_up
        await members.start_member(members.named("a"))
        await store.write(put("k", b"w"))
        assert await values(store, "k") == {"k": b"w"}


@pytest.mark.parametrize("is_locked", [True, False])
async def test_a_member_that_stays_down_after_a_restart_is_in_the_raft_view(short_tmp, is_locked):
    async with Members(short_tmp, TRIO) as members:
        await members.store("c").write(put("k"))
        await members.store("c").confirm()

    def place_of(_, name):  # like a node that is off, whose address does not exist
        return UnixAddress(short_tmp / ("off/c" if name == "c" and not is_locked else f".{name}"))

    async with Members(short_tmp, place_of=place_of, held=["c"] * is_locked) as members:
        page = members.recorder.page(-1, 2000)
        trace = RaftTrace.of(page)
        text = describe(trace, len(trace.events) - 1)
        assert "3 servers; a quorum is 2" in text
        assert re.search(r"c +down +unknown" if is_locked else r"c +down +1 ", text)
        assert "labkit chaos restart c" in [each["command"] for each in Present(page).actions()]
        if is_locked:
            await members.start_member(members.named("c"))
            trace = RaftTrace.of(members.recorder.page(-1, 2000))
            assert "unknown" not in describe(trace, len(trace.events) - 1)
