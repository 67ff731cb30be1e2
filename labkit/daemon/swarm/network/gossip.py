"""Gossip between swarm nodes about overlay endpoints (libnetwork's NetworkDB).

Managers send each node the endpoints, which is fast while they are available. As in Docker, nodes
also gossip on UDP port 7946, encrypted with a swarm-wide key. So an exited task leaves DNS and load
balancing even without a leader, a node cut off from the managers still gets updates, and a dead
node receives no more traffic.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import logging
import random
import socket
import time
from collections.abc import Callable, Mapping
from ipaddress import IPv4Address
from typing import TYPE_CHECKING, Any

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import LabkitError
from labkit.base.tasks import supervise
from labkit.base.types import Json
from labkit.cluster.gossip import Gossip, GossipOptions, Status
from labkit.cluster.gossip.datagrams import pack, unpack
from labkit.cluster.swarm.endpoints import local_endpoint_records, merge_gossip
from labkit.host.network.namespaces import NamespaceWorker

if TYPE_CHECKING:
    from labkit.host.isolation.spec import HostNamespaces


_LOG = logging.getLogger("labkit.agents")
PORT = 7946
_TICK_S = 0.1
_IDLE_POLL_S = 1.0
_LEAVE_DELAY_S = 10.0
"""How long a node keeps gossiping about a network after its last task has left it."""
_OPTIONS = GossipOptions(sync_periods=10)
"""With a lab's few nodes, a full sync every ten seconds is cheap and repairs lost updates."""


