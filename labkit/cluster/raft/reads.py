"""Linearizable reads without writing to the log (dissertation 6.4), and leases (6.4.1)."""

from __future__ import annotations

from typing import Any

from labkit.cluster.raft import send
from labkit.cluster.raft.errors import NotLeader
from labkit.cluster.raft.quorum import agreed_index
from labkit.cluster.raft.state import UNCONFIRMED, PendingRead, State, answer_read
from labkit.cluster.raft.types import NO_NODE, NodeId, ReadReady, ReadRequest, ReadResponse, Role


def request(node: State, context: Any) -> None:
    """Begin a read on this server."""
    if node.role is Role.LEADER:
        _begin(node, node.id, context)
    elif node.leader == NO_NODE:
        raise NotLeader(NO_NODE)
    else:
        node.send(node.leader, ReadRequest(node.term, node.id, context))


def on_request(node: State, message: ReadRequest) -> None:
    """Handle a follower's request for a read index."""
    if node.role is Role.LEADER:
        _begin(node, message.sender, message.context)
    else:
        response = ReadResponse(node.term, node.id, message.context, UNCONFIRMED)
        node.send(message.sender, response)


def on_response(node: State, message: ReadResponse) -> None:
    """Handle the leader's read index, or its failure to confirm one."""
    node.effects.reads.append(ReadReady(message.context, message.index))


def _begin(node: State, origin: NodeId, context: Any) -> None:
    if node.log.term_at(node.commit) != node.term:
        # Step 1 of section 6.4: until its first own entry commits, a leader may not know the
        # latest commit index. The read waits for it.
        node.reads_waiting.append(PendingRead(origin, context, -1, -1))
        return
    index = node.commit
    # A sole voter needs no confirmation; a leader that is leaving a two-node cluster does.
    alone = node.config.voters == {node.id} and not node.config.outgoing
    if alone or (node.options.lease_ticks and _has_lease(node)):
        answer_read(node, origin, context, index)
    else:
        node.reads_waiting.append(PendingRead(origin, context, index, node.round + 1))
        send.heartbeat(node)


def committed(node: State) -> None:
    """Start the reads that waited for the first commit of this term."""
    deferred = [waiting for waiting in node.reads_waiting if waiting.index < 0]
    if deferred and node.log.term_at(node.commit) == node.term:
        node.reads_waiting = [waiting for waiting in node.reads_waiting if waiting.index >= 0]
        for waiting in deferred:
            _begin(node, waiting.origin, waiting.context)


def round_answered(node: State) -> None:
    """Serve the reads whose heartbeat round a majority has now acknowledged."""
    if not node.reads_waiting:
        return
    confirmed = _confirmed_round(node)
    unconfirmed = []
    for waiting in node.reads_waiting:
        if 0 <= waiting.round <= confirmed:
            answer_read(node, waiting.origin, waiting.context, waiting.index)
        else:
            unconfirmed.append(waiting)
    node.reads_waiting = unconfirmed


def _confirmed_round(node: State) -> int:
    rounds = {peer: progress.round for peer, progress in node.peers.items()}
    rounds[node.id] = node.round
    return agreed_index(node.config, rounds)


def _has_lease(node: State) -> bool:
    """Return whether a majority acknowledged a round that began under `lease_ticks` ago (6.4.1).

    Those followers vote for no other candidate within an election timeout.
    """
    confirmed = _confirmed_round(node)
    for old in [number for number in node.round_ticks if number < confirmed]:
        del node.round_ticks[old]
    began = node.round_ticks.get(confirmed)
    # A transfer target may campaign whenever its TimeoutNow arrives, however late.
    return (
        began is not None and not node.transfers and node.ticks - began < node.options.lease_ticks
    )
