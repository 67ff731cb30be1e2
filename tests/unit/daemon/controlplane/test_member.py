"""Managers on the wall clock: what is acknowledged survives, what is strange is refused by name."""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import socket
import struct
import threading
from pathlib import Path

import pytest

from labkit.base.errors import LabkitError
from labkit.cluster.raft.errors import NotLeader
from labkit.cluster.raft.types import SnapshotData
from labkit.cluster.store import Batch, Op
from labkit.cluster.store import Group as Writes
from labkit.cluster.store.errors import OutcomeUnknown
from labkit.cluster.store.state_machine import Machine
from labkit.daemon.controlplane.members.member import Member
from tests.unit.daemon.controlplane.member_group import Group, until

pytestmark = pytest.mark.long


def put(key: str, value: str, client: str = "", number: int = 0) -> Writes:
    return Writes((Batch((Op(key, value.encode()),)),), client, number)


async def read(member: Member, span: str = "k") -> list[bytes]:
    await member.confirm()
    return [item.value for item in member.keyspace.read(span).items]


async def test_a_write_at_the_leader_is_readable_at_every_member(trio: Group) -> None:
    leader = await trio.leader()
    await leader.submit(put("k", "v"))
    for member in trio.members.values():
        assert await read(member) == [b"v"]


async def test_a_follower_refuses_to_write_and_names_the_leader(trio: Group) -> None:
    leader = await trio.leader()
    follower = next(m for m in trio.members.values() if m is not leader)
    await until(lambda: follower.node.leader == leader.number)
    with pytest.raises(NotLeader, match=f"node {leader.number} does"):
        await follower.submit(put("k", "v"))


async def test_acknowledged_writes_survive_a_crash_of_all_members(trio: Group) -> None:
    leader = await trio.leader()
    acknowledged: list[int] = []

    async def write(number: int) -> None:
        try:
            await leader.submit(put(f"k/{number}", str(number)))
        except LabkitError:
            return
        acknowledged.append(number)

    tasks = [asyncio.ensure_future(write(number)) for number in range(500)]
    await until(lambda: len(acknowledged) >= 100)
    for member in trio.members.values():
        member.crash()
    await asyncio.gather(*tasks)
    for member in trio.members.values():
        await member.start()
    values = None
    while values is None:
        with contextlib.suppress(OutcomeUnknown):  # on a busy machine, another election follows
            values = set(await read(await trio.leader(), "k/"))
    assert {b"%d" % number for number in acknowledged} <= values
    assert len(acknowledged) >= 100


async def test_a_member_that_was_away_is_brought_up_to_date_by_a_snapshot(
    trio: Group, monkeypatch: pytest.MonkeyPatch
) -> None:
    restore, threads = Machine.restore, set()

    def restored(machine: Machine, data: SnapshotData) -> None:
        threads.add(threading.get_ident())
        restore(machine, data)

    monkeypatch.setattr(Machine, "restore", restored)
    leader = await trio.leader()
    away = next(m for m in trio.members.values() if m is not leader)
    away.crash()
    for first in range(0, 600, 100):
        await asyncio.gather(
            *(leader.submit(put(f"k{n % 7}", str(n))) for n in range(first, first + 100))
        )
    await until(lambda: leader.node.log.snapshot_index > 0)
    await away.start()
    await until(lambda: away.replica.applied >= leader.replica.applied)
    assert away.keyspace.read("") == leader.keyspace.read("")
    assert threads
    assert threading.get_ident() not in threads  # the event loop went on meanwhile
    away.crash()
    await away.start()
    assert away.node.log.snapshot_index > 0


async def test_a_dead_leader_is_replaced_and_a_resent_command_happens_once(trio: Group) -> None:
    leader = await trio.leader()
    await leader.submit(put("k", "a", "me", 1))
    leader.crash()
    new = await trio.leader()
    assert new is not leader
    await new.submit(put("k", "a", "me", 1))
    await new.submit(put("k", "b", "me", 2))
    assert await read(new) == [b"b"]
    assert new.keyspace.revision == 2


