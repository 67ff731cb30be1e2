"""Raft membership changes, which never allow two disjoint majorities.

Joint consensus (dissertation 4.3): first the old and the new set decide together, then the new one
alone. A server uses the latest configuration in its log, committed or not (4.1).
"""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.cluster.raft import send
from labkit.cluster.raft.commit import append
from labkit.cluster.raft.errors import ChangeInProgress
from labkit.cluster.raft.state import State
from labkit.cluster.raft.types import NO_NODE, Config, EntryKind, NodeId


def can_campaign(node: State) -> bool:
    """Return whether this server may campaign: as a voter, or as a voter that is being removed.

    Section 4.2.2: until the configuration without it is committed, it may be the only one with a
    log that a majority could follow, so it still stands (and does not count its own vote).
    """
    for index, config in reversed(node.config_history):
        if config.can_vote(node.id):
            return True
        if index <= node.commit:
            break
    return False


def change(node: State, voters: frozenset[NodeId], learners: frozenset[NodeId]) -> int:
    """Append the joint configuration, or the new one at once when the voters stay the same."""
    node.require_leader()
    if not voters:
        raise InvalidParameter("a cluster needs at least one voter")
    if voters & learners:
        raise InvalidParameter("a node is a voter or a learner, not both")
    if NO_NODE in voters | learners:
        raise InvalidParameter("node ids start at 1")
    if node.config.is_joint or node.config_history[-1][0] > node.commit:
        raise ChangeInProgress(
            "a membership change is still under way", hint="wait until it is committed"
        )
    if node.log.term_at(node.commit) != node.term:
        raise ChangeInProgress(
            "the new leader has not committed an entry of its term yet", hint="try again shortly"
        )
    old = node.config
    outgoing = old.voters if voters != old.voters else frozenset()
    index = append(node, EntryKind.CONFIG, Config(voters, outgoing, learners)).index
    send.broadcast(node)
    return index