class EndpointGossip:
    """The endpoint gossip of one node, whose underlay address is `address`."""

    def __init__(
        self,
        host: HostNamespaces | None,
        address: str,
        heard: Callable[[], None],
    ) -> None:
        """Create the gossip; `heard` is called when the result of `overlays()` may have changed."""
        self._host = host
        self._address = address
        self._on_change = heard
        self._gossip = Gossip(int(IPv4Address(address)), random.SystemRandom(), _OPTIONS)
        self._ciphers: dict[int, AesGcm] = {}
        self._assigned: Json = {}
        self._at = (0, 0)
        self._own_entries: dict[str, tuple[str, Json]] = {}
        """The entries that this node publishes: network and value by key."""
        self._ended: set[str] = set()
        self._left: dict[str, float] = {}
        """Networks that this node has left, with the time until which it announces that."""
        self._dead_nodes: frozenset[str] = frozenset()
        self._seen_changes = 0
        self._last_error = ""
        self._transport: asyncio.DatagramTransport | None = None
        self._working: asyncio.Task[None] | None = None

    # -- local state --------------------------------------------------

    def trust(self, keys: Mapping[str, str]) -> None:
        """Set the swarm's gossip encryption keys, given in base64 by epoch."""
        self._ciphers = {int(epoch): AesGcm(base64.b64decode(key)) for epoch, key in keys.items()}

    def hold(self, overlays: Json, at: tuple[int, int]) -> None:
        """Set the overlays that the managers sent at a given term and revision."""
        self._assigned, self._at = overlays, at
        self._ended &= _tasks(overlays)
        self._publish_entries()
        if self._working is None and overlays and self._host is not None:
            self._working = supervise(f"gossip {self._address}", self._gossip_loop)

    def ended(self, task: str) -> None:
        """Announce that a local task has exited, before the managers learn of it."""
        if task in _tasks(self._assigned):
            self._ended.add(task)
            self._publish_entries()
            self._on_change()

    def begun(self, task: str) -> None:
        """Announce that an exited container is running again."""
        if task in self._ended:
            self._ended.discard(task)
            self._publish_entries()
            self._on_change()

    def overlays(self) -> Json:
        """Return the overlays from the managers, updated with newer gossip."""
        entries = {
            entry.key: entry.value for entry in self._gossip.table.everything() if entry.scope
        }
        return merge_gossip(self._assigned, self._at, entries, self._dead_nodes)

    def _publish_entries(self) -> None:
        """Recompute this node's entries and publish exactly those."""
        gossip, before = self._gossip, self._own_entries
        self._own_entries = {}
        for entry in local_endpoint_records(self._assigned, self._address, self._at, self._ended):
            _, old = before.get(entry.key, ("", {}))
            # An entry whose content is unchanged keeps its old revision.
            is_same = old and {**entry.value, "at": old["at"]} == old
            self._own_entries[entry.key] = entry.network, old if is_same else entry.value
        until = time.monotonic() + _LEAVE_DELAY_S
        for network in gossip.scopes - set(self._assigned):
            self._left.setdefault(network, until)
        for network in self._assigned:
            self._left.pop(network, None)
            gossip.enter(network)
        self._repair_own_entries()

    def _repair_own_entries(self) -> None:
        """Overwrite or delete stale entries that peers retain from before this node restarted."""
        table = self._gossip.table
        for key, (network, value) in self._own_entries.items():
            if table.get(key) != value:
                self._gossip.put(key, value, network)
        for entry in table.everything(self._gossip.scopes):
            is_own = entry.owner == self._gossip.id and entry.scope and not entry.is_tombstone
            if is_own and entry.key not in self._own_entries:
                self._gossip.delete(entry.key)

    # -- messages --------------------------------------------------

    async def _gossip_loop(self) -> None:
        ticks = 0
        while True:
            now = time.monotonic()
            for network in [name for name, until in self._left.items() if until < now]:
                del self._left[network]
                self._gossip.leave_scope(network)
            hosts = {
                host for overlay in self._assigned.values() for host in overlay["peers"].values()
            }
            has_peers = hosts or self._left
            if not has_peers or (self._transport is None and not await self._listen()):
                await asyncio.sleep(_IDLE_POLL_S)
                continue
            await asyncio.sleep(_TICK_S)
            ticks += 1
            self._gossip.tick()
            if ticks % _OPTIONS.period_ticks == 0:
                alive = self._gossip.alive()
                unjoined = {int(IPv4Address(host)) for host in hosts} - set(alive)
                self._gossip.join(sorted(unjoined)[: _OPTIONS.fan_out])
            self._flush()

    async def _listen(self) -> bool:
        """Start listening; return False while the host has no underlay address."""
        assert self._host is not None
        try:
            sock = await asyncio.to_thread(NamespaceWorker.run_nowait, self._host.net, self._open)
        except OSError as error:
            if str(error) != self._last_error:
                _LOG.warning("%s cannot listen for gossip: %s", self._address, error)
            self._last_error = str(error)
            return False
        self._transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: _GossipProtocol(self._handle_datagram), sock=sock
        )
        return True

    def _open(self) -> socket.socket:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            sock.setblocking(False)
            sock.bind((self._address, PORT))
        except OSError:
            sock.close()
            raise
        return sock

    def _flush(self) -> None:
        """Send pending messages and report any change of the table or the membership."""
        gossip = self._gossip
        out, _ = gossip.take()
        if self._ciphers and self._transport is not None:
            # The middle of the three keys is current; the others allow for clock skew.
            cipher = self._ciphers[sorted(self._ciphers)[len(self._ciphers) // 2]]
            for node, message in out:
                for datagram in pack(message):
                    self._transport.sendto(cipher.seal(datagram), (str(IPv4Address(node)), PORT))
        # Managers mark a node down only after three missed heartbeats; avoid it until then.
        dead = (member.id for member in gossip.members.values() if member.status is Status.DEAD)
        dead_nodes = frozenset(str(IPv4Address(node)) for node in dead)
        if gossip.table.changes != self._seen_changes or dead_nodes != self._dead_nodes:
            self._repair_own_entries()
            self._seen_changes, self._dead_nodes = gossip.table.changes, dead_nodes
            self._on_change()

    def _handle_datagram(self, data: bytes, source: str) -> None:
        # The sender's clock may have selected another of the keys.
        for cipher in self._ciphers.values():
            with contextlib.suppress(LabkitError):
                message = unpack(cipher.open(data))
                if message.sender == int(IPv4Address(source)):  # reject a forged sender
                    self._gossip.receive(message)
                    self._flush()
                return

    async def close(self) -> None:
        """Stop gossiping and close the socket."""
        working, self._working = self._working, None
        if working is not None:
            working.cancel()
            await asyncio.gather(working, return_exceptions=True)
        if self._transport is not None:
            self._transport.close()
            self._transport = None


def _tasks(overlays: Json) -> set[str]:
    return {task for overlay in overlays.values() for task, _ in overlay.get("tasks", {}).values()}


class _GossipProtocol(asyncio.DatagramProtocol):
    """A datagram receiver. Send errors are ignored: failure detection uses missing replies."""

    def __init__(self, hear: Callable[[bytes, str], None]) -> None:
        self._handle_datagram = hear

    def datagram_received(self, data: bytes, source: tuple[str | Any, int]) -> None:
        """Pass a datagram and its source address to the callback."""
        self._handle_datagram(data, source[0])
