"""What a batch of effects means for the state machine, piece by piece."""

from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.types import Config, Entry, EntryKind, ReadReady, Snapshot


def test_effects_are_split_in_the_order_snapshot_entries_reads():
    effects = Effects()
    assert list(effects.pieces()) == []
    snapshot = effects.snapshot = Snapshot(1, 1, Config(frozenset((1,))), b"")
    effects.committed = tuple(Entry(index, 1, EntryKind.NOOP, None) for index in (2, 3))
    effects.reads = [ReadReady("r", 3)]
    actual = [(piece.snapshot, piece.committed, piece.reads) for piece in effects.pieces()]
    assert actual == [
        (snapshot, effects.committed[:1], []),
        (None, effects.committed[1:], []),
        (None, (), effects.reads),
    ]
