"""The history of one replica: when it became ready, crashed, began to stop and was gone."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Callable, Sequence
from itertools import pairwise

from labkit.load.record import Change, Replica

SLACK_S = 0.5
"""How much later than its effect on requests a change may be seen."""
_MOMENT_S = 0.001


def _with_unseen_exits(changes: Sequence[Change]) -> list[Change]:
    """Add the moment in which a replica was down, where it restarted between two polls."""
    result = [changes[0]]
    for before, (at, replica) in pairwise(changes):
        if replica.crashes > before.replica.crashes and replica.is_ready:
            result.append(Change(at - _MOMENT_S, replica._replace(is_ready=False)))
        result.append(Change(at, replica))
    return result


class History:
    """The changes of one replica."""

    def __init__(self, changes: Sequence[Change]) -> None:
        self.changes = changes = _with_unseen_exits(changes)
        self.first, self.last = changes[0].replica, changes[-1].replica
        self.stopping_at = self.first_time(lambda replica: replica.is_stopping)
        self.gone_at = self.first_time(lambda replica: replica.is_gone)
        self.ready_at = self.first_time(lambda replica: replica.is_ready)
        self.addresses = {replica.address for _, replica in changes} - {""}
        self.starts: list[float] = []
        """When each of its containers first counted as ready."""
        self.crashes: list[Change] = []
        crashes, has_started = self.first.crashes, False
        for change in changes:
            if change.replica.crashes > crashes:
                self.crashes.append(change)
                crashes, has_started = change.replica.crashes, False
            if change.replica.is_ready and not has_started:
                self.starts.append(change.at)
                has_started = True

    def first_time(self, holds: Callable[[Replica], bool]) -> float:
        return next((at for at, replica in self.changes if holds(replica)), math.inf)

    def states(self, start: float, end: float) -> list[Replica]:
        """Return the states that the replica had between two times."""
        first = bisect_right(self.changes, start, key=lambda change: change.at)
        last = bisect_right(self.changes, end, key=lambda change: change.at)
        return [change.replica for change in self.changes[max(first - 1, 0) : last]]

    def was_serving(self, start: float, end: float) -> bool:
        return any(state.is_ready and not state.is_node_down for state in self.states(start, end))

    def has_restarted_with_node(self, at: float) -> bool:
        """Return whether the crash at `at` was that of the replica's node."""
        since = max((start for start in self.starts if start < at), default=0.0)
        return any(state.is_node_down for state in self.states(since, at))
