"""The journal of a cluster member on a real disk: in order, sealed if asked, there after a kill."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.environment.real.disk import SqliteDisk
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.cluster.raft import Config, Entry, EntryKind, HardState, Snapshot
from labkit.cluster.raft.journal import CodedDisk, compact, recover

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[4]
CONFIG = Config(frozenset((1, 2)), frozenset((1,)), frozenset((3,)))
ENTRIES = [
    Entry(1, 1, EntryKind.NOOP, None),
    Entry(2, 1, EntryKind.COMMAND, ["put", "k", "wört", 0]),
    Entry(3, 2, EntryKind.CONFIG, CONFIG),
]


def test_records_come_back_in_order(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    journal = SqliteDisk(tmp_path / "j")
    request.addfinalizer(journal.close)
    disk = CodedDisk(journal)
    disk.write(HardState(2, 1))
    disk.write(tuple(ENTRIES[:2]))
    disk.write((ENTRIES[2],))
    disk.sync()
    recovered = recover(disk)
    assert (recovered.hard_state, recovered.entries) == (HardState(2, 1), ENTRIES)
    compact(disk, HardState(2, 1), Snapshot(2, 1, CONFIG, b"\0state"), ENTRIES[2:])
    recovered = recover(disk)
    assert recovered.snapshot == Snapshot(2, 1, CONFIG, b"\0state")
    assert recovered.entries == ENTRIES[2:]


def test_a_crash_loses_only_unsynced_records(tmp_path: Path) -> None:
    disk = SqliteDisk(tmp_path / "j")
    disk.write(b"kept")
    disk.sync()
    disk.write(b"lost")
    assert list(disk.records()) == [b"kept", b"lost"]
    disk.close()
    reopened = SqliteDisk(tmp_path / "j")
    assert list(reopened.records()) == [b"kept"]
    assert (tmp_path / "j").stat().st_mode & 0o077 == 0
    reopened.close()


def test_many_writes_are_one_transaction(tmp_path: Path) -> None:
    disk = SqliteDisk(tmp_path / "j")
    for number in range(100):
        disk.write(b"%d" % number)
    disk.sync()
    disk.sync()
    assert disk.syncs == 1
    disk.close()


def test_two_processes_do_not_share_a_journal(tmp_path: Path) -> None:
    disk = SqliteDisk(tmp_path / "j")
    disk.write(b"mine")
    disk.sync()
    script = (
        "import sqlite3, sys\n"
        "c = sqlite3.connect(sys.argv[1], timeout=0.1)\n"
        "try: c.execute('INSERT INTO journal (record) VALUES (1)')\n"
        "except sqlite3.OperationalError as e: print(e)\n"
        "finally: c.close()\n"
    )
    process = subprocess.run(
        [sys.executable, "-c", script, str(tmp_path / "j")], capture_output=True, text=True
    )
    assert "locked" in process.stdout
    disk.close()


def test_a_folder_that_is_not_there_is_named(tmp_path: Path) -> None:
    with pytest.raises(SystemFailure, match="nowhere"):
        SqliteDisk(tmp_path / "nowhere" / "j")


def test_a_sealed_journal_needs_its_key(tmp_path: Path) -> None:
    pytest.importorskip("cryptography", reason="the package cryptography is not installed")
    from labkit.base.environment.real.cipher import AesGcm

    key, plain = AesGcm.new_key(), SqliteDisk(tmp_path / "j")
    sealed = CodedDisk(plain, AesGcm(key))
    sealed.write(tuple(ENTRIES))
    sealed.sync()
    assert b"put" not in plain.records()[0]
    assert recover(sealed).entries == ENTRIES
    for wrong in (CodedDisk(plain), CodedDisk(plain, AesGcm(AesGcm.new_key()))):
        with pytest.raises(InvalidParameter, match=r"key|journal"):
            recover(wrong)
    unlocked = CodedDisk(plain)
    unlocked.replace(sealed.records())
    assert recover(unlocked).entries == ENTRIES
    with pytest.raises(InvalidParameter, match="32 bytes"):
        AesGcm(b"short")
    plain.close()


MEMBER = """
import sys
from pathlib import Path
from labkit.cluster.raft import Config, Node, Role
from labkit.cluster.raft import journal
from labkit.cluster.store import Batch, Group, Replica, Op, pack_group
from labkit.base.environment.real.disk import SqliteDisk
from labkit.base.environment.sim.rng import seeded

disk = journal.CodedDisk(SqliteDisk(Path(sys.argv[1])))
found = journal.recover(disk)
node = Node(1, Config(frozenset((1,))), seeded(1), hard_state=found.hard_state,
            snapshot=found.snapshot, entries=found.entries)
member = Replica(node)

def step():
    effects = member.take()
    journal.write(disk, effects)
    disk.sync()
    replies = member.finish(effects)
    pending = member.pending_snapshot() if member.log_bytes > 15_000 else None
    if pending:
        made = member.compact(pending, b"".join(pending.state.pieces()), keep_bytes=1000)
        rest = node.log.slice(made.index + 1, node.log.last_index + 1)
        journal.compact(disk, journal.HardState(node.term, node.vote), made, list(rest))
    return replies

while node.role is not Role.LEADER:
    member.tick()
    step()
while step():
    pass
print("revision", member.machine.keyspace.revision, flush=True)
for item in member.machine.keyspace.read("").items:
    print("has", item.key, item.value.decode(), flush=True)
print("ready", flush=True)
if sys.argv[2] == "write":
    number = 0
    while True:
        batch = range(number, number + 7)
        for n in batch:
            op = Op(f"k{n % 20}", b"%d" % n)
            member.submit(n, pack_group(Group((Batch((op,)),))))
        number += 7
        done = []
        while len(done) < 7:
            done += step()
        print("acknowledged", batch[-1], flush=True)
"""


def test_acknowledged_records_survive_kill_9(tmp_path: Path) -> None:
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    journal, script = str(tmp_path / "j"), [sys.executable, "-c", MEMBER]
    for lines in (1, 6, 23):
        Path(journal).unlink(missing_ok=True)
        writer = subprocess.Popen(
            [*script, journal, "write"], env=environment, stdout=subprocess.PIPE, text=True
        )
        assert writer.stdout is not None
        acknowledged = -1
        observed = 0
        for line in writer.stdout:
            if line.startswith("acknowledged"):
                acknowledged, observed = int(line.split()[1]), observed + 1
                if observed == lines:
                    writer.send_signal(signal.SIGKILL)
        writer.stdout.close()
        assert writer.wait() == -signal.SIGKILL
        process = subprocess.run(
            [*script, journal, "read"], env=environment, capture_output=True, text=True, check=True
        )
        actual_acknowledged = {
            int(line.split()[2]) for line in process.stdout.splitlines() if line.startswith("has")
        }
        newest = {max(range(k, acknowledged + 1, 20), default=None) for k in range(20)}
        for number in newest - {None}:
            assert any(
                value >= number and value % 20 == number % 20 for value in actual_acknowledged
            ), number
