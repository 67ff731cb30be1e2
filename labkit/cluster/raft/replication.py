"""Raft log replication and snapshot installation (dissertation 3.5, 3.6, chapter 5)."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft import commit, reads, send
from labkit.cluster.raft.errors import BadMessage, InvariantViolated, RestoredDisk
from labkit.cluster.raft.progress import Flow, Progress
from labkit.cluster.raft.quorum import has_quorum
from labkit.cluster.raft.state import Incoming, State, become_follower, compact_configs
from labkit.cluster.raft.types import (
    NO_NODE,
    Append,
    AppendReply,
    Entry,
    InstallSnapshot,
    NodeId,
    Role,
    Snapshot,
    SnapshotReply,
)

# -- the leader's side ---------------------------------------------------------------------------


def leader_tick(node: State) -> None:
    """Check the quorum (6.2) and send heartbeats (3.4) when they are due."""
    node.heartbeat_elapsed += 1
    if node.elapsed >= node.options.election_ticks:
        node.elapsed = 0
        node.transferee = NO_NODE  # the transfer timed out (3.10)
        if node.options.check_quorum:
            # `recent_active` is set by each reply, and cleared below once per election timeout.
            active = {peer for peer, progress in node.peers.items() if progress.recent_active}
            active.add(node.id)
            if not has_quorum(node.config, active):
                become_follower(node, node.term, NO_NODE)
                return
            for progress in node.peers.values():
                progress.recent_active = False
    if node.heartbeat_elapsed >= node.options.heartbeat_ticks:
        send.heartbeat(node)


def on_append_reply(node: State, message: AppendReply) -> None:
    """Advance a follower's progress, or back up to where the logs match."""
    progress = node.peers.get(message.sender)
    if node.role is not Role.LEADER or progress is None:
        return
    if message.round > node.round or (message.ok and message.index > node.log.last_index):
        raise BadMessage(
            f"node {message.sender} claims entry {message.index} and round {message.round} of a "
            f"log that ends at {node.log.last_index} in round {node.round}"
        )
    progress.recent_active = True
    if message.round > progress.round:
        progress.round = message.round
        reads.round_answered(node)
    if not message.ok:
        _on_append_rejected(node, message, progress)
        return
    advanced = progress.accepted(message.index)  # `progress.match` is the follower's last entry
    if advanced:
        progress.match_round = node.round
    # While it probes for the point where the logs match, the leader sends one message at a time.
    was_probed = progress.flow is Flow.PROBE
    if was_probed or (progress.flow is Flow.SNAPSHOT and progress.match >= progress.snapshot_index):
        progress.become_replicate()
    if advanced:
        if commit.maybe_commit(node):
            if node.role is Role.LEADER:  # unless it committed its own removal
                send.broadcast_commit(node)
        elif was_probed:  # the follower may have missed a commit
            send.send_append(node, message.sender, progress, force=True)
        if node.transferee == message.sender and progress.match == node.log.last_index:
            send.hand_over(node)
    if node.role is Role.LEADER and progress.next <= node.log.last_index:
        send.send_append(node, message.sender, progress)


def _on_append_rejected(node: State, message: AppendReply, progress: Progress) -> None:
    if message.index <= progress.match and message.round > progress.match_round:
        # The rejected message was sent after `match` was acknowledged, so this is no late reply.
        raise RestoredDisk(message.sender, progress.match, message.index)
    if progress.flow is Flow.SNAPSHOT or message.index <= progress.match:
        return  # a stale reply from before the logs matched
    if progress.flow is Flow.PROBE and message.index != progress.next - 1:
        return
    # The follower's entries up to the hint have terms of at most hint_term; skip newer ones.
    agree, _ = node.log.last_index_of_term_at_most(message.hint_term, message.hint_index)
    progress.become_probe()
    progress.next = max(progress.match, min(agree, message.index - 1)) + 1
    send.send_append(node, message.sender, progress)


# -- the follower's side -------------------------------------------------------------------------


