"""All members of one cluster's store: lifecycle, membership changes and status.

The store's directory holds members.json (members and clock), key (the encryption key) and, for each
member, NAME/raft.sqlite with its snapshots, disk.json and peers.json. Reopening it restores the
members, even after kill -9.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import random
import secrets
import shutil
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any, Self

from labkit.base.environment.interfaces import Cipher
from labkit.base.environment.real.addresses import UnixAddress
from labkit.base.environment.real.cipher import AesGcm
from labkit.base.environment.real.transport import PeerAddress
from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
)
from labkit.base.types import JsonDict
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import Config
from labkit.cluster.store.state_machine import Capture
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.controlplane.members.keys import read_key, read_or_create_key, write_key
from labkit.daemon.controlplane.members.link_faults import LinkFaults
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.controlplane.members.settings import (
    MemberEnvironment,
    settings_for,
)
from labkit.daemon.controlplane.members.status import rows_of, status_of
from labkit.daemon.controlplane.members.storage import seed_storage
from labkit.daemon.controlplane.members.store import MemberStore
from labkit.daemon.controlplane.members.trace import Recorder
from labkit.daemon.controlplane.members.voters import Voters

_LOG = logging.getLogger("labkit.store")

MEMBERS_MAX = 9
_CONNECT_TIMEOUT_S = 3.0
_PAUSE_S = 0.02
_ID_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
PlaceOf = Callable[[str, str], PeerAddress]
"""A function giving the second member's address as seen from the first (equal: listen address)."""


def cluster_id() -> str:
    """Return a random ID of 25 base-36 digits, like those of Swarm objects."""
    return "".join(secrets.choice(_ID_DIGITS) for _ in range(25))


