"""The SQLite database of one host: containers, execs, events and state transitions.

One thread owns the connection and commits all queued writes as one transaction (group commit), so
the event loop never waits for the disk and fifty clients share one commit. A write's future
completes when its transaction commits; callers await it before they respond.

The database uses WAL with synchronous=NORMAL. A committed transaction survives a kill -9 at any
instruction, because the page cache outlives the process. After a power failure the file is
consistent but may lack the last writes, when the containers are gone anyway. A commit costs 0.05 ms
instead of an fsync (0.5 to 5 ms). The database is read once, at open; after that, memory is the
source of truth.

The lab's own kernel loses its page cache at a kill -9 or when the host's disk is full, so there the
mode is FULL. Otherwise the WAL index could reach the disk before the log, which counts as damage.

Interrupted work can be detected without extra rows: a container's directory is created before its
row and outlives it, the shim's directory is created before the process starts, and `removing` is a
state. Recovery finishes or undoes such work (recovery.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import queue
import sqlite3
import threading
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure
from labkit.base.linux.hostfs import sync_to_host
from labkit.base.network.host_socket import HOST_SOCKET_ENV
from labkit.base.variables import ENVIRONMENT
from labkit.host.engine.core.definition_cipher import DefinitionCipher
from labkit.host.engine.model.container import HISTORY_KEPT

Write = tuple[str, Sequence[Any]]

EVENTS_KEPT = 10_000
"""The number of events kept across restarts; each new event drops the oldest."""

_DEFERRED_WRITE_DELAY_S = 0.05
_RETRY_DELAY_S = 1.0

_WRITE_ERRORS = (sqlite3.Error, ValueError, OverflowError)
"""The errors of a failed write; sqlite3 raises the last two for values it cannot store. Only the
write that caused one may fail, because all writes share the same thread.
"""

RESERVE_BYTES = 512 << 10
"""Disk space reserved so that removals can still be recorded on a full disk."""

_VERSION = 1
_SCHEMA = """
CREATE TABLE containers (
  id TEXT PRIMARY KEY, name TEXT NOT NULL UNIQUE, definition TEXT NOT NULL, state TEXT NOT NULL
) STRICT;
CREATE TABLE history (
  id INTEGER PRIMARY KEY, container TEXT NOT NULL REFERENCES containers(id) ON DELETE CASCADE,
  state TEXT NOT NULL, at_ns INTEGER NOT NULL, action TEXT NOT NULL) STRICT;
CREATE INDEX history_container ON history(container, id);
CREATE TABLE execs (
  id TEXT PRIMARY KEY, container TEXT NOT NULL REFERENCES containers(id) ON DELETE CASCADE,
  body TEXT NOT NULL) STRICT;
CREATE INDEX execs_container ON execs(container);
CREATE TABLE events (
  id INTEGER PRIMARY KEY, at_ns INTEGER NOT NULL, body TEXT NOT NULL) STRICT;
