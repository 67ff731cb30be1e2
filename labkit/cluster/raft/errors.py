"""Raft errors. `definite` is true if the request can never take effect, because nothing was
appended.
"""

from __future__ import annotations

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unavailable
from labkit.cluster.raft.types import NO_NODE, NodeId


class NotLeader(Unavailable):
    """This server is not the leader; `leader` is the last known leader."""

    definite = True

    def __init__(self, leader: NodeId) -> None:
        leader_hint = f"node {leader} does" if leader != NO_NODE else "no leader is known"
        super().__init__(f"this node does not lead the cluster; {leader_hint}")
        self.leader = leader


class TransferInProgress(Unavailable):
    """The leader rejects proposals during a leadership transfer (section 3.10)."""

    definite = True


class ChangeInProgress(Conflict):
    """At most one membership change is under way at a time (section 4.1)."""

    definite = True


class BadMessage(InvalidParameter):
    """A message that no correct server sends; it is dropped and changes nothing."""

    definite = True


class InvariantViolated(LabkitError):
    """Two servers disagree about something Raft makes impossible: a bug, or a lost disk."""


class RestoredDisk(InvariantViolated):
    """`peer` lost entries that it had acknowledged: its disk was restored from an old copy.

    It may have lost its vote too. Remove the member and add it again with a new ID and an empty
    disk.
    """

    def __init__(self, peer: NodeId, promised: int, refused: int) -> None:
        super().__init__(
            f"node {peer} refuses entry {refused}, after it has promised to hold everything up to "
            f"{promised}: its disk is an old copy",
            hint="remove this member and add it again with an empty disk",
        )
        self.peer = peer
