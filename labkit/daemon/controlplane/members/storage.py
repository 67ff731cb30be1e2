"""A member's durable state: its Raft log, its snapshots and its disk identity.

A snapshot file is a sequence of chunks, encrypted like the log, each preceded by its encrypted and
plain lengths. A large snapshot is therefore never in memory all at once.
"""

from __future__ import annotations

import contextlib
import os
import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from pathlib import Path

from labkit.base.environment.interfaces import Cipher
from labkit.base.environment.real.disk import SqliteDisk
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.cluster.raft import journal
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.journal import SNAPSHOT
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import Config, Entry, EntryKind, HardState, Snapshot, SnapshotData
from labkit.cluster.store.replica import PendingSnapshot
from labkit.cluster.store.state_machine import Capture
from labkit.daemon.controlplane.members.disk_identity import DiskIdentity, record_disk_start

# Each piece starts with its stored (possibly encrypted) length and its plain length.
_HEAD = struct.Struct("!II")
_PIECE_BYTES = 500_000


class SnapshotFile:
    """A snapshot's decrypted bytes, read on demand (SnapshotData)."""

    def __init__(self, path: Path, cipher: Cipher | None) -> None:
        """Index the file. Raises SystemFailure if it is unreadable, InvalidParameter if
        malformed.
        """
        self.path = path
        self._cipher = cipher
        self._starts: list[int] = []
        self._extents: list[tuple[int, int]] = []
        self._size = 0
        self._latest = (-1, b"")
        try:
            with path.open("rb") as file:
                end = os.fstat(file.fileno()).st_size
                while head := file.read(_HEAD.size):
                    sealed, plain = _HEAD.unpack(head)
                    self._starts.append(self._size)
                    self._extents.append((file.tell(), sealed))
                    self._size += plain
                    if file.seek(sealed, os.SEEK_CUR) > end:
                        raise InvalidParameter(f"{path} ends within a piece")
        except OSError as error:
            raise SystemFailure(f"cannot read {path}: {error.strerror}") from error
        except struct.error:
            raise InvalidParameter(f"{path} ends within a piece") from None

    def __len__(self) -> int:
        return self._size

    def __getitem__(self, part: slice) -> bytes:
        begin, end, _ = part.indices(self._size)
        chunks = []
        while begin < end:
            number = bisect_right(self._starts, begin) - 1
            piece = self._piece(number)
            start = begin - self._starts[number]
            chunks.append(piece[start : start + end - begin])
            begin += len(chunks[-1])
        return b"".join(chunks)

    def _piece(self, number: int) -> bytes:
        cached_number, piece = self._latest
        if cached_number == number:
            return piece
        offset, size = self._extents[number]
        try:
            with self.path.open("rb") as file:
                file.seek(offset)
                piece = file.read(size)
        except OSError as error:
            raise SystemFailure(f"cannot read {self.path}: {error.strerror}") from error
        if self._cipher is not None:
            piece = self._cipher.open(piece)
        self._latest = number, piece
        return piece


class SnapshotFiles:
    """The snapshots in a member's directory; its log names the current one."""

    def __init__(self, folder: Path, cipher: Cipher | None) -> None:
        self._folder = folder
        self._cipher = cipher

    def write(self, pieces: Iterable[bytes]) -> SnapshotFile:
        """Write a snapshot durably. Raises SystemFailure, leaving no file behind."""
        path = self._folder / f"{SNAPSHOT}{os.urandom(8).hex()}"
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
            with open(descriptor, "wb") as file:
                for plain in pieces:
                    sealed = self._cipher.seal(plain) if self._cipher is not None else plain
                    file.write(_HEAD.pack(len(sealed), len(plain)))
                    file.write(sealed)
                file.flush()
                os.fsync(file.fileno())
        except BaseException as error:
            with contextlib.suppress(OSError):
                path.unlink()
            if isinstance(error, OSError):
                raise SystemFailure(f"cannot write {path}: {error.strerror}") from error
            raise
        return SnapshotFile(path, self._cipher)

    def stream_and_store(self, data: SnapshotData) -> str:
        """Return the name of this snapshot's file, writing it if necessary."""
        if not isinstance(data, SnapshotFile):
            data = self.write(_chunks(data))
        return data.path.name

    def find(self, name: str) -> SnapshotFile:
        """Open the snapshot with this name."""
        # The name is read from the log, and must not lead out of the directory.
        return SnapshotFile(self._folder / Path(name).name, self._cipher)

    def keep_only(self, name: str) -> None:
        """Remove all snapshots except the one that the log names."""
        for path in self._folder.glob(f"{SNAPSHOT}*"):
            if path.name != name:
                with contextlib.suppress(OSError):
                    path.unlink()