async def test_a_paused_leader_is_replaced_and_wakes_up_as_a_follower(trio: Group) -> None:
    leader = await trio.leader()
    term = leader.node.term
    leader.pause()
    new = await trio.leader()
    assert new is not leader
    leader.resume()
    await until(lambda: leader.node.term > term)
    await until(lambda: leader.node.leader == new.number or trio.leading() is leader)


async def test_a_cut_off_leader_commits_nothing_and_follows_after_healing(trio: Group) -> None:
    leader = await trio.leader()
    others = [m.name for m in trio.members.values() if m is not leader]
    trio.around.link_faults.cut([leader.name], others)
    lost = asyncio.ensure_future(leader.submit(put("k", "lost")))
    await until(lambda: trio.leading() not in (None, leader))
    new = await trio.leader()
    await new.submit(put("k", "kept"))
    trio.around.link_faults.heal()
    with pytest.raises(LabkitError):
        await lost
    await until(lambda: leader.node.leader != 0)
    assert await read(leader) == [b"kept"]


async def test_a_watch_receives_each_change_as_it_is_applied(trio: Group) -> None:
    leader = await trio.leader()
    follower = next(m for m in trio.members.values() if m is not leader)
    watch = follower.watchers.follow("a/", 0)
    for value in "xyz":
        await leader.submit(put("a/k", value))
    received: list[bytes] = []
    async with asyncio.timeout(60):
        while len(received) < 3:
            received += [change.now.value for change in (await anext(watch)).changes if change.now]
    assert received == [b"x", b"y", b"z"]
    await watch.aclose()


# -- strangers and nonsense -----------------------------------------------------------------------


