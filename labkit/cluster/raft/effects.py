"""The output of a Raft step, like etcd's Ready. The caller processes it in this order.

1. Write `hard_state`, then `snapshot`, then `entries` (which replace stored entries from the same
index on), and sync. The order matters because a crash may keep only a prefix, and entries of a term
that is not stored would be invalid.
2. Only then send `messages`, which may depend on what was just written (figure 3.1, "updated on
stable storage before responding to RPCs"). `journal.independent` selects those that need not wait.
3. Apply `committed` to the state machine in order, then serve `reads` whose index is applied.
"""

from __future__ import annotations

from collections.abc import Iterator

from labkit.cluster.raft.types import Entry, HardState, Message, NodeId, ReadReady, Snapshot


class Effects:
    """One batch of Raft output. Several steps may share a batch, and so one disk write."""

    __slots__ = ("committed", "entries", "hard_state", "messages", "reads", "snapshot")

    def __init__(self) -> None:
        self.hard_state: HardState | None = None
        self.snapshot: Snapshot | None = None
        self.entries: list[Entry] = []
        self.messages: list[tuple[NodeId, Message]] = []
        self.committed: tuple[Entry, ...] = ()
        self.reads: list[ReadReady] = []

    @property
    def must_sync(self) -> bool:
        """Return whether a disk sync is required before the messages are sent."""
        return bool(self.entries) or self.hard_state is not None or self.snapshot is not None

    def pieces(self) -> Iterator[Effects]:
        """Yield the work to apply, one entry at a time: the snapshot first, the reads last."""
        piece = Effects()
        piece.snapshot = self.snapshot
        for entry in self.committed:
            piece.committed = (entry,)
            yield piece
            piece = Effects()
        piece.reads = self.reads
        if piece.snapshot is not None or piece.reads:
            yield piece

    def __bool__(self) -> bool:
        return bool(self.messages or self.committed or self.reads) or self.must_sync
