"""A simulated disk on which only synced records are sure to survive a crash."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from labkit.base.environment.interfaces import Rng


class SimDisk:
    """A journal in memory. A crash keeps what was synced and some of what was not.

    Records written but not synced may survive up to any point: the last survivor may be torn, which
    a checksum would reveal, so it is gone as well.
    """

    __slots__ = ("_durable", "_records")

    def __init__(self) -> None:
        self._records: list[Any] = []
        self._durable = 0

    def write(self, record: Any) -> None:
        """Add a record at the end, in the operating system's cache."""
        self._records.append(record)

    def sync(self) -> None:
        """Make all records written so far durable."""
        self._durable = len(self._records)

    def replace(self, records: Sequence[Any]) -> None:
        """Replace the journal atomically, like writing a temporary file, syncing and
        renaming it.
        """
        self._records = list(records)
        self._durable = len(self._records)

    def records(self) -> Sequence[Any]:
        """Return the records that a process starting now would read."""
        return self._records

    @property
    def unsynced(self) -> int:
        """The number of records that a crash could lose."""
        return len(self._records) - self._durable

    def crash(self, rng: Rng) -> int:
        """Drop a random part of the unsynced records, and return how many were lost."""
        doubtful = len(self._records) - self._durable
        if not doubtful:
            return 0
        survivors = rng.randrange(doubtful + 1)
        del self._records[self._durable + survivors :]
        self._durable = len(self._records)
        return doubtful - survivors
