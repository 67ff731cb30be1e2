"""The messages that a leader sends: entries, snapshot chunks and heartbeats."""

from __future__ import annotations

from labkit.cluster.raft.progress import Flow, Progress
from labkit.cluster.raft.state import State
from labkit.cluster.raft.types import Append, Entry, InstallSnapshot, NodeId, TimeoutNow


def heartbeat(node: State) -> None:
    """Start a heartbeat round: send to every peer, regardless of messages in flight."""
    node.heartbeat_elapsed = 0
    node.round += 1
    node.round_ticks[node.round] = node.ticks
    for peer, progress in node.peers.items():
        progress.probe_sent = False
        send_append(node, peer, progress, force=True)


def broadcast(node: State) -> None:
    """Send new entries to every peer whose flow control allows it."""
    for peer, progress in node.peers.items():
        send_append(node, peer, progress)


def broadcast_commit(node: State) -> None:
    """Send the new commit index at once, so that follower reads need not wait for a heartbeat."""
    for peer, progress in node.peers.items():
        send_append(node, peer, progress, force=progress.flow is Flow.REPLICATE)


def send_append(node: State, peer: NodeId, progress: Progress, *, force: bool = False) -> None:
    """Send a follower the next entries or the next snapshot chunk.

    Without `force`, nothing is sent if there is nothing new or flow control forbids it.
    """
    if progress.flow is Flow.SNAPSHOT:
        if force:
            send_chunk(node, peer, progress)
        return
    log = node.log
    next_index = progress.next
    prev_term = log.term_at(next_index - 1)
    if prev_term is None:  # the log has been compacted past the entries that the follower needs
        _begin_snapshot(node, peer, progress)
        return
    options = node.options
    # Flow control limits what is sent but not yet acknowledged; a probe allows one message.
    is_full = (
        len(progress.inflight) >= options.inflight_max
        or progress.inflight_bytes >= options.inflight_bytes_max
    )
    if progress.flow is Flow.PROBE:
        is_full = progress.probe_sent
    last = log.last_index
    if not force and (is_full or next_index > last):
        return
    entries: tuple[Entry, ...] = ()
    size = 0
    if not is_full and next_index <= last:
        entries = log.slice(next_index, next_index + options.entries_per_message_max)
        entries, size = _within(entries, options.message_bytes_max)
    node.send(
        peer,
        Append(node.term, node.id, next_index - 1, prev_term, entries, node.commit, node.round),
    )
    if progress.flow is Flow.PROBE:
        progress.probe_sent = True
    elif entries:
        progress.sent(entries[-1].index, size)
        if progress.next <= last:
            send_append(node, peer, progress)


def lost(progress: Progress) -> None:
    """Return to probing after messages were lost."""
    if progress.flow is Flow.REPLICATE:
        progress.become_probe()


def _begin_snapshot(node: State, peer: NodeId, progress: Progress) -> None:
    assert node.snapshot is not None, "the log is compacted, so a snapshot exists"
    progress.become_snapshot(node.snapshot.index)
    send_chunk(node, peer, progress)


def send_chunk(node: State, peer: NodeId, progress: Progress) -> None:
    """Send a follower the next chunk of the snapshot that replaces the entries it lacks (5.1)."""
    snapshot = node.snapshot
    assert snapshot is not None
    if snapshot.index != progress.snapshot_index:
        progress.become_snapshot(snapshot.index)  # restart with the newer snapshot
    start = progress.snapshot_offset
    data = snapshot.data[start : start + node.options.snapshot_chunk_bytes]
    done = start + len(data) >= len(snapshot.data)
    node.send(
        peer,
        InstallSnapshot(
            node.term,
            node.id,
            snapshot.index,
            snapshot.term,
            snapshot.config,
            start,
            data,
            done,
            node.round,
        ),
    )


def _within(entries: tuple[Entry, ...], bytes_max: int) -> tuple[tuple[Entry, ...], int]:
    """Return the entries that fit into a message, at least one, and their size."""
    size = 0
    for count, entry in enumerate(entries):
        more = len(entry.data) if isinstance(entry.data, bytes) else 0
        if count and size + more > bytes_max:
            return entries[:count], size
        size += more
    return entries, size


def hand_over(node: State) -> None:
    """Send TimeoutNow to the up-to-date transfer target, which may then win at any moment."""
    node.transfers += 1
    node.send(node.transferee, TimeoutNow(node.term, node.id))
