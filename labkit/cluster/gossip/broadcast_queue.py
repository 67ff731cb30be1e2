"""The gossip broadcast queue, like memberlist's TransmitLimitedQueue.

The least transmitted updates are sent first. Retransmitting each λ·log n times reaches all n nodes
with high probability (section 4.1).
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Generic, TypeVar

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")


def retransmit_limit(nodes: int, factor: int) -> int:
    """Return how often a node retransmits an update: factor · ceil(log10(nodes + 1)), without
    floats.
    """
    return factor * len(str(nodes))


class BroadcastQueue(Generic[K, V]):
    """Pending updates by subject. A new update replaces the old one and resets its
    transmit count.
    """

    __slots__ = ("_told", "_what")

    def __init__(self) -> None:
        self._what: dict[K, V] = {}
        self._told: dict[K, int] = {}

    def add(self, subject: K, news: V) -> None:
        """Queue an update about a subject."""
        self._what.pop(subject, None)
        self._what[subject] = news
        self._told[subject] = 0

    def drop(self, subject: K) -> None:
        """Remove the pending update about a subject."""
        self._what.pop(subject, None)
        self._told.pop(subject, None)

    def next(self, count: int, limit: int) -> tuple[V, ...]:
        """Return up to `count` updates to send, and drop those that were sent `limit` times."""
        if not self._what:
            return ()
        transmits = self._told
        subjects = list(self._what)
        if len(subjects) > count:
            subjects = sorted(subjects, key=transmits.__getitem__)[:count]
        updates = tuple(self._what[subject] for subject in subjects)
        for subject in subjects:
            transmits[subject] += 1
            if transmits[subject] >= limit:
                self.drop(subject)
        return updates

    def __len__(self) -> int:
        return len(self._what)
