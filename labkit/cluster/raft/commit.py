"""Appending to the leader's log and advancing the commit index (dissertation 3.6)."""

from __future__ import annotations

from typing import Any

from labkit.cluster.raft import reads
from labkit.cluster.raft.quorum import agreed_index
from labkit.cluster.raft.send import broadcast
from labkit.cluster.raft.state import State, adopt_config, become_follower
from labkit.cluster.raft.types import NO_NODE, Config, Entry, EntryKind, Role


def append(node: State, kind: EntryKind, data: Any) -> Entry:
    """Append an entry of the current term to the leader's log (a leader never overwrites, 3.6)."""
    entry = Entry(node.log.last_index + 1, node.term, kind, data)
    node.log.append(entry)
    node.effects.entries.append(entry)
    if kind is EntryKind.CONFIG:
        adopt_config(node, entry.index, data)
    if len(node.config.voters) == 1:
        maybe_commit(node)
    return entry


def maybe_commit(node: State) -> bool:
    """Commit up to the last entry that a majority has stored, if it is of this term (3.6.2)."""
    if node.role is not Role.LEADER:
        return False
    # For each server, the last entry that is known to match the leader's log.
    match = {peer: progress.match for peer, progress in node.peers.items()}
    match[node.id] = node.log.last_index
    index = agreed_index(node.config, match)
    # An entry of an older term can be overwritten even if a majority stores it (figure 3.7).
    if index <= node.commit or node.log.term_at(index) != node.term:
        return False
    node.commit = index
    reads.committed(node)
    _advance_config_change(node)
    return True


def _advance_config_change(node: State) -> None:
    """Continue a membership change whose configuration entry has just been committed."""
    index, config = node.config_history[-1]
    if index > node.commit:
        return
    if config.is_joint:
        append(node, EntryKind.CONFIG, Config(config.voters, frozenset(), config.learners))
        broadcast(node)
    elif node.id not in config.voters:
        # Section 4.2.2: the leader has committed its own removal and now steps down.
        become_follower(node, node.term, NO_NODE)
