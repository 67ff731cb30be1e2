"""Waiting between replayed cells until the lab has settled, as a student would.

A lab has settled when no certain transition (`transitions`) is left.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from labkit.grading.replay.transitions import Transition

_FIRST_POLL_S = 0.02
_CONFIRM_S = 0.1
_MAX_POLL_S = 0.5
_MAX_SETTLE_S = 120.0
_USUAL_SLOWDOWN = 2.0
"""The slowdown that the lab's own processes can cause, for which the timeouts already allow."""
_MAX_STRETCH = 4.0


class Observer(Protocol):
    """A source of a lab's transitions."""

    has_cluster: bool

    def observe(self) -> list[Transition]: ...


@dataclass
class Settler:
    """The waits of one replay, which last at most `budget_s` together.

    A transition's timeout starts when it is first observed, and again whenever it makes progress.
    So one that never ends delays the replay once, not after every cell. On a busy machine, the
    timeouts of the transitions that are `is_certain` get longer.
    """

    observer: Observer
    budget_s: float
    cancelled: Callable[[], bool] = lambda: False
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    was_active: bool = False
    """Whether the lab ever had a transition or a cluster, so that timing may have mattered."""
    _first_observed: dict[str, tuple[int, float]] = field(default_factory=dict)
    """Each transition's greatest progress, and the time when that was first observed."""
    slowdown: Callable[[], float] = lambda: 1.0
    abandoned: str = ""
    """The name of the first certain transition for which the wait ran out, or ""."""
    min_stretch: float = 1.0

    def stretch(self) -> float:
        """Return the factor by which waits are longer because the machine is busy or slow."""
        return min(max(self.slowdown() / _USUAL_SLOWDOWN, self.min_stretch), _MAX_STRETCH)

    def settle(self) -> None:
        """Wait until no certain transition is left."""
        deadline = self.clock() + _MAX_SETTLE_S
        delay_s, is_confirmed = _FIRST_POLL_S, False
        while True:
            awaited = [transition.name for transition in self.pending() if transition.is_certain]
            if awaited:
                wait_s, is_confirmed = delay_s, False
                delay_s = min(2 * delay_s, _MAX_POLL_S)
            elif self.observer.has_cluster and not is_confirmed:
                # Controllers act in steps, and between two steps a cluster looks idle.
                wait_s, is_confirmed = _CONFIRM_S * self.stretch(), True
            else:
                return
            if self.clock() >= deadline or not self._pause(wait_s):
                if awaited:
                    self.abandoned = self.abandoned or awaited[0]
                return

    def linger(self, timeout_s: float, *, at_least_until: float) -> bool:
        """Wait up to `timeout_s` while any transition is left, even an uncertain one.

        Until the time `at_least_until`, wait without one too. Return whether it has waited.
        """
        deadline, has_waited = self.clock() + timeout_s, False
        while self.clock() < deadline and (self.clock() < at_least_until or self.pending()):
            if not self._pause(_MAX_POLL_S):
                break
            has_waited = True
        return has_waited

    def pending(self) -> list[Transition]:
        """Return the lab's transitions that have not timed out."""
        transitions, now = self.observer.observe(), self.clock()
        self.was_active |= bool(transitions) or self.observer.has_cluster
        earlier, self._first_observed = self._first_observed, {}
        pending, stretch = [], self.stretch()
        for transition in transitions:
            progress, since = earlier.get(transition.name, (transition.progress, now))
            if transition.progress > progress:
                progress, since = transition.progress, now
            self._first_observed[transition.name] = progress, since
            if now - since < transition.timeout_s * (stretch if transition.is_certain else 1):
                pending.append(transition)
            elif transition.is_certain:
                self.abandoned = self.abandoned or transition.name
        return pending

    def _pause(self, seconds: float) -> bool:
        if self.budget_s <= 0 or self.cancelled():
            return False
        self.sleep(seconds)
        self.budget_s -= seconds
        return True
