"""A journal on a real disk: SQLite in WAL mode, one transaction per sync.

What is written between two syncs becomes durable with one fsync (group commit). `synchronous=FULL`:
a member of a quorum has promised its vote and its entries to others, so a loss of power counts here
as well as a kill -9.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure

_INSERT = "INSERT INTO journal (record) VALUES (?)"


class DiskFull(SystemFailure):
    """The disk is full; nothing was written."""


class SqliteDisk:
    """The Disk port for records of bytes. One process uses it, and one thread at a time."""

    __slots__ = ("_connection", "_pending", "path", "syncs")

    def __init__(self, path: Path, *, wal_pages: int = 1000) -> None:
        """Open or create the file with mode 0600. Raises SystemFailure.

        After `wal_pages` pages, SQLite overwrites its log in place. Such a sync is faster, because
        the file's size stays the same, but each restart of the log costs two more.
        """
        self.path = path
        self._pending: list[bytes] = []
        self.syncs = 0
        """Transactions so far."""
        try:
            path.touch(mode=0o600)
            self._connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        except (OSError, sqlite3.Error) as error:
            raise SystemFailure(f"cannot open the journal {path}: {error}") from error
        try:
            self._connection.execute("PRAGMA journal_mode=WAL")
            self._connection.execute("PRAGMA synchronous=FULL")
            self._connection.execute(f"PRAGMA wal_autocheckpoint={wal_pages:d}")
            self._connection.execute("PRAGMA locking_mode=EXCLUSIVE")
            self._connection.execute(
                "CREATE TABLE IF NOT EXISTS journal (seq INTEGER PRIMARY KEY, record BLOB NOT NULL)"
            )
        except sqlite3.Error as error:
            self._connection.close()  # release the exclusive lock
            raise SystemFailure(
                f"cannot open the journal {path}: {error}", hint="does another process have it?"
            ) from error

    def write(self, record: bytes) -> None:
        """Add a record; it survives from the next sync on."""
        self._pending.append(record)

    def sync(self) -> None:
        """Make all written records durable. Raises SystemFailure, in which case none was added."""
        if self._pending:
            pending, self._pending = self._pending, []
            self._commit(pending, truncate=False)

    def replace(self, records: Sequence[bytes]) -> None:
        """Replace the whole journal in one transaction."""
        self._commit(records, truncate=True)
        self._pending = []

    def _commit(self, records: Sequence[bytes], *, truncate: bool) -> None:
        execute = self._connection.execute
        try:
            if len(records) == 1 and not truncate:  # one statement is a transaction by itself
                execute(_INSERT, records)
                self.syncs += 1
                return
            execute("BEGIN IMMEDIATE")
            try:
                if truncate:
                    execute("DELETE FROM journal")
                self._connection.executemany(_INSERT, [(record,) for record in records])
                execute("COMMIT")
            except BaseException:
                if self._connection.in_transaction:  # a full disk has already rolled it back
                    execute("ROLLBACK")
                raise
        except sqlite3.Error as error:
            if error.sqlite_errorcode == sqlite3.SQLITE_FULL:
                raise DiskFull(f"no room for the journal {self.path}: the disk is full") from error
            raise SystemFailure(f"cannot write the journal {self.path}: {error}") from error
        self.syncs += 1

    def records(self) -> Sequence[bytes]:
        """Return all records in order, including unsynced ones."""
        rows = self._connection.execute("SELECT record FROM journal ORDER BY seq")
        return [*(row[0] for row in rows), *self._pending]

    def close(self) -> None:
        """Close the file. Unsynced records are dropped, as in a crash."""
        self._pending = []
        self._connection.close()
