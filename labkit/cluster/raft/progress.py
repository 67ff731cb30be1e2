"""The leader's replication progress and flow control for one follower, like etcd's tracker.

Three states (the idea is section 10.2.1's pipelining, made safe against loss):

    probe      we do not know where the logs agree: one message per round, wait for the answer
    replicate  we do: send ahead of the answers, at most `inflight_max` messages
    snapshot   the entries it needs are gone: chunks of a snapshot, one after the other
"""

from __future__ import annotations

from collections import deque
from enum import IntEnum


class Flow(IntEnum):
    PROBE = 0
    REPLICATE = 1
    SNAPSHOT = 2


class Progress:
    """One follower. `match` is the highest index known to be replicated there (figure 3.1)."""

    __slots__ = (
        "flow",
        "inflight",
        "inflight_bytes",
        "match",
        "match_round",
        "next",
        "probe_sent",
        "recent_active",
        "round",
        "snapshot_index",
        "snapshot_offset",
    )

    def __init__(self, next_index: int) -> None:
        self.match = 0
        self.match_round = 0
        """The leader's round when `match` last advanced."""
        self.next = next_index
        self.flow = Flow.PROBE
        self.inflight: deque[tuple[int, int]] = deque()
        """The last index and the size of each message in flight."""
        self.inflight_bytes = 0
        self.probe_sent = False
        self.recent_active = False
        """True if the follower has replied since the last quorum check (6.2)."""
        self.round = 0
        """The latest heartbeat round that the follower has acknowledged (6.4)."""
        self.snapshot_index = 0
        self.snapshot_offset = 0

    def accepted(self, index: int) -> bool:
        """Record that the follower has stored entries up to `index`. Return whether `match`
        advanced.
        """
        advanced = index > self.match
        if advanced:
            self.match = index
        if self.next <= index:
            self.next = index + 1
        inflight = self.inflight
        while inflight and inflight[0][0] <= index:
            self.inflight_bytes -= inflight.popleft()[1]
        self.probe_sent = False
        return advanced

    def sent(self, last: int, size: int) -> None:
        """Record that entries up to `last` are in flight."""
        self.next = last + 1
        self.inflight.append((last, size))
        self.inflight_bytes += size

    def _nothing_inflight(self) -> None:
        self.inflight.clear()
        self.inflight_bytes = 0

    def become_probe(self) -> None:
        """Switch to probing after a loss or rejection, one message at a time."""
        self.flow = Flow.PROBE
        self._nothing_inflight()
        self.probe_sent = False
        self.next = self.match + 1

    def become_replicate(self) -> None:
        self.flow = Flow.REPLICATE
        self._nothing_inflight()
        self.probe_sent = False
        self.next = self.match + 1

    def become_snapshot(self, index: int) -> None:
        self.flow = Flow.SNAPSHOT
        self._nothing_inflight()
        self.probe_sent = False
        self.snapshot_index = index
        self.snapshot_offset = 0
