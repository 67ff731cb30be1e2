"""Client requests to one member: proposals, writes forwarded to the leader, and read barriers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Protocol

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.cluster.raft.node import Node
from labkit.cluster.raft.types import NO_NODE, Role
from labkit.cluster.store.codec import Group, pack_group
from labkit.cluster.store.errors import OutcomeUnknown
from labkit.cluster.store.interface import Written
from labkit.cluster.store.replica import Replica, Reply
from labkit.cluster.store.sessions import Answer
from labkit.daemon.controlplane.members import forwarding
from labkit.daemon.controlplane.members.trace import Recording

Answers = tuple[Written, ...]


class PendingRequests:
    """Pending requests by ID; IDs are never reused."""

    def __init__(self) -> None:
        self._last = 0
        self._waiting: dict[int, asyncio.Future[Answers]] = {}

    def open(self) -> tuple[int, asyncio.Future[Answers]]:
        """Return a new request's ID and the future for its result."""
        self._last += 1
        future: asyncio.Future[Answers] = asyncio.get_running_loop().create_future()
        self._waiting[self._last] = future
        return self._last, future

    def close(self, number: int) -> bool:
        """Abandon a request; return True if it was still pending."""
        return self._waiting.pop(number, None) is not None

    def answer(self, replies: Iterable[Reply]) -> None:
        """Resolve the requests that these replies belong to."""
        for number, answer in replies:
            assert isinstance(number, int)
            self.settle(number, answer)

    def settle(self, number: int, answer: Answer) -> None:
        """Resolve one request, unless it was abandoned."""
        future = self._waiting.pop(number, None)
        if future is None or future.done():
            return
        if isinstance(answer, LabkitError):
            future.set_exception(answer)
        else:
            future.set_result(answer)

    def fail(self, reason: str) -> None:
        """Fail all pending requests with OutcomeUnknown."""
        waiting, self._waiting = self._waiting, {}
        for future in waiting.values():
            if not future.done():
                future.set_exception(OutcomeUnknown(reason, hint="read, then decide"))


class Owner(Protocol):
    """The member interface that request handling needs."""

    up: bool
    paused: bool
    node: Node
    replica: Replica

    @property
    def name(self) -> str: ...


class Requests:
    """The request handler of one member; results arrive through `pending`."""

    def __init__(
        self,
        member: Owner,
        pending: PendingRequests,
        recording: Recording,
        do: Callable[[str, Callable[[], Any], JsonDict | None], Any],
        post: Callable[[int, bytes], None],
    ) -> None:
        """Create the handler; `do` runs an action and its effects, `post` sends a frame to
        a peer.
        """
        self._member = member
        self._pending = pending
        self._recording = recording
        self._do = do
        self._post = post

    async def submit(self, group: Group) -> Answers:
        """Propose a group on this member."""
        record = pack_group(group)
        detail = self._recording.proposed(group)
        return await self._request(
            "propose", lambda n: self._member.replica.submit(n, record), detail
        )

    async def forward(self, group: Group) -> Answers:
        """Propose a group through the current leader."""
        self._require_running()
        node = self._member.node
        leader = node.leader
        if node.role is Role.LEADER or leader == NO_NODE:
            return await self.submit(group)
        number, future = self._pending.open()
        try:
            self._post(leader, forwarding.encode_request(number, pack_group(group)))
            return await future
        finally:
            self._pending.close(number)

    def arrived(
        self, peer: int, found: forwarding.ForwardedWrite | forwarding.ForwardedResult
    ) -> None:
        """Handle a forwarded write, or the result of one."""
        if isinstance(found, forwarding.ForwardedResult):
            self._pending.settle(found.number, found.answer)
            return
        number, future = self._pending.open()

        def reply(done: asyncio.Future[Answers]) -> None:
            error = done.exception()
            answer = done.result() if error is None else error
            assert isinstance(answer, tuple | LabkitError)
            self._post(peer, forwarding.encode_result(found.number, answer))

        future.add_done_callback(reply)
        replica = self._member.replica
        try:
            self._do("propose", lambda: replica.submit(number, found.record), {"from": peer})
        except LabkitError as error:
            self._pending.settle(number, error)

    async def confirm(self) -> None:
        """Wait until the local keyspace is at least as new as this call."""
        await self._request("read", lambda n: self._member.replica.confirm(n), None)

    async def _request(
        self, kind: str, action: Callable[[int], None], detail: JsonDict | None
    ) -> Answers:
        self._require_running()
        number, future = self._pending.open()
        try:
            self._do(kind, partial(action, number), detail)
            return await future
        finally:
            if self._pending.close(number) and self._member.up:
                self._member.replica.give_up(number)

    def _require_running(self) -> None:
        if not self._member.up or self._member.paused:
            raise OutcomeUnknown(f"{self._member.name} does not answer", hint="ask another manager")
