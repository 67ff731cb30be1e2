"""One gossip member as a pure state machine: ticks and messages in, messages out.

In SWIM, a node pings one peer each period. Without an ack it probes indirectly through a few other
peers, and then marks the peer as suspect. A suspect refutes this with a higher incarnation, or is
declared dead after a timeout. Membership updates are piggybacked on the pings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.errors import InvalidParameter
from labkit.cluster.gossip.broadcast_queue import BroadcastQueue, retransmit_limit
from labkit.cluster.gossip.table import GossipRecord, Table
from labkit.cluster.gossip.types import (
    Ack,
    Change,
    Member,
    Message,
    NodeId,
    Ping,
    PingRequest,
    Records,
    Status,
    Sync,
)


@dataclass(frozen=True, slots=True)
class GossipOptions:
    """Gossip settings. Times are in ticks, whose length the caller chooses (usually 100 ms).

    `period_ticks`: the probe interval; a failure is detected after about 1.6 periods (3.1).
    `ping_ticks`: the timeout of a direct ping, after which indirect probes are sent.
    `helpers`: the number of indirect probes (k in 3.1).
    `suspicion_periods`: times log10(n), the suspicion timeout; if too short, slow nodes are
    declared dead.
    `tell_factor`: the retransmit multiplier (λ in 4.1).
    `fan_out`, `table_ticks`: how many random nodes receive table updates, and how often.
    `sync_periods`: the interval of a full state exchange with one random node (anti-entropy).
    `tombstone_periods`: how long tombstones are kept; a longer partition can revive deleted
    records.
    """

    period_ticks: int = 10
    ping_ticks: int = 4
    helpers: int = 3
    suspicion_periods: int = 4
    tell_factor: int = 4
    rumours_per_message: int = 8
    fan_out: int = 3
    table_ticks: int = 2
    records_per_message: int = 64
    sync_periods: int = 30
    tombstone_periods: int = 1800

    def __post_init__(self) -> None:
        if not 0 < self.ping_ticks < self.period_ticks:
            raise InvalidParameter("ping_ticks must be positive and below period_ticks")
        if min(self.fan_out, self.table_ticks, self.sync_periods, self.suspicion_periods) < 1:
            raise InvalidParameter("fan_out, table_ticks and periods must be at least 1")


class Gossip:
    """A gossip member. Feed it ticks and messages, and call `take()` after each."""

    def __init__(self, node_id: NodeId, rng: Rng, options: GossipOptions | None = None) -> None:
        self.id = node_id
        self.options = options or GossipOptions()
        self.table = Table(node_id)
        self.members: dict[NodeId, Member] = {node_id: Member(node_id, 0, Status.ALIVE)}
        self._rng = rng
        self._ticks = 0
        self._phase = rng.randrange(self.options.period_ticks)
        self._order: list[NodeId] = []
        self._probing: tuple[NodeId, int, bool] | None = None
        self._number = 0
        self._relays: dict[int, tuple[NodeId, int]] = {}
        self._suspects: dict[NodeId, int] = {}
        self._rumours: BroadcastQueue[NodeId, Member] = BroadcastQueue()
        self._table_broadcasts: dict[str, BroadcastQueue[str, GossipRecord]] = {
            "": BroadcastQueue()
        }
        """Pending table updates by scope; each is sent only to the members of its scope."""
        self.scopes: set[str] = set()
        self._out: list[tuple[NodeId, Message]] = []
        self._changes: list[Change] = []

    # -- public interface --------------------------------------------------

    def join(self, seeds: Iterable[NodeId]) -> None:
        """Join the group by exchanging state with seed nodes."""
        for seed in seeds:
            if seed != self.id:
                self._send(seed, self._sync(seed, reply=True))

    def leave(self) -> None:
        """Announce that this node is leaving, so that peers need not detect a failure."""
        local = self.members[self.id]
        self._update_member(local._replace(status=Status.LEFT))
        for peer in self._random_peers(self.options.fan_out):
            self._send(peer, self._sync(peer, reply=False))

    def put(self, key: str, value: Any, scope: str = "") -> None:
        """Write a record and broadcast it. Raises Conflict if another node owns the key.

        A record with a `scope`, such as an overlay network, reaches only the nodes in that scope.
        Raises InvalidParameter if this node has not entered the scope.
        """
        if scope and scope not in self.scopes:
            raise InvalidParameter(f"node {self.id} is not in scope {scope!r}")
        self._queue_broadcast(self.table.put(key, value, scope))

    def delete(self, key: str) -> None:
        """Delete a record that this node owns and broadcast the tombstone."""
        self._queue_broadcast(self.table.delete(key, self._ticks))

    def enter(self, scope: str) -> None:
        """Join a scope and fetch its records from its members."""
        if not scope:
            raise InvalidParameter("a scope needs a name; records without a scope reach all nodes")
        if scope in self.scopes:
            return
        members = self.members_of(scope)
        self.scopes.add(scope)
        self._queue_broadcast(self.table.put(_membership(scope, self.id), scope))
        for peer in sorted(members)[: self.options.fan_out]:
            self._send(peer, self._sync(peer, reply=True))

    def leave_scope(self, scope: str) -> None:
        """Leave a scope: drop its records locally, and delete this node's records on all nodes."""
        if scope not in self.scopes:
            return
        for record in self.table.everything({scope}):
            if record.scope == scope and record.owner == self.id and not record.is_tombstone:
                self.delete(record.key)
        self._send_table_updates()
        self.delete(_membership(scope, self.id))
        self.scopes.discard(scope)
        self._table_broadcasts.pop(scope, None)
        self.table.drop_scope(scope)

    def members_of(self, scope: str) -> set[NodeId]:
        """Return the live nodes that are in a scope, according to the local table."""
        return {
            node for node in self.alive() if self.table.get(_membership(scope, node)) is not None
        }

    def take(self) -> tuple[list[tuple[NodeId, Message]], list[Change]]:
        """Return and clear the outgoing messages and the membership changes."""
        out, changes = self._out, self._changes
        if out or changes:
            self._out, self._changes = [], []
        return out, changes

    def alive(self) -> list[NodeId]:
        """Return the nodes that are alive or suspect, including this one."""
        return sorted(m.id for m in self.members.values() if m.status <= Status.SUSPECT)

    # -- time --------------------------------------------------

    def tick(self) -> None:
        """Advance the timers by one tick."""
        self._ticks += 1
        options = self.options
        if self._suspects:
            self._expire_suspects()
        if self._ticks % options.table_ticks == 0:
            self._send_table_updates()
        phase = (self._ticks + self._phase) % options.period_ticks
        if phase == 0:
            self._start_period()
        elif phase == options.ping_ticks:
            self._probe_indirectly()

    def _start_period(self) -> None:
        if self._probing is not None:
            target, _, acked = self._probing
            self._probing = None
            member = self.members[target]
            if not acked and member.status is Status.ALIVE:
                self._update_member(member._replace(status=Status.SUSPECT))
        self._relays.clear()
        period = self._ticks // self.options.period_ticks
        if (period + self.id) % self.options.sync_periods == 0:
            # Include one dead node: after a partition, each side has declared the other dead.
            dead = sorted(m.id for m in self.members.values() if m.status is Status.DEAD)
            for peer in self._random_peers(1) + ([self._rng.choice(dead)] if dead else []):
                self._send(peer, self._sync(peer, reply=True))
            self.table.reap(
                self._ticks - self.options.tombstone_periods * self.options.period_ticks
            )
        next_target = self._next_target()
        if next_target is not None:
            self._number += 1
            self._probing = (next_target, self._number, False)
            self._ping(next_target, self._number)

    def _probe_indirectly(self) -> None:
        if self._probing is None or self._probing[2]:
            return
        target, number, _ = self._probing
        for helper in self._random_peers(self.options.helpers, without=target):
            self._send(helper, PingRequest(self.id, number, target, self._piggyback()))

    def _next_target(self) -> NodeId | None:
        """Return the next node to probe, in shuffled round-robin: detection takes at most 2n - 1
        periods (4.3).
        """
        while True:
            if not self._order:
                self._order = [node for node in self.alive() if node != self.id]
                if not self._order:
                    return None
                self._rng.shuffle(self._order)
            target = self._order.pop()
            if self.members[target].status <= Status.SUSPECT:
                return target

    def _expire_suspects(self) -> None:
        for node in [node for node, until in self._suspects.items() if until <= self._ticks]:
            member = self.members[node]
            if member.status is Status.SUSPECT:
                self._update_member(member._replace(status=Status.DEAD))

    # -- messages --------------------------------------------------

    def receive(self, message: Message) -> None:
        """Handle an incoming message. Raises InvalidParameter for an unknown type."""
        handler = _HANDLERS.get(type(message))
        if handler is None:
            raise InvalidParameter(
                f"node {self.id} received a message of unknown type: {message!r}"
            )
        handler(self, message)

    def _on_ping(self, message: Ping) -> None:
        self._merge_members(message.rumours)
        self._send(message.sender, Ack(self.id, message.number, self._piggyback(message.sender)))

    def _on_ping_request(self, message: PingRequest) -> None:
        self._merge_members(message.rumours)
        self._number += 1
        self._relays[self._number] = (message.sender, message.number)
        self._ping(message.target, self._number)

    def _on_ack(self, message: Ack) -> None:
        self._merge_members(message.rumours)
        relay = self._relays.pop(message.number, None)
        if relay is not None:
            self._send(relay[0], Ack(self.id, relay[1], self._piggyback()))
        elif self._probing is not None and self._probing[1] == message.number:
            self._probing = (self._probing[0], message.number, True)

    def _on_sync(self, message: Sync) -> None:
        self._merge_members(message.members)
        self._merge_records(message.records)
        if message.reply:
            self._send(message.sender, self._sync(message.sender, reply=False))

    def _on_records(self, message: Records) -> None:
        self._merge_records(message.records)

    # -- dissemination --------------------------------------------------

    def _merge_members(self, rumours: Iterable[Member]) -> None:
        for rumour in rumours:
            if rumour.id == self.id:
                self._refute(rumour)
            elif rumour.overrides(self.members.get(rumour.id)):
                self._update_member(rumour)

    def _refute(self, rumour: Member) -> None:
        """Refute a suspicion about this node by raising its incarnation, which no other node may do
        (4.2).
        """
        local = self.members[self.id]
        if rumour.overrides(local) and local.status is Status.ALIVE:
            self._update_member(Member(self.id, rumour.incarnation + 1, Status.ALIVE))

    def _update_member(self, rumour: Member) -> None:
        node = rumour.id
        previous = self.members.get(node)
        self.members[node] = rumour
        self._rumours.add(node, rumour)
        before = previous.status if previous is not None else None
        if before is not rumour.status:
            self._changes.append(Change(node, before, rumour.status))
        if rumour.status is Status.SUSPECT:
            timeout_periods = retransmit_limit(len(self.members), self.options.suspicion_periods)
            self._suspects[node] = self._ticks + timeout_periods * self.options.period_ticks
        else:
            self._suspects.pop(node, None)
        if rumour.status >= Status.DEAD:
            self.table.evict_owner(node)
        elif node != self.id and (before is None or before >= Status.DEAD):
            # A new member gets a random position in the probe order (4.3).
            self._order.insert(self._rng.randrange(len(self._order) + 1), node)

    def _piggyback(self, recipient: NodeId | None = None) -> tuple[Member, ...]:
        limit = retransmit_limit(len(self.members), self.options.tell_factor)
        updates = self._rumours.next(self.options.rumours_per_message, limit)
        if recipient is not None and recipient in self._suspects:
            updates = (self.members[recipient], *updates)  # so that the suspect can refute it
        return updates

    def _queue_broadcast(self, record: GossipRecord) -> None:
        self._table_broadcasts.setdefault(record.scope, BroadcastQueue()).add(record.key, record)

    def _send_table_updates(self) -> None:
        for scope, rumours in self._table_broadcasts.items():
            if not len(rumours):
                continue
            if scope:
                members = sorted(self.members_of(scope) - {self.id})
                self._rng.shuffle(members)
                peers, size = members[: self.options.fan_out], len(members) + 1
            else:
                peers, size = self._random_peers(self.options.fan_out), len(self.members)
            limit = retransmit_limit(size, self.options.tell_factor)
            records = rumours.next(self.options.records_per_message, limit)
            for peer in peers:
                self._send(peer, Records(self.id, records))

    def _merge_records(self, records: Iterable[GossipRecord]) -> None:
        for_us = [r for r in records if not r.scope or r.scope in self.scopes]
        for record in self.table.merge_all(for_us, self._ticks):
            self._queue_broadcast(record)

    # -- helpers --------------------------------------------------

    def _ping(self, target: NodeId, number: int) -> None:
        self._send(target, Ping(self.id, number, self._piggyback(target)))

    def _sync(self, peer: NodeId, *, reply: bool) -> Sync:
        shared = {scope for scope in self.scopes if self.table.get(_membership(scope, peer))}
        records = self.table.everything(shared)
        return Sync(self.id, tuple(self.members.values()), records, reply)

    def _random_peers(self, count: int, without: NodeId = 0) -> list[NodeId]:
        """Return up to `count` random live peers, by sampling, which avoids sorting a large member
        list.
        """
        node_ids = list(self.members)
        peers: list[NodeId] = []
        for _ in range(count * 4):
            node = self._rng.choice(node_ids)
            usable = node not in (self.id, without) and node not in peers
            if usable and self.members[node].status <= Status.SUSPECT:
                peers.append(node)
                if len(peers) == count:
                    break
        return peers

    def _send(self, to: NodeId, message: Message) -> None:
        self._out.append((to, message))


def _membership(scope: str, node: NodeId) -> str:
    """Return the key of the record that marks a node as a member of a scope."""
    return f"scope/{scope}/{node}"


_HANDLERS: dict[type, Callable[[Gossip, Any], None]] = {
    Ping: Gossip._on_ping,
    PingRequest: Gossip._on_ping_request,
    Ack: Gossip._on_ack,
    Sync: Gossip._on_sync,
    Records: Gossip._on_records,
}
