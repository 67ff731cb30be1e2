"""Raft leader election and term handling (dissertation chapter 3, sections 6.2 and 9.6)."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft import send
from labkit.cluster.raft.commit import append
from labkit.cluster.raft.progress import Progress
from labkit.cluster.raft.quorum import has_quorum, is_lost
from labkit.cluster.raft.state import State, become_follower
from labkit.cluster.raft.types import (
    NO_NODE,
    Append,
    AppendReply,
    EntryKind,
    InstallSnapshot,
    Message,
    NodeId,
    Role,
    TimeoutNow,
    Vote,
    VoteReply,
)


def settle_term(node: State, message: Message) -> bool:
    """Handle a message of another term (figure 3.1, "all servers"). Return False to drop it."""
    is_from_leader = isinstance(message, (Append, InstallSnapshot))
    if message.term < node.term:
        # The reply carries the current term, which makes the sender step down.
        if is_from_leader:
            node.send(message.sender, AppendReply(node.term, node.id, False, 0, 0, 0, 0))
        elif isinstance(message, Vote):
            node.send(message.sender, VoteReply(node.term, node.id, False, message.pre))
        return False
    if isinstance(message, Vote):
        if not message.transfer and _has_active_leader(node):
            # Section 4.2.3: a removed or partitioned server must not depose a working leader.
            return False
        if message.pre:
            return True  # a pre-vote names a term that has not begun
    elif isinstance(message, VoteReply) and message.pre and message.granted:
        return True  # and so does its grant
    become_follower(node, message.term, message.sender if is_from_leader else NO_NODE)
    return True


def _has_active_leader(node: State) -> bool:
    return node.options.check_quorum and (node.role is Role.LEADER or node.ticks < node.quiet_until)


def campaign(node: State, *, transfer: bool = False) -> None:
    """Start an election, or first a pre-vote, which asks the others whether it could be won (9.6).

    A server to which the leader transfers its leadership (3.10) need not ask.
    """
    node.leader = NO_NODE
    node.draw_timeout()
    node.elapsed = 0
    if node.options.pre_vote and not transfer:
        node.role = Role.PRE_CANDIDATE
        _request_votes(node, node.term + 1, pre=True, transfer=False)
    else:
        _become_candidate(node, transfer=transfer)


def _become_candidate(node: State, *, transfer: bool) -> None:
    """Begin a new term, vote for this server, and ask the others for their votes (3.4)."""
    node.role = Role.CANDIDATE
    node.term += 1
    node.vote = node.id
    _request_votes(node, node.term, pre=False, transfer=transfer)


def _request_votes(node: State, term: int, *, pre: bool, transfer: bool) -> None:
    """Count this server's own vote, and send a request to every other voter (3.4)."""
    node.granted = {node.id}
    node.refused = set()
    last_index, last_term = node.log.last_index, node.log.last_term
    node.request = Vote(term, node.id, last_index, last_term, pre, transfer)
    resend_vote_requests(node)
    _tally_votes(node)


def resend_vote_requests(node: State) -> None:
    """Resend the vote request to the voters that have not replied (3.4)."""
    for voter in sorted(node.config.voters | node.config.outgoing):
        if voter != node.id and voter not in node.granted and voter not in node.refused:
            node.send(voter, node.request)


def _tally_votes(node: State) -> None:
    """Go on if a majority has agreed, and give up if no majority is possible any more."""
    if has_quorum(node.config, node.granted):
        if node.role is Role.PRE_CANDIDATE:
            _become_candidate(node, transfer=False)
        else:
            _become_leader(node)
    elif is_lost(node.config, node.refused):
        become_follower(node, node.term, NO_NODE)


def _become_leader(node: State) -> None:
    """Take office, and assume that each follower's log is as long as this one (3.5)."""
    node.role = Role.LEADER
    node.leader = node.id
    node.elapsed = node.heartbeat_elapsed = 0
    node.transferee = NO_NODE
    node.transfers = 0
    node.round = 0
    node.round_ticks = {}
    next_index = node.log.last_index + 1
    node.peers = {
        peer: Progress(next_index) for peer in sorted(node.config.members) if peer != node.id
    }
    # Section 6.4: a leader learns the commit index only by committing an entry of its term.
    append(node, EntryKind.NOOP, None)
    send.heartbeat(node)


def on_vote(node: State, message: Vote) -> None:
    """Grant at most one vote a term, and only to a log at least as complete (3.4, 3.6.1)."""
    # A candidate may ask twice, and then gets the same answer.
    can_vote = node.vote == message.sender or (node.vote == NO_NODE and node.leader == NO_NODE)
    if message.pre and message.term > node.term:
        can_vote = True  # a pre-vote is about a later term, in which this server has not voted
    granted = can_vote and node.log.is_up_to_date(message.last_index, message.last_term)
    if granted and message.pre and node.role is Role.PRE_CANDIDATE:
        granted = _yields_to(node, message)
    if granted and not message.pre:
        node.vote = message.sender
        node.elapsed = 0  # restart the election timer, so that the candidate has time to win
    term = message.term if granted else node.term
    node.send(message.sender, VoteReply(term, node.id, granted, message.pre))


def _yields_to(node: State, rival: Vote) -> bool:
    """Break a tie between pre-candidates: the better log, then the higher ID, continues.

    Otherwise both would campaign and split the vote. A pre-vote is not binding (9.6), so any rule
    is safe.
    """
    log = node.log
    local_rank = (log.last_term, log.last_index, node.id)
    if (rival.last_term, rival.last_index, rival.sender) < local_rank:
        return False
    become_follower(node, node.term, NO_NODE)
    return True


def on_vote_reply(node: State, message: VoteReply) -> None:
    """Count a vote reply, if it belongs to the current election."""
    if message.pre:
        expected_term = node.term + 1 if message.granted else node.term
        if node.role is not Role.PRE_CANDIDATE or message.term != expected_term:
            return
    elif node.role is not Role.CANDIDATE:
        return
    if message.granted:
        node.granted.add(message.sender)
    else:
        node.refused.add(message.sender)
    _tally_votes(node)


def transfer(node: State, target: NodeId) -> None:
    """Bring `target` up to date, then make it campaign at once (3.10)."""
    node.require_leader()
    if target == node.id:
        return
    if target not in node.peers or not node.config.can_vote(target):
        raise InvalidParameter(
            f"cannot hand leadership to node {target}: it is not a voter of this cluster"
        )
    node.transferee = target
    node.elapsed = 0  # the attempt gets one election timeout
    progress = node.peers[target]
    if progress.match == node.log.last_index:
        send.hand_over(node)
    else:
        send.send_append(node, target, progress)


def on_timeout_now(node: State, message: TimeoutNow) -> None:  # noqa: ARG001 - one shape for all
    """Start an election at once, because the leader is transferring leadership here (3.10)."""
    if node.role is Role.FOLLOWER and node.config.can_vote(node.id):
        campaign(node, transfer=True)
