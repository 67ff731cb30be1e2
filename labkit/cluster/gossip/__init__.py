"""Gossip: SWIM membership and a replicated endpoint table, like memberlist and libnetwork's
NetworkDB.
"""

from labkit.cluster.gossip.node import Gossip, GossipOptions
from labkit.cluster.gossip.table import GossipRecord, Table
from labkit.cluster.gossip.types import Change, Member, Status

__all__ = ["Change", "Gossip", "GossipOptions", "GossipRecord", "Member", "Status", "Table"]