def call(path: Path, *frames: bytes) -> list[dict[str, object]]:
    """Say these frames to a member; what it says before it hangs up."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(20)
        sock.connect(str(path))
        for frame in frames:
            sock.sendall(struct.pack("!I", len(frame)) + frame)
        received = b""
        answers: list[dict[str, object]] = []
        while True:
            chunk = sock.recv(65536)
            if not chunk:
                return answers
            received += chunk
            while len(received) >= 4 and len(received) >= 4 + struct.unpack("!I", received[:4])[0]:
                size = struct.unpack("!I", received[:4])[0]
                answers.append(json.loads(received[4 : 4 + size]))
                received = received[4 + size :]


def hello(**changes: object) -> bytes:
    value = {"labkit": 1, "swarm": "test", "node": 2, "disk": "d", "starts": 99, **changes}
    return json.dumps(value).encode()


async def test_unknown_peers_are_refused_by_name_and_the_member_continues(trio: Group) -> None:
    leader = await trio.leader()
    path = trio.around.places[leader.number].path  # type: ignore[attr-defined]
    other = next(number for number in trio.members if number != leader.number)
    for frame, reason in (
        (b"hello", "not a JSON object"),
        (b"[" * 5000, "not a JSON object"),
        (hello(swarm="other"), "this is another swarm"),
        (hello(node=77), "no member of this swarm"),
        (hello(node=leader.number), "no member of this swarm"),
        (hello(node="x"), "no member of this swarm"),
        (hello(node=other, starts="many"), "does not say which disk"),
        (hello(node=other), "another disk"),
    ):
        (answer,) = await asyncio.to_thread(call, path, frame)
        assert reason in str(answer["refused"]), frame
    assert any("another swarm" in text for text in leader.gate.refusals)
    await leader.submit(put("k", "v"))


ONE = (1).to_bytes(8, "big")
"""The number of a frame."""


@pytest.mark.parametrize(
    ("frame", "reason"),
    [
        (b"\x00\xff", "not the start of one"),
        (ONE + b"1", "not the start of one"),
        (ONE + b"[1", "is not JSON"),
        (ONE + b'["Vote"]', "it has 6 fields"),
        (ONE + b'["Nonsense",1]', "there is no kind"),
        (ONE + b'["Append",1,2,-5,0,[],0,0]', "out of range"),
        (ONE + b'["Append",1,2,0,0,[[9,1,0,"x"]],0,0]', "entr"),
        (ONE + b'["AppendReply",%d,2,true,999999999,0,0,0]', "claims entry 999999999"),
        (ONE + b'["TimeoutNow",1,3]', "speaks for"),
        (b"\xff" * 8 + b'["write",0,""]', "forwarded write"),
        (b"\xff" * 8 + b'["written",1,[["x",null]]]', "forwarded write"),
        (b"\xff" * 8 + b'["refused",1,["SystemExit","x",null]]', "forwarded write"),
    ],
)
async def test_a_malformed_frame_is_refused_and_leaves_the_leader_unchanged(
    trio: Group, frame: bytes, reason: str
) -> None:
    leader = await trio.leader()
    other = next(number for number in trio.members if number != leader.number)
    trio.members[other].crash()
    identity = trio.members[other].identity
    term = leader.node.term
    if b"%d" in frame:
        frame = frame % term
    frame = frame.replace(b",2,", b",%d," % other) if other != 2 else frame
    if b"TimeoutNow" in frame:
        frame = ONE + b'["TimeoutNow",1,%d]' % leader.number
    if frame[8:].startswith(b"["):  # a record begins with the length of its JSON
        frame = frame[:8] + len(frame[8:]).to_bytes(4, "big") + frame[8:]
    path = trio.around.places[leader.number].path  # type: ignore[attr-defined]
    introduction = hello(node=other, disk=identity.name, starts=identity.starts)
    answers = await asyncio.to_thread(call, path, introduction, frame)
    assert answers[0] == {"welcome": True}
    assert reason in str(answers[-1].get("refused")), answers
    assert leader.bad_messages
    assert leader.node.term == term
    await leader.submit(put("k", "v"))


async def test_a_member_with_a_stale_disk_is_refused(trio: Group, short_tmp: Path) -> None:
    leader = await trio.leader()
    old = next(m for m in trio.members.values() if m is not leader)
    old.crash()
    shutil.copytree(short_tmp / f"m{old.number}", short_tmp / "copy")
    for _ in range(3):
        await old.start()
        await until(lambda: old.is_connected(leader.number))
        old.crash()
    shutil.rmtree(short_tmp / f"m{old.number}")
    shutil.copytree(short_tmp / "copy", short_tmp / f"m{old.number}")
    await old.start()
    await until(lambda: any("old copy was restored" in text for text in old.gate.refusals))
    assert any("old copy was restored" in text for text in leader.gate.refusals)
    await leader.submit(put("k", "v"))


async def test_a_member_with_an_empty_disk_under_an_old_name_is_refused(
    trio: Group, short_tmp: Path
) -> None:
    leader = await trio.leader()
    await leader.submit(put("k", "v"))
    lost = next(m for m in trio.members.values() if m is not leader)
    await until(lambda: lost.is_connected(leader.number))
    lost.crash()
    shutil.rmtree(short_tmp / f"m{lost.number}")
    await lost.start()
    await until(lambda: any("another disk" in text for text in lost.gate.refusals))


async def test_a_corrupt_journal_is_refused_at_start(trio: Group, short_tmp: Path) -> None:
    member = trio.members[1]
    member.crash()
    for name in ("raft.sqlite", "raft.sqlite-wal", "raft.sqlite-shm"):
        (short_tmp / "m1" / name).unlink(missing_ok=True)
    (short_tmp / "m1" / "raft.sqlite").write_bytes(b"not a database" * 100)
    with pytest.raises(LabkitError, match="cannot open the journal"):
        await member.start()
    assert not member.up


async def test_the_live_trace_has_sender_receiver_and_message(trio: Group) -> None:
    leader = await trio.leader()
    await leader.submit(put("k", "v"))
    assert trio.around.recorder is not None
    piece = trio.around.recorder.trace.page()
    kinds = {event["kind"] for event in piece["events"]}
    assert {"boot", "tick", "send", "deliver", "write", "apply", "propose"} <= kinds
    times = [event["t_ns"] for event in piece["events"]]
    assert times == sorted(times)
