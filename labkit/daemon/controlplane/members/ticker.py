"""A member's Raft timer, which accounts for suspended time and slows down for a slow disk."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from typing import Protocol

from labkit.cluster.raft.node import Node
from labkit.daemon.controlplane.members.settings import MemberSettings

_SYNCS = 4
"""The number of syncs that must fit into an election timeout.

A candidate persists its term and each voter its vote before another candidate times out.
"""
_SLOWER_MAX = 8


class Owner(Protocol):
    """The member interface that a ticker needs."""

    up: bool
    paused: bool
    speed: float
    settings: MemberSettings
    node: Node

    def tick(self) -> None: ...


class Ticker:
    """A timer that calls a running member's `tick` at the rate of its settings and speed."""

    def __init__(self, member: Owner, disk_delay_s: Callable[[], float]) -> None:
        self._member = member
        self._disk_delay_s = disk_delay_s
        self._timer: asyncio.TimerHandle | None = None
        self._due = 0.0
        self._skipped = 0

    def start(self) -> None:
        """Schedule the first tick."""
        self._loop = asyncio.get_running_loop()
        self._due = self._loop.time()
        self._schedule()

    def stop(self) -> None:
        """Cancel the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def pause(self) -> None:
        """Record the start of a pause."""
        self._paused_at = self._loop.time()

    def resume(self) -> None:
        """Resume ticking and pass the number of missed ticks to the Raft node."""
        missed = int((self._loop.time() - self._paused_at) / self._member.settings.tick_s)
        self._member.node.slept(missed + 1)
        self._due = self._loop.time()
        self._schedule()

    def _schedule(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._due += self._member.settings.tick_s / self._member.speed
        self._timer = self._loop.call_at(self._due, self._on_timer)

    def _on_timer(self) -> None:
        member = self._member
        if not member.up or member.paused:
            return
        late = int((self._loop.time() - self._due) / member.settings.tick_s)
        if late > 0:
            # The machine was suspended or busy: expire leases, but do not start an election at
            # once.
            member.node.slept(late)
            self._due = self._loop.time()
        self._schedule()
        self._skipped += 1
        if self._skipped < self._slowdown_factor():
            member.node.slept(1)
            return
        self._skipped = 0
        member.tick()

    def _slowdown_factor(self) -> int:
        """Return the factor by which a slow disk stretches the election timeout."""
        settings = self._member.settings
        usual_s = settings.tick_s * settings.options.election_ticks
        return min(math.ceil(_SYNCS * self._disk_delay_s() / usual_s), _SLOWER_MAX)
