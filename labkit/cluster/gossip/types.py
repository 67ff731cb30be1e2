"""The messages and member states of the gossip protocol.

Sections are those of Das, Gupta and Motivala, "SWIM: Scalable Weakly-consistent Infection-style
Process Group Membership Protocol" (DSN 2002).
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple, TypeAlias

from labkit.cluster.gossip.table import GossipRecord

NodeId: TypeAlias = int


class Status(IntEnum):
    """The status of a member. At equal incarnations, the higher status wins (4.2)."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3


class Member(NamedTuple):
    """A membership update. `incarnation` counts how often the node has refuted a
    suspicion (4.2).
    """

    id: NodeId
    incarnation: int
    status: Status

    def overrides(self, known: Member | None) -> bool:
        """Return whether this update replaces `known`, by the preference rules of section 4.2.

        A node that is dead or has left rejoins with a higher incarnation.
        """
        return known is None or (self.incarnation, self.status) > (known.incarnation, known.status)


class Ping(NamedTuple):
    """A direct probe, with piggybacked membership updates (4.1)."""

    sender: NodeId
    number: int
    rumours: tuple[Member, ...]


class Ack(NamedTuple):
    """The reply to a Ping, sent directly or relayed for a PingRequest."""

    sender: NodeId
    number: int
    rumours: tuple[Member, ...]


class PingRequest(NamedTuple):
    """A request to probe `target` on behalf of the sender (3.1)."""

    sender: NodeId
    number: int
    target: NodeId
    rumours: tuple[Member, ...]


class Sync(NamedTuple):
    """A full state push, sent on joining and periodically. With `reply`, the receiver
    pushes back.
    """

    sender: NodeId
    members: tuple[Member, ...]
    records: tuple[GossipRecord, ...]
    reply: bool


class Records(NamedTuple):
    """Updates to the endpoint table."""

    sender: NodeId
    records: tuple[GossipRecord, ...]


class Change(NamedTuple):
    """A change in a member's status, reported to the caller."""

    id: NodeId
    before: Status | None
    after: Status


Message: TypeAlias = Ping | Ack | PingRequest | Sync | Records