class Members:
    """The store members in this process. Use it as `async with Members(…) as members:`.

    `names` are the initial members of a new store; the first becomes leader at once. `place_of`
    gives their addresses, by default Unix sockets in `run`. A new store saves `notes` in its record
    and starts from `state`. With `lock`, opening the store requires the same key. The `held`
    members start only with `start_member`.
    """

    def __init__(
        self,
        folder: Path,
        names: Sequence[str] = ("manager-1",),
        *,
        run: Path | None = None,
        place_of: PlaceOf | None = None,
        clock: str = "fast",
        link_faults: LinkFaults | None = None,
        lock: Cipher | None = None,
        notes: Mapping[str, Any] | None = None,
        state: Capture | None = None,
        held: Collection[str] = (),
    ) -> None:
        """Read or create the store's record.

        Raises InvalidParameter for an invalid member count or clock, Conflict for an unreadable
        record.
        """
        self.folder = folder
        stored = self.found_in(folder)
        self.is_new = stored is None
        self.record: JsonDict = (
            stored if stored is not None else {**(notes or {}), **_record(names, clock)}
        )
        self.settings = settings_for(str(self.record["clock"]))
        self.names = {int(n): str(name) for n, name in self.record["managers"].items()}
        self._all_names = dict(self.names)
        """Those of `members` and of `removed`."""
        self.held = held
        self.recorder = Recorder(self._meta())
        self.link_faults = link_faults if link_faults is not None else LinkFaults(random.Random())  # noqa: S311
        self.members: dict[int, Member] = {}
        self.removed: dict[int, Member] = {}
        """Former members that still run, because the news has not reached them. See `discard`."""
        self._voters = Voters(self.members, lambda: self.settings.tick_s)
        self._stores: dict[int, MemberStore] = {}
        self._lock = lock
        self._state = state
        self._cipher: Cipher | None = None
        run = run if run is not None else folder
        self._has_places = place_of is not None
        self._place_of = place_of or (lambda _, target: UnixAddress(run / f".{target}.raft"))
        self._executor = ThreadPoolExecutor(MEMBERS_MAX, "store-disk")
        self._membership_lock = asyncio.Lock()

    def _meta(self) -> JsonDict:
        options = self.settings.options
        return {
            "swarm": self.record["id"],
            "names": {str(number): name for number, name in self._all_names.items()},
            "clock": self.record["clock"],
            "tick_ns": int(self.settings.tick_s * 1e9),
            "election_ticks": options.election_ticks,
            "heartbeat_ticks": options.heartbeat_ticks,
        }

    # -- lifecycle --------------------------------------------------

    @staticmethod
    def found_in(folder: Path) -> JsonDict | None:
        """Return the record of the store in a directory, or None. Raises Conflict if it is
        damaged.
        """
        path = folder / "members.json"
        try:
            record: JsonDict = json.loads(path.read_text())
            return {**record, "managers": dict(record["managers"]), "clock": str(record["clock"])}
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Conflict(f"cannot read {path}: {error}") from None

    async def __aenter__(self) -> Self:
        await self.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def open(self) -> None:
        """Start the members and elect a leader at once, since no other leader can exist.

        A member's startup failure appears in the status and is raised only if all fail. Members
        with their own addresses may start later, with their nodes: call `start_member`, then
        `elect`.
        """
        await asyncio.to_thread(self.folder.mkdir, mode=0o700, parents=True, exist_ok=True)
        if self.is_new:
            await asyncio.to_thread(read_or_create_key, self.folder / "key", self._lock)
        cipher = self._cipher = AesGcm(await self._read_key())
        if self.is_new:
            if self._state is not None:  # before the record marks the store as complete
                await asyncio.to_thread(self._begin_with, self._state, cipher)
            self._save_record()
        config = Config(frozenset(self.names))
        for number in self.names:
            self._create_member(number, config)
        for member in self.members.values():
            if member.name not in self.held:
                await self.start_member(member)
            if not member.up:  # it records no event until it starts, but is still a member
                self.recorder.trace.set_initial_state(member.number, member.state())
        if not self._has_places and not any(member.up for member in self.members.values()):
            failures = [m.failure for m in self.members.values() if m.failure is not None]
            await self.close()
            raise failures[0]
        await self.elect()

    async def _read_key(self) -> bytes:
        path = self.folder / "key"
        key = await asyncio.to_thread(read_key, path, self._lock)
        if key is None:
            raise Conflict(f"cannot open the store: {path} is missing", hint="labkit repair")
        return key

    def _begin_with(self, state: Capture, cipher: Cipher) -> None:
        for name in self.names.values():
            seed_storage(self.folder / name, cipher, Config(frozenset(self.names)), state)

    def _create_member(self, number: int, config: Config) -> Member:
        name = self.names[number]
        addresses = {n: self._place_of(name, other) for n, other in self.names.items()}
        environment = MemberEnvironment(
            str(self.record["id"]),
            self._all_names,
            addresses,
            self.link_faults,
            self._executor,
            self.recorder,
        )
        member = self.members[number] = Member(
            number,
            environment,
            config,
            self.settings,
            folder=self.folder / name,
            cipher=self._cipher,
        )
        return member

    async def elect(self) -> None:
        """Start an election at once, after all members were down.

        The member with the most up-to-date log campaigns as soon as it is connected, just as
        `docker swarm init` makes the first node the leader.
        """
        running = [member for member in self.members.values() if member.up]
        if not running:
            return
        first = max(running, key=lambda m: (m.node.log.last_term, m.node.log.last_index, -m.number))
        await self._wait_connected(first, [member for member in running if member is not first])
        if first.up:
            first.act(Node.campaign)

    async def _wait_connected(self, member: Member, others: Sequence[Member]) -> None:
        """Wait briefly until a member and the others are connected both ways.

        Earlier messages are lost, and resent only with the next heartbeat.
        """

        def are_connected() -> bool:
            return all(
                member.is_connected(other.number) and other.is_connected(member.number)
                for other in others
            )

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                while not are_connected():  # noqa: ASYNC110 - links have no event to wait on
                    await asyncio.sleep(_PAUSE_S)

    async def start_member(self, member: Member) -> None:
        """Start one member, recording any failure for the status."""
        try:
            await member.start()
        except (LabkitError, OSError) as error:
            member.failure = error if isinstance(error, LabkitError) else SystemFailure(str(error))
            _LOG.error("cannot start %s: %s", member.name, error)

    async def close(self) -> None:
        """Stop all members and keep their state on disk."""
        for store in self._stores.values():
            await store.close()
        for member in self.everyone.values():
            member.crash()
        await asyncio.to_thread(self._executor.shutdown)

    async def remove(self) -> None:
        """Stop the store and delete its state."""
        await self.close()
        await asyncio.to_thread(shutil.rmtree, self.folder, ignore_errors=True)

    def set_clock(self, clock: str) -> None:
        """Switch between Docker's timings and the fast ones for lessons, persistently."""
        settings = replace(settings_for(clock), snapshot_entries=self.settings.snapshot_entries)
        self.record["clock"] = clock
        self._save_record()
        self.settings = settings
        for member in self.everyone.values():
            member.settings = settings
        self.recorder.update_meta(self._meta())
        self.recorder.note(f"the clock is {clock}: a tick is {settings.tick_s:g} s")

    def set_snapshot_interval(self, entries: int) -> None:
        """Make each member take a snapshot after this many log entries at the latest."""
        self.settings = replace(self.settings, snapshot_entries=entries)
        for member in self.members.values():
            member.settings = replace(member.settings, snapshot_entries=entries)

    def _save_record(self) -> None:
        self.record["managers"] = {str(number): name for number, name in self.names.items()}
        write_json(self.folder / "members.json", self.record)

    # -- lookup --------------------------------------------------

    @property
    def everyone(self) -> dict[int, Member]:
        """The members, and the removed ones that still run."""
        return self.members | self.removed

    def store(self, name: str = "") -> MemberStore:
        """Return the Store served by a member, by default the first. Raises NotFound."""
        member = self.named(name) if name else self.members[min(self.members)]
        if member.number not in self._stores:
            self._stores[member.number] = MemberStore(member)
        return self._stores[member.number]

    def named(self, name: str) -> Member:
        """Return the member with this name. Raises NotFound."""
        for member in self.everyone.values():
            if member.name == name:
                return member
        raise NotFound(
            f"{name} is no manager of this swarm", hint=f"one of: {', '.join(self.names.values())}"
        )

    def leader(self) -> Member | None:
        """Return the running leader with the highest term, if any."""
        return self._voters.leader()

    # -- membership --------------------------------------------------------------------------------

    async def add(self, name: str) -> Member:
        """Add a member as a learner, and promote it to voter once it has caught up.

        Raises Conflict if the name is taken. Raises Unavailable without a leader, and rolls back.
        """
        async with self._membership_lock:
            if name in self.names.values():
                raise Conflict(f"{name} is a member already")
            if len(self.names) >= MEMBERS_MAX:
                raise InvalidParameter(f"a store has at most {MEMBERS_MAX} members")
            leader = self._voters.need_leader()
            await self.discard(name)
            number = max(*self._all_names, int(self.record.get("last", 0))) + 1
            self.record["last"] = number  # member IDs are never reused
            self.names[number] = self._all_names[number] = name
            self.recorder.update_meta(self._meta())  # the Raft view acts on members by name
            self._save_record()
            # The new member starts as a learner, with the others as voters.
            config = leader.node.config
            member = self._create_member(
                number, Config(config.voters, frozenset(), frozenset((number,)))
            )
            try:
                await member.start()
                for other in self.members.values():
                    if other is not member:
                        other.met(number, self._place_of(other.name, name))
                await self._wait_connected(leader, [member])
                await self._voters.change(lambda v, learners: (v, learners | {number}))
                await self._voters.catch_up(member)
                await self._voters.change(lambda v, learners: (v | {number}, learners - {number}))
            except BaseException:
                await self._remove_from_config(number)
                await self.discard(name)
                raise
            return member

    async def drop(self, name: str) -> None:
        """Remove a member. Its data is deleted, unless it runs on unaware: see `removed`.

        Raises NotFound, Conflict for the last member, or Unavailable without a quorum.
        """
        async with self._membership_lock:
            member = self.named(name)
            if len(self.members) == 1:
                raise Conflict(f"{name} is the last member", hint="labkit swarm down")
            if self._voters.leader() is member:
                # The successor's first messages to the other followers must not be lost.
                others = [peer for peer in self.members.values() if peer.up and peer is not member]
                await asyncio.gather(
                    *(self._wait_connected(peer, others[n + 1 :]) for n, peer in enumerate(others))
                )
            await self._voters.transfer_leadership(member)
            await self._remove_from_config(member.number)

    async def _remove_from_config(self, number: int) -> None:
        await self._voters.change(lambda v, learners: (v - {number}, learners - {number}))
        await self._remove_from_record(number)

    async def _remove_from_record(self, number: int) -> None:
        member = self.removed[number] = self.members.pop(number)
        name = self.names.pop(number)
        self._save_record()
        if member.up:
            self.recorder.record("remove", number, state={"removed": True})
        for other in self.members.values():
            if other.up and number not in other.node.config.voters:  # its own log says so
                other.part(number)
        if not member.up or number not in member.node.config.voters:
            await self.discard(name)

    async def discard(self, name: str) -> None:
        """Stop a removed member and delete its data. A current member is left alone."""
        if name in self.names.values():
            return
        for number, member in list(self.removed.items()):
            if member.name == name:
                del self.removed[number]
                store = self._stores.pop(number, None)
                if store is not None:
                    await store.close()
                self.recorder.record("remove", number, state={"left": True})
                member.crash()
                del self._all_names[number]
                for other in self.members.values():
                    other.part(number)
        await asyncio.to_thread(shutil.rmtree, self.folder / name, ignore_errors=True)

    async def alone(self, name: str) -> None:
        """Make a member the only one, after a permanent loss of quorum (`--force-new-cluster`).

        Entries that only the others had are lost. Raises NotFound, Conflict for a removed member,
        or the member's startup error.
        """
        async with self._membership_lock:
            member = self.named(name)
            if member.number in self.removed:
                raise Conflict(
                    f"cannot force a new cluster on {name}: the other managers have removed it, "
                    "and the lab stores only their cluster",
                    hint="docker swarm leave --force, then docker swarm init",
                )
            for number in [number for number in self.members if number != member.number]:
                await self._remove_from_record(number)
            member.crash()
            await member.go_alone()
            await member.start()
            member.act(Node.campaign)

    async def set_unlock_key(self, lock: Cipher | None) -> None:
        """Set the key needed to open the store, or remove it with None."""
        async with self._membership_lock:
            await asyncio.to_thread(write_key, self.folder / "key", await self._read_key(), lock)
            self._lock = lock

    # -- status --------------------------------------------------

    def status(self) -> JsonDict:
        """Return the store's size, clock, quorum, leader and the status of each member."""
        status = status_of(self.record, self.settings, self.members, self.leader())
        status["removed"] = [
            {"name": member.name, "leads": member.leads} for member in self.removed.values()
        ]
        return status

    def table(self) -> list[JsonDict]:
        """Return the rows of `%lab raft`."""
        return rows_of(self.everyone)


def _record(names: Sequence[str], clock: str) -> JsonDict:
    if not 1 <= len(names) <= MEMBERS_MAX:
        raise InvalidParameter(
            f"a swarm has 1 to {MEMBERS_MAX} managers, not {len(names)}",
            hint="use 3 or 5: an even number tolerates no more failures than the odd "
            "number below it",
        )
    managers = {str(number): name for number, name in enumerate(names, 1)}
    return {"id": cluster_id(), "clock": clock, "managers": managers}