CREATE TABLE volumes (name TEXT PRIMARY KEY, body TEXT NOT NULL) STRICT;
CREATE TABLE facts (name TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
"""
_NETWORK_SCHEMA = """
CREATE TABLE IF NOT EXISTS networks (id TEXT PRIMARY KEY, body TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS endpoints (
  container TEXT NOT NULL REFERENCES containers(id) ON DELETE CASCADE, name TEXT NOT NULL,
  body TEXT NOT NULL, PRIMARY KEY (container, name)) STRICT;
"""
"""Network tables, which are also added to databases created before networks existed."""
_RETENTION = f"""
CREATE TEMP TRIGGER trim_events AFTER INSERT ON events BEGIN
  DELETE FROM events WHERE id <= new.id - {EVENTS_KEPT};
END;
CREATE TEMP TRIGGER trim_history AFTER INSERT ON history BEGIN
  DELETE FROM history WHERE container = new.container AND id <= (
    SELECT id FROM history WHERE container = new.container
    ORDER BY id DESC LIMIT 1 OFFSET {HISTORY_KEPT});
END;
"""  # noqa: S608  only constants are interpolated
"""Bounds the two tables that a crash loop appends to. Temporary triggers belong to the connection,
so the file's format does not change."""


@dataclass(frozen=True, slots=True)
class StoredContainer:
    """One row of `containers`, decoded, with its transitions."""

    id: str
    name: str
    definition: dict[str, Any]
    state: dict[str, Any]
    history: tuple[tuple[str, int, str], ...]


@dataclass(slots=True)
class _WriteJob:
    writes: Sequence[Write]
    done: asyncio.Future[None] | None
    loop: asyncio.AbstractEventLoop | None
    """The caller's event loop, or None if no caller is waiting."""
    is_fact: bool = False


class Records:
    """The database of one host. Call `write` from a single event loop; `close` flushes."""

    def __init__(self, path: Path, sealed: DefinitionCipher) -> None:
        self._path = path
        self._cipher = sealed
        self._queue: queue.SimpleQueue[list[_WriteJob] | None] = queue.SimpleQueue()
        self._deferred: list[_WriteJob] = []
        self._timer: asyncio.TimerHandle | None = None
        self._unwritten: list[Write] = []
        """Irreversible changes that could not be written because the disk was full."""
        self._connection = open_database(path)
        self._reserve = path.with_suffix(".reserve")
        self._allocate_reserve()
        self._thread = threading.Thread(target=self._run, name="labkit-records", daemon=True)
        self._thread.start()
        self._closed = False

    async def write(self, *writes: Write) -> None:
        """Run the statements in one transaction and return once it is committed."""
        await self._write(writes, is_fact=False)

    async def write_irreversible(self, *writes: Write) -> None:
        """Like `write`, for a change that cannot be undone, such as deleted files.

        On a full disk the write succeeds and is stored once there is room.
        Otherwise a user could not free space by removing a container.
        """
        await self._write(writes, is_fact=True)

    async def _write(self, writes: Sequence[Write], *, is_fact: bool) -> None:
        if self._closed:
            raise SystemFailure("cannot record a change: the engine is shutting down")
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()
        self._queue.put([*self._take_deferred(), _WriteJob(writes, done, loop, is_fact)])
        # A cancelled caller (a client that disconnected) must not cancel the write.
        await asyncio.shield(done)

    def write_soon(self, *writes: Write) -> None:
        """Queue a write that no response depends on, such as an event without a state change.

        It is committed with the next write, or alone after a short delay. It is lost if the disk is
        full.
        """
        if self._closed:
            return
        self._deferred.append(_WriteJob(writes, None, None))
        if self._timer is None:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(
                _DEFERRED_WRITE_DELAY_S, lambda: self._queue.put(self._take_deferred())
            )

    def _take_deferred(self) -> list[_WriteJob]:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        jobs, self._deferred = self._deferred, []
        return jobs

    async def close(self) -> None:
        """Commit what is queued and close the file."""
        if not self._closed:
            self._closed = True
            self._queue.put(self._take_deferred())
            self._queue.put(None)
            await asyncio.to_thread(self._thread.join)
            self._connection.close()

    # -- the writer thread -----------------------------------------------------------------------

    def _run(self) -> None:
        is_closing = False
        while not is_closing:
            jobs: list[_WriteJob] = []
            batch = self._next_batch()
            while True:
                if batch is None:
                    is_closing = True
                    break
                jobs += batch
                try:
                    batch = self._queue.get_nowait()
                except queue.Empty:
                    break
            if jobs:
                self._commit(jobs)
        if self._unwritten:
            with contextlib.suppress(*_WRITE_ERRORS):  # recovery reconstructs these from the files
                self._store(())

    def _next_batch(self) -> list[_WriteJob] | None:
        """Wait for writes. Meanwhile, store what did not fit as soon as the disk has room."""
        while self._unwritten:
            try:
                return self._queue.get(timeout=_RETRY_DELAY_S)
            except queue.Empty:
                with contextlib.suppress(*_WRITE_ERRORS):
                    self._store((), may_use_reserve=False)
        return self._queue.get()

    def _commit(self, jobs: list[_WriteJob]) -> None:
        """Commit all jobs in one transaction. If that fails, retry each alone to isolate
        the error.
        """
        is_awaited = any(job.done for job in jobs)
        try:
            self._store([write for job in jobs for write in job.writes], may_use_reserve=is_awaited)
        except _WRITE_ERRORS as error:
            if len(jobs) > 1:
                for job in jobs:
                    self._commit([job])
                return
            if jobs[0].is_fact and _is_full(error):
                self._unwritten += jobs[0].writes
                _complete_job(jobs[0], None)
                return
            _complete_job(jobs[0], error)
            return
        # In a lab with its own kernel, the page cache dies with a kill -9, so flush before
        # answering.
        if is_awaited:
            with contextlib.suppress(OSError):  # already committed; a failing disk stops the lab
                sync_to_host(self._path.parent)
        for job in jobs:
            _complete_job(job, None)

    def _store(self, writes: Sequence[Write], *, may_use_reserve: bool = True) -> None:
        """Run one transaction; on a full disk, release the reserve and retry once.

        Without the reserve a full disk could not be cleaned up, because removing a container is
        also a write.
        """
        try:
            self._transaction(writes)
        except sqlite3.OperationalError as error:
            if not (may_use_reserve and _is_full(error) and self._reserve.exists()):
                raise
            self._reserve.unlink(missing_ok=True)
            self._transaction(writes)
        else:
            if not self._reserve.exists():
                self._allocate_reserve()

    def release_reserve(self) -> None:
        """Free the reserve for a removal from another database. A later write restores it."""
        self._reserve.unlink(missing_ok=True)

    def _allocate_reserve(self) -> None:
        try:
            descriptor = os.open(self._reserve, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError:
            return
        try:
            os.posix_fallocate(descriptor, 0, RESERVE_BYTES)
        except OSError:
            self._reserve.unlink(missing_ok=True)
        finally:
            os.close(descriptor)

    def _transaction(self, writes: Iterable[Write]) -> None:
        self._connection.execute("BEGIN IMMEDIATE")
        try:
            # Older changes first: a new container may take the name of one whose removal is
            # unwritten.
            for statement, values in (*self._unwritten, *writes):
                self._connection.execute(statement, values)
            self._connection.execute("COMMIT")
            self._unwritten.clear()
        except _WRITE_ERRORS:
            if self._connection.in_transaction:
                self._connection.execute("ROLLBACK")
            raise

    def encode_definition(self, told: dict[str, Any]) -> str:
        """Serialize a container's definition for its row, encrypting confidential fields."""
        return json.dumps(self._cipher.seal(told) if told.get("confidential") else told)

    # -- reading, at open only -------------------------------------------------------------------

    def load_containers(self) -> list[StoredContainer]:
        """Return every container with its history, in creation order."""
        history: dict[str, list[tuple[str, int, str]]] = {}
        for container, state, at_ns, action in self._connection.execute(
            "SELECT container, state, at_ns, action FROM history ORDER BY id"
        ):
            history.setdefault(container, []).append((state, at_ns, action))
        return [
            StoredContainer(
                identifier,
                name,
                self._cipher.open(json.loads(definition)),
                json.loads(state),
                tuple(history.get(identifier, ())[-HISTORY_KEPT:]),
            )
            for identifier, name, definition, state in self._connection.execute(
                "SELECT id, name, definition, state FROM containers ORDER BY rowid"
            )
        ]

    def load_execs(self) -> list[dict[str, Any]]:
        """Return the execs that were last recorded as running."""
        return [json.loads(body) for (body,) in self._connection.execute("SELECT body FROM execs")]

    def load_events(self) -> list[dict[str, Any]]:
        """Return the newest EVENTS_KEPT events, oldest first, and delete the others."""
        with self._connection:
            self._connection.execute(
                "DELETE FROM events WHERE id <= (SELECT max(id) FROM events) - ?", (EVENTS_KEPT,)
            )
        return [
            json.loads(body)
            for (body,) in self._connection.execute("SELECT body FROM events ORDER BY id")
        ]

    def load_volumes(self) -> list[dict[str, Any]]:
        return [
            json.loads(body) for (body,) in self._connection.execute("SELECT body FROM volumes")
        ]

    def load_networks(self) -> list[dict[str, Any]]:
        """Return every network, in creation order."""
        rows = self._connection.execute("SELECT body FROM networks ORDER BY rowid")
        return [json.loads(body) for (body,) in rows]

    def load_endpoints(self) -> list[tuple[str, dict[str, Any]]]:
        """Return (container ID, endpoint) for every network endpoint, in connection order."""
        rows = self._connection.execute("SELECT container, body FROM endpoints ORDER BY rowid")
        return [(container, json.loads(body)) for container, body in rows]

    def get_or_create(self, name: str, make: str) -> str:
        """Return a value that is fixed on first use, such as the engine ID; store `make`
        if unset.
        """
        with self._connection:
            self._connection.execute("INSERT OR IGNORE INTO facts VALUES (?, ?)", (name, make))
        row = self._connection.execute("SELECT value FROM facts WHERE name = ?", (name,)).fetchone()
        return str(row[0])


def _is_full(error: Exception) -> bool:
    return isinstance(error, sqlite3.Error) and error.sqlite_errorcode == sqlite3.SQLITE_FULL


def open_database(path: Path) -> sqlite3.Connection:
    """Open or create an engine's database. Raises SystemFailure."""
    connection = None
    try:
        connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        connection.execute("PRAGMA journal_mode=WAL")
        connection.execute("PRAGMA synchronous=FULL")  # a file without tables counts as damaged
        connection.execute("PRAGMA foreign_keys=ON")
        connection.execute("PRAGMA temp_store=MEMORY")  # the triggers need no file in /tmp
        version = connection.execute("PRAGMA user_version").fetchone()[0]
        if version == 0:
            connection.executescript(
                f"BEGIN;{_SCHEMA}{_NETWORK_SCHEMA}PRAGMA user_version={_VERSION};COMMIT;"
            )
        if version in (0, _VERSION):
            connection.executescript(_NETWORK_SCHEMA + _RETENTION)
        if HOST_SOCKET_ENV not in ENVIRONMENT:
            connection.execute("PRAGMA synchronous=NORMAL")
    except sqlite3.Error as error:
        if connection is not None:
            connection.close()
        raise SystemFailure(
            f"cannot open the engine database {path}: {error}",
            hint="check that the disk is not full and LABKIT_HOME is writable; "
            "if the file is damaged, run labkit repair",
        ) from error
    if version not in (0, _VERSION):
        connection.close()
        raise SystemFailure(
            f"the engine database {path} was created by another version of labkit "
            f"(format {version})",
            hint="use the version that created it, or run `labkit reset` to start over",
        )
    path.chmod(0o600)
    return connection


def _complete_job(job: _WriteJob, error: Exception | None) -> None:
    done, loop = job.done, job.loop
    if done is None or loop is None:
        return

    def set_outcome() -> None:
        if done.done():
            return
        if error is None:
            done.set_result(None)
        else:
            # The advice and clients know a full disk by the kernel's words, not by SQLite's.
            reason = f"{error}: no space left on device" if _is_full(error) else error
            done.set_exception(
                SystemFailure(
                    f"cannot record the change: {reason}",
                    hint="check that the disk is not full and LABKIT_HOME is writable",
                )
            )

    try:
        loop.call_soon_threadsafe(set_outcome)
    except RuntimeError:
        # The loop is closed, so no caller is waiting. The transaction stays committed.
        return
