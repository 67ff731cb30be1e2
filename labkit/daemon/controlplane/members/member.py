"""One member of a replicated store, running in real time.

It follows the same order as the simulation (cluster/raft_simulation/server.py): write, sync, send,
then apply. Disk work runs in threads, everything else on the event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from labkit.base.environment.interfaces import Cipher
from labkit.base.environment.real.transport import PeerAddress, Transport
from labkit.base.errors import LabkitError, SystemFailure, Unavailable
from labkit.base.types import JsonDict
from labkit.cluster.raft.effects import Effects
from labkit.cluster.raft.encoding import decode, encode_body, encode_numbered
from labkit.cluster.raft.errors import BadMessage, InvariantViolated
from labkit.cluster.raft.journal import Recovered
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.status import picture
from labkit.cluster.raft.types import NO_NODE, Config, Message, Role
from labkit.cluster.store.codec import Group
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.store.replica import Replica
from labkit.cluster.store.state_machine import Machine
from labkit.daemon.controlplane.members import forwarding
from labkit.daemon.controlplane.members.admission import REMOVED, Admission
from labkit.daemon.controlplane.members.calls import PeerCalls, is_call
from labkit.daemon.controlplane.members.disk_identity import DiskIdentity
from labkit.daemon.controlplane.members.persistence import Batches, Compaction, DiskWorker
from labkit.daemon.controlplane.members.requests import Answers, PendingRequests, Requests
from labkit.daemon.controlplane.members.settings import MemberEnvironment, MemberSettings
from labkit.daemon.controlplane.members.storage import Storage, force_single_voter
from labkit.daemon.controlplane.members.ticker import Ticker
from labkit.daemon.controlplane.members.trace import Recording
from labkit.daemon.controlplane.watchers import Watchers

_LOG = logging.getLogger("labkit.store")
_SHOWN_ENTRIES = 64
_UNREACHABLE_TICKS = 4
_UNREACHABLE_S = 1.0
"""A peer is unreachable once it has been silent for both of these."""


class Member:
    """One Raft member with its storage and transport. `start` recovers it; `crash` stops it."""

    def __init__(
        self,
        number: int,
        around: MemberEnvironment,
        first: Config,
        settings: MemberSettings,
        *,
        folder: Path | None,
        cipher: Cipher | None = None,
    ) -> None:
        """Create the member; `first` is the configuration to use if none is on disk."""
        self.number = number
        self.settings = settings
        self.cipher = cipher
        self.up = False
        self.paused = False
        self.leads = False
        """True if this member is the leader and has applied all entries of earlier terms."""
        self.turned = asyncio.Event()
        """Set when `leads` changes; the waiter clears it."""
        self.expelled = asyncio.Event()
        """Set once a peer has answered that this member was removed."""
        self.speed = 1.0
        """The speed of its clock (`labkit chaos clock-skew`)."""
        self.failure: LabkitError | None = None
        """The error that stopped it, such as a full disk or a violated invariant."""
        self.gate = Admission(number, around)
        self.bad_messages = 0
        self.identity = DiskIdentity("", 0)
        self._environment = around
        self._first = first
        self._folder = folder
        self._storage: Storage | None = None
        self._disk = DiskWorker(around.executor)
        self._compaction = Compaction(around.executor)
        self._frames = 0
        self._recording = Recording(number, lambda: around.recorder, self.state)
        self._pending = PendingRequests()
        self._requests = Requests(self, self._pending, self._recording, self._do, self._post)
        self.calls = PeerCalls(number, self._post)
        self._silent_ticks: dict[int, int] = {}
        """The ticks since each peer's last frame. Unlike seconds, they exclude a suspend."""
        self._paused_frames: list[tuple[int, bytes]] = []
        self._ticker = Ticker(self, lambda: self._disk.delay_s())
        self._led = False
        self._known_leader = NO_NODE
        self._rng = random.Random()  # noqa: S311 - election timeouts, no secrets

    @property
    def name(self) -> str:
        """The member's name."""
        return self._environment.names.get(self.number, str(self.number))

    @property
    def keyspace(self) -> Keyspace:
        """The keyspace as applied on this member."""
        return self.replica.machine.keyspace

    # -- lifecycle --------------------------------------------------

    async def start(self) -> None:
        """Recover from disk, start listening and connect to the peers.

        Raises SystemFailure if the disk cannot be opened, or InvalidParameter for a wrong key or
        inconsistent contents.
        """
        assert not self.up
        self._loop = asyncio.get_running_loop()
        # A disk operation from before a crash may still be running.
        await self._disk.wait()
        await self._compaction.wait()
        self._disk = DiskWorker(self._environment.executor)
        self._compaction = Compaction(self._environment.executor)
        folder = self._folder
        if folder is not None:
            self._storage = await asyncio.to_thread(Storage, folder, self.cipher)
        try:
            self.gate.open(folder)
            await asyncio.to_thread(self._make_node)  # loading a large snapshot is slow
        except BaseException:
            self._close_storage()
            raise
        self.watchers = Watchers(self.keyspace)
        self._batches = Batches(self, self.replica, self._storage, self._disk, self._compaction)
        self.up, self.paused, self.failure = True, False, None
        self._transport = Transport(self._environment.places[self.number], self._hello(), self)
        try:
            await self._transport.open()
        except OSError as error:
            self._close("it cannot listen")
            raise SystemFailure(f"{self.name} cannot listen: {error.strerror or error}") from error
        for peer, address in self._environment.places.items():
            if peer != self.number:
                self._transport.add_peer(peer, address)
        self._ticker.start()
        self._recording.tell("boot")

    def _make_node(self) -> None:
        recovered = Recovered(None, None, [])
        self.identity = DiskIdentity("", 0)
        if self._storage is not None:
            recovered, self.identity = self._storage.found, self._storage.identity
        self.node = Node(
            self.number,
            self._first,
            self._rng,
            self.settings.options,
            hard_state=recovered.hard_state,
            snapshot=recovered.snapshot,
            entries=recovered.entries,
        )
        self.replica: Replica = Replica(self.node)
        if recovered.snapshot is not None:
            self._compaction.snapshot_bytes = len(recovered.snapshot.data)

    def _close_storage(self) -> None:
        storage, self._storage = self._storage, None
        if storage is not None:
            self._disk.end(storage.close)

    def met(self, peer: int, place: PeerAddress) -> None:
        """Add a peer with its address."""
        self._environment.places[peer] = place
        if self.up:
            self._transport.add_peer(peer, place)

    def part(self, peer: int) -> None:
        """Remove a peer."""
        self._environment.places.pop(peer, None)
        self.gate.forget(peer)
        if self.up:
            self._transport.remove_peer(peer)

    def _hello(self) -> JsonDict:
        return {
            "labkit": 1,
            "swarm": self._environment.cluster,
            "node": self.number,
            "disk": self.identity.name,
            "starts": self.identity.starts,
        }

    async def go_alone(self) -> None:
        """Make this stopped member the only voter."""
        assert not self.up
        await self._disk.wait()
        for peer in [peer for peer in self._environment.places if peer != self.number]:
            self.part(peer)
        self._first = Config(frozenset((self.number,)))
        if self._folder is not None:
            await asyncio.to_thread(force_single_voter, self._folder, self.cipher, self.number)

    def crash(self) -> None:
        """Stop at once, losing unsynced entries and notifying no peer."""
        if self.up:
            self._close("it has stopped")
            self._recording.tell("crash")

    def _close(self, reason: str) -> None:
        self.up = False
        self._batches.end()
        self._ticker.stop()
        self._transport.close()
        self._paused_frames.clear()
        self._silent_ticks.clear()
        self._update_leadership()
        self._pending.fail(f"{self.name} does not answer: {reason}")
        self.watchers.end(Unavailable(f"{self.name} closed the watch: {reason}"))
        self._compaction.end()
        self._close_storage()

    def pause(self) -> None:
        """Freeze like a suspended machine; connections stay open and frames queue up."""
        if self.up and not self.paused:
            self.paused = True
            self._ticker.pause()
            self._update_leadership()
            self._recording.tell("pause")

    def resume(self) -> None:
        """Resume, accounting for the time spent paused."""
        if not self.up or not self.paused:
            return
        self.paused = False
        self._ticker.resume()
        self._recording.tell("resume")
        queued, self._paused_frames = self._paused_frames, []
        for peer, payload in queued:
            with contextlib.suppress(LabkitError):
                self.arrived(peer, payload)
        self._batches.wake()

    def tick(self) -> None:
        """Advance the Raft clock by one tick."""
        for peer in self._silent_ticks:
            self._silent_ticks[peer] += 1
        self._do("tick", self.replica.tick)

    # -- messages ----------------------------------------------------------------------------------

    def introduced(self, hello: Mapping[str, Any]) -> int:
        """Validate a peer's handshake (TransportHandler). Raises LabkitError to reject it."""
        peer = self.gate.introduced(hello)
        self._silent_ticks[peer] = 0
        return peer

    def arrived(self, peer: int, payload: bytes) -> None:
        """Handle a frame (TransportHandler). Raises BadMessage if it is malformed."""
        if not self.up:
            return
        if self.paused:
            self._paused_frames.append((peer, payload))
            return
        self._silent_ticks[peer] = 0
        try:
            if is_call(payload):
                self.calls.receive(peer, payload)
                return
            if forwarding.is_forwarded(payload):
                self._requests.arrived(peer, forwarding.decode_forwarded(payload))
                return
            number, message = decode(payload)
            if message.sender != peer:
                raise BadMessage(f"node {peer} speaks for node {message.sender}")
            self._do(
                "deliver", partial(self.replica.receive, message), {"from": peer, "id": number}
            )
        except BadMessage:
            self.bad_messages += 1
            raise
        except InvariantViolated as error:
            # The peer violated an invariant: ignore the message and record the reason.
            self.gate.note(error.message)

    def refused(self, peer: int, reason: str) -> None:
        """Record that a peer rejected this member or was disconnected (TransportHandler)."""
        if reason == REMOVED:
            self.expelled.set()
        else:
            self.gate.note(f"{self._environment.names.get(peer, peer)}: {reason}")

    def _post(self, target: int, frame: bytes) -> None:
        self._post_after(self._delay(target), target, frame)

    def _post_after(self, delay: float | None, target: int, frame: bytes) -> None:
        if delay:
            self._loop.call_later(delay, self._send, target, frame)
        elif delay is not None:
            self._send(target, frame)

    def _send(self, target: int, frame: bytes) -> None:
        if self.up and not self._transport.send(target, frame):
            self.node.unreachable(target)

    def _delay(self, target: int) -> float | None:
        return self._environment.link_faults.fate(
            self.name, self._environment.names.get(target, "")
        )

    # -- requests --------------------------------------------------

    async def submit(self, group: Group) -> Answers:
        """Replicate a group and return its results once it is applied here.

        Raises the store's error, NotLeader (definite) on a follower, or OutcomeUnknown if the
        outcome is unknown.
        """
        return await self._requests.submit(group)

    async def forward(self, group: Group) -> Answers:
        """Replicate a group through the current leader.

        Raises like `submit`. A lost response never arrives, so retry after a timeout with the same
        group number.
        """
        return await self._requests.forward(group)

    async def confirm(self) -> None:
        """Wait until the local keyspace is at least as new as this call (ReadIndex, 6.4).

        Raises NotLeader if no leader is known, or OutcomeUnknown if the leader changed.
        """
        await self._requests.confirm()

    def is_connected(self, peer: int) -> bool:
        """Return whether a peer has accepted this member's connection."""
        return self.up and self._transport.is_connected(peer)

    def reachability_of(self, peer: int) -> str:
        """Return leader, reachable or unreachable, by the frames that have arrived here.

        Only a leader can tell the last two apart, because followers send nothing to each other.
        """
        if peer == self.node.leader:
            return "leader"
        limit = max(_UNREACHABLE_TICKS, _UNREACHABLE_S / self.settings.tick_s)
        responds = self.is_connected(peer) and self._silent_ticks.get(peer, limit) < limit
        return "reachable" if responds or peer == self.number else "unreachable"

    def act(self, action: Callable[[Node], Any]) -> Any:
        """Run an administrative action on the Raft node (transfer, change_members)."""
        return self._do("ask", partial(action, self.node))

    # -- effects -----------------------------------------------------------------------------------

    def _do(self, kind: str, action: Callable[[], Any], detail: JsonDict | None = None) -> Any:
        try:
            return action()
        finally:
            self._update_leadership()
            self._recording.tell(kind, detail)
            self._batches.wake()

    def _update_leadership(self) -> None:
        """Update `leads`, and fail pending requests if their leader was lost."""
        node = self.node
        leader = self.up and not self.paused and node.role is Role.LEADER
        if self._led and not leader:
            self._pending.fail(f"{self.name} does not lead any more")
        elif self._known_leader not in (NO_NODE, node.leader):
            # The old leader may never answer, and later reads queue behind the one sent to it.
            self._pending.fail(f"{self.name} has lost its leader")
        self._led, self._known_leader = leader, node.leader
        leads = leader and node.log.term_at(self.replica.applied) == node.term
        if leads != self.leads:
            self.leads = leads
            self.turned.set()

    def has_failed(self, error: BaseException | None) -> bool:
        """Stop the member and return True if `error` is not None."""
        if error is not None:
            self.failure = error if isinstance(error, LabkitError) else SystemFailure(str(error))
            _LOG.error("%s stops: %s", self.name, error)
            self.crash()
        return error is not None

    def deliver(self, messages: Iterable[tuple[int, Message]]) -> None:
        """Send messages, subject to the link faults."""
        last, body = None, b""
        for target, message in messages:
            self._frames += 1
            # A broadcast repeats one message, which is encoded once.
            if message != last:
                last, body = message, encode_body(message)
            frame = encode_numbered(self._frames, body)
            delay = self._delay(target)
            self._recording.record_message(target, self._frames, message, lost=delay is None)
            self._post_after(delay, target, frame)

    def synced(self) -> None:
        """Record that a batch is durable."""
        self._recording.tell("write")

    def apply(self, effects: Effects, state: Machine | None) -> None:
        """Apply committed entries, then notify watchers and pending requests."""
        replica = self.replica
        replies = replica.finish(effects, state)
        if replica.jumped:
            replica.jumped = False
            self.watchers.end(Unavailable(f"{self.name} was far behind", hint="watch again"))
            self.watchers = Watchers(self.keyspace)
        changes, replica.changes = replica.changes, []
        if changes:
            self.watchers.tell(changes)
        self._update_leadership()
        self._pending.answer(replies)
        if effects.committed:
            self._recording.tell("apply")

    # -- views --------------------------------------------------

    def state(self) -> JsonDict:
        """Return the member's state for the Raft view.

        `is_unread` says that its disk has not been read, so that its term and log are unknown.
        """
        if not hasattr(self, "node"):
            blank = Node(self.number, self._first, self._rng, self.settings.options)
            state = picture(blank, up=False, paused=False, applied=0, unsynced=0)
            return state | {"is_unread": True}
        state = picture(
            self.node,
            up=self.up,
            paused=self.paused,
            applied=self.replica.applied,
            unsynced=len(self.node.effects.entries),
            entries_max=_SHOWN_ENTRIES,
        )
        return state | {"is_unread": False}