def on_append(node: State, message: Append) -> None:
    """Accept a leader's entries where the logs agree (figure 3.1, AppendEntries, steps 2 to 5)."""
    _follow(node, message.sender)
    log = node.log
    prev = message.prev_index
    entries = message.entries
    if prev < node.commit:
        # Committed entries always match (log matching, 3.5), so check only the rest.
        entries = entries[node.commit - prev :]
        prev = node.commit
    elif (local_term := log.term_at(prev)) != message.prev_term:
        # The logs differ at `prev`, the entry before the new ones. Suggest where to retry.
        start = prev - 1 if local_term is not None else prev
        hint_index, hint_term = log.last_index_of_term_at_most(message.prev_term, start)
        reply = AppendReply(
            node.term, node.id, False, message.prev_index, hint_index, hint_term, message.round
        )
        node.send(message.sender, reply)
        return
    last = prev + len(entries)
    if entries:
        _take_entries(node, entries)  # this replaces any that conflict
    # Entries after `last` may be left from an earlier leader, so they must not be committed.
    commit = min(message.commit, last)
    if commit > node.commit:
        node.commit = commit
    node.send(message.sender, AppendReply(node.term, node.id, True, last, 0, 0, message.round))


def check_entries(message: Append) -> None:
    """Raise BadMessage if the entries have a gap or impossible terms."""
    index, term = message.prev_index, message.prev_term
    for entry in message.entries:
        index += 1
        if entry.index != index or not term <= entry.term <= message.term:
            raise BadMessage(
                f"node {message.sender} sent entry {entry.index} of term {entry.term} where "
                f"index {index}, term {term} to {message.term} belongs"
            )
        term = entry.term


def _take_entries(node: State, entries: tuple[Entry, ...]) -> None:
    log = node.log
    for position, entry in enumerate(entries):
        if log.term_at(entry.index) != entry.term:
            if entry.index <= node.commit:
                raise InvariantViolated(
                    f"node {node.id} is asked to overwrite its committed entry {entry.index}"
                )
            node.adopt_entries(entries[position:])
            return


def _follow(node: State, leader: NodeId) -> None:
    """Accept `leader` as the leader of this term and reset the election timer."""
    if node.role is Role.LEADER:
        raise InvariantViolated(f"nodes {node.id} and {leader} both lead term {node.term}")
    if node.role is not Role.FOLLOWER or node.leader != leader:
        become_follower(node, node.term, leader)
    node.elapsed = 0
    node.quiet_until = node.ticks + node.options.election_ticks


# -- snapshots -----------------------------------------------------------------------------------


def compact(node: State, snapshot: Snapshot, keep: int) -> None:
    """Discard the log entries that a snapshot covers, except the last `keep` (5.1)."""
    if snapshot.index > node.applied or node.log.term_at(snapshot.index) != snapshot.term:
        raise InvalidParameter(
            f"cannot compact node {node.id} at {snapshot.index}: applied is {node.applied}"
        )
    node.snapshot = snapshot
    index = max(snapshot.index - keep, node.log.snapshot_index)
    node.log.compact_to(index)
    compact_configs(node, index)


def on_install_snapshot(node: State, message: InstallSnapshot) -> None:
    """Collect snapshot chunks, and restore the snapshot after the last one (figure 5.3)."""
    _follow(node, message.sender)
    if message.index <= node.commit:
        node.incoming = None
        reply = AppendReply(node.term, node.id, True, node.commit, 0, 0, message.round)
        node.send(message.sender, reply)
        return
    incoming = node.incoming
    if incoming is None or (incoming.index, incoming.term) != (message.index, message.index_term):
        incoming = node.incoming = Incoming(message.index, message.index_term)
    if message.offset == len(incoming.data):
        incoming.data += message.data
        if message.done:
            node.incoming = None
            node.restore(
                Snapshot(message.index, message.index_term, message.config, bytes(incoming.data))
            )
            reply = AppendReply(node.term, node.id, True, message.index, 0, 0, message.round)
            node.send(message.sender, reply)
            return
    # Report the bytes received, which also corrects a duplicate or early chunk.
    received_bytes = len(incoming.data)
    node.send(
        message.sender,
        SnapshotReply(node.term, node.id, message.index, received_bytes, False, message.round),
    )


def on_snapshot_reply(node: State, message: SnapshotReply) -> None:
    """Send the next snapshot chunk from the offset that the follower acknowledged."""
    progress = node.peers.get(message.sender)
    if node.role is not Role.LEADER or progress is None:
        return
    if message.round > node.round or message.offset < 0:
        raise BadMessage(
            f"node {message.sender} claims byte {message.offset} and round {message.round} of a "
            f"snapshot sent up to round {node.round}"
        )
    progress.recent_active = True
    if message.round > progress.round:
        progress.round = message.round
        reads.round_answered(node)
    if progress.flow is not Flow.SNAPSHOT or message.index != progress.snapshot_index:
        return
    if message.offset != progress.snapshot_offset:
        progress.snapshot_offset = message.offset
        send.send_chunk(node, message.sender, progress)
