"""The interfaces through which cluster logic uses randomness, disk and encryption.

They are injected, so that the same code runs in real time and in a seeded simulation.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence
from typing import Any, Protocol, TypeVar

T = TypeVar("T")


class Cipher(Protocol):
    """Authenticated encryption of byte strings."""

    def seal(self, plain: bytes, /) -> bytes:
        """Encrypt bytes; the result differs on every call."""

    def open(self, sealed: bytes, /) -> bytes:
        """Decrypt bytes. Raises InvalidParameter for a wrong key."""


class Rng(Protocol):
    """A source of randomness, such as `random.Random`."""

    def random(self) -> float:
        """Return a number in [0, 1)."""

    def randrange(self, stop: int, /) -> int:
        """Return an integer from 0 to `stop - 1`."""

    def choice(self, seq: Sequence[T], /) -> T:
        """Return a random element of a non-empty sequence."""

    def shuffle(self, x: MutableSequence[Any], /) -> None:
        """Shuffle a list in place."""

    def expovariate(self, lambd: float, /) -> float:
        """Return an exponentially distributed number with mean 1/lambd."""


class Disk(Protocol):
    """An append-only journal of records. Only what was synced survives a crash."""

    def write(self, record: Any) -> None:
        """Add a record; it may or may not survive until the next sync."""

    def sync(self) -> None:
        """Make all records written so far durable."""

    def replace(self, records: Sequence[Any]) -> None:
        """Replace the whole journal, atomically and durably."""

    def records(self) -> Sequence[Any]:
        """Return all records in order."""