def _chunks(data: SnapshotData) -> Iterator[bytes]:
    for begin in range(0, len(data), _PIECE_BYTES):
        yield data[begin : begin + _PIECE_BYTES]


class Storage:
    """A member's storage, open while the member runs.

    One thread at a time uses the log; snapshots are written concurrently.
    """

    def __init__(self, folder: Path, cipher: Cipher | None) -> None:
        """Open the storage and count a start. Raises SystemFailure, or InvalidParameter (wrong
        key).
        """
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._disk = _open_journal(folder)
        self._snapshots = SnapshotFiles(folder, cipher)
        self._journal = journal.CodedDisk(self._disk, cipher, self._snapshots)
        self._saved = HardState(0, 0)
        try:
            self.found = journal.recover(self._journal)
            self.identity: DiskIdentity = record_disk_start(folder)
        except BaseException:
            self._disk.close()
            raise
        self._saved = self.found.hard_state or self._saved
        self._remove_old_snapshots(self.found.snapshot)

    def save(self, effects: Effects) -> None:
        """Write a batch durably. Raises SystemFailure."""
        journal.write(self._journal, effects)
        self._journal.sync()
        self._saved = effects.hard_state or self._saved

    def write_snapshot(self, standing: PendingSnapshot) -> SnapshotFile:
        """Write a snapshot while the log continues. It is unused until `replace`."""
        return self._snapshots.write(standing.state.pieces())

    def rest(self, node: Node, made: Snapshot) -> tuple[HardState, Snapshot, list[Entry]]:
        """Return the arguments for `replace` that compact the log up to a snapshot."""
        log = node.log
        # Entries that wait for their own sync are in the node but not on the disk yet.
        pending = {entry.index for entry in node.effects.entries}
        following: list[Entry] = [
            entry
            for entry in log.slice(made.index + 1, log.last_index + 1)
            if entry.index not in pending
        ]
        return self._saved, made, following

    def replace(self, state: HardState, snapshot: Snapshot, following: list[Entry]) -> None:
        """Rewrite the log as a snapshot and the entries after it."""
        journal.compact(self._journal, state, snapshot, following)
        self._remove_old_snapshots(snapshot)

    def _remove_old_snapshots(self, snapshot: Snapshot | None) -> None:
        data = snapshot.data if snapshot is not None else None
        self._snapshots.keep_only(data.path.name if isinstance(data, SnapshotFile) else "")

    def close(self) -> None:
        """Close the files. Unsynced entries are lost, as in a crash."""
        self._disk.close()


def _open_journal(folder: Path) -> SqliteDisk:
    path = folder / "raft.sqlite"
    # With a new log under its old identity, a member could break what it promised the others.
    if (folder / "disk.json").exists() and not (path.exists() and path.stat().st_size):
        raise SystemFailure(
            f"cannot open the journal {path}: it is empty or missing",
            hint=f"remove {folder.name} from the cluster and add a new node",
        )
    return SqliteDisk(path)


def check_storage(folder: Path, cipher: Cipher | None) -> None:
    """Read a stopped member's log and snapshot. Raises SystemFailure or InvalidParameter."""
    if folder.exists():
        with contextlib.closing(_open_journal(folder)) as disk:
            journal.recover(journal.CodedDisk(disk, cipher, SnapshotFiles(folder, cipher)))


def seed_storage(folder: Path, cipher: Cipher | None, config: Config, state: Capture) -> None:
    """Seed a new member with an initial state.

    All members of a new store must get the same state: it stands for their first log entry.
    """
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    disk = SqliteDisk(folder / "raft.sqlite")
    try:
        files = SnapshotFiles(folder, cipher)
        first = Snapshot(1, 1, config, files.write(state.pieces()))
        journal.compact(journal.CodedDisk(disk, cipher, files), HardState(1, 0), first, [])
    finally:
        disk.close()


def force_single_voter(folder: Path, cipher: Cipher | None, number: int) -> None:
    """Make a stopped member the only voter, keeping its whole log.

    The latest configuration in a log applies even if uncommitted, so one more entry is enough.
    """
    disk = SqliteDisk(folder / "raft.sqlite")
    try:
        coded = journal.CodedDisk(disk, cipher, SnapshotFiles(folder, cipher))
        recovered = journal.recover(coded)
        term = recovered.hard_state.term if recovered.hard_state is not None else 0
        last = recovered.snapshot.index if recovered.snapshot is not None else 0
        if recovered.entries:
            last = recovered.entries[-1].index
        coded.write((Entry(last + 1, term, EntryKind.CONFIG, Config(frozenset((number,)))),))
        coded.sync()
    finally:
        disk.close()
