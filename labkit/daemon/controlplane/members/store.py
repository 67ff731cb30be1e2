"""The Store interface served through one member of a replicated store, leader or follower.

Queued writes are proposed together as a group. An unanswered group is resent under the same number
through the current leader, and is applied only once.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, LabkitError, Unavailable
from labkit.cluster.store.codec import Group
from labkit.cluster.store.errors import is_definite
from labkit.cluster.store.interface import Batch, Changes, Page, Written
from labkit.cluster.store.keyspace import check
from labkit.daemon.controlplane.members.member import Member
from labkit.daemon.controlplane.members.requests import Answers

NO_LEADER = (
    "The swarm does not have a leader. It's possible that too few managers are online. "
    "Make sure more than half of the managers are online."
)
_REQUEST_TIMEOUT_S = 30.0
_GROUP_BYTES = 1_000_000
_GROUP_BATCHES = 100
"""A group is applied in one go, which should not take longer than a few milliseconds."""
_GROUPS_MAX = 4
"""The limit on groups in flight; the next group fills meanwhile."""
_TICKS = 20
"""Ticks before a group is resent. The timeout doubles each time, to allow for a slow disk."""
_PAUSE_S = 0.01
_PAUSE_S_MAX = 0.2
"""The back-off limit: a store may be without a quorum for days."""


class _Session:
    """A client session: numbered groups, each sent after the previous one was answered."""

    __slots__ = ("client", "number")

    def __init__(self) -> None:
        self.client, self.number = new_id()[:16], 0


class MemberStore:
    """The Store of one member, which stays usable across restarts of the member."""

    def __init__(self, member: Member, *, patience_s: float = _REQUEST_TIMEOUT_S) -> None:
        """Create the store; a request raises Unavailable after `patience_s` without a leader."""
        self.patience_s = patience_s
        self._member = member
        self._waiting: list[tuple[Batch, asyncio.Future[Written]]] = []
        self._sessions: list[_Session] = []
        self._in_flight: set[asyncio.Task[None]] = set()
        self._is_planned = False
        self._barrier: asyncio.Task[None] | None = None
        """The latest read barrier; the attribute below holds the one queued behind it."""
        self._next_barrier: asyncio.Task[None] | None = None

    async def close(self) -> None:
        """Cancel the writes in flight; their outcome is unknown."""
        in_flight = [*self._in_flight]
        for task in in_flight:
            task.cancel()
        await asyncio.gather(*in_flight, return_exceptions=True)

    # -- Store interface --------------------------------------------------

    async def write(self, *batches: Batch) -> list[Written]:
        """Write each batch atomically. Raises Unavailable without a leader; it may still apply."""
        for batch in batches:
            check(batch)
        loop = asyncio.get_running_loop()
        futures: list[asyncio.Future[Written]] = [loop.create_future() for _ in batches]
        self._waiting += zip(batches, futures, strict=True)
        self._schedule_flush()
        if len(futures) == 1:
            return [await futures[0]]
        return await asyncio.gather(*futures)

    async def read(self, span: str, at: int = 0, after: str = "", limit: int = 0) -> Page:
        """Return one page of a key range, linearizably unless `at` names a revision."""
        if not at or at > self._revision:
            await self.confirm()
        return self._member.keyspace.read(span, at, after, limit)

    async def watch(self, span: str, after: int) -> AsyncGenerator[Changes]:
        """Yield the changes after a revision as this member applies them."""
        if after > self._revision:
            await self.confirm()
        member = self._member
        if not member.up:
            raise Unavailable(f"{member.name} does not run", hint="watch through another manager")
        async with contextlib.aclosing(member.watchers.follow(span, after)) as stream:
            async for changes in stream:
                yield changes

    # -- leadership --------------------------------------------------

    @property
    def leads(self) -> bool:
        """Return whether this member is the leader, which is where controllers run."""
        return self._member.leads

    async def leadership(self) -> AsyncIterator[bool]:
        """Yield whether this member is the leader, now and on every change."""
        last_yielded: bool | None = None
        while True:
            leads = self._member.leads
            if leads != last_yielded:
                last_yielded = leads
                yield leads
                continue
            self._member.turned.clear()
            await self._member.turned.wait()

    # -- reading --------------------------------------------------

    @property
    def _revision(self) -> int:
        return self._member.keyspace.revision if self._member.up else 0

    async def confirm(self) -> None:
        """Wait until this member has applied every write acknowledged before the call.

        Calls made during a read barrier share the next one. Raises Unavailable.
        """
        if self._next_barrier is None:
            task = self._next_barrier = asyncio.create_task(self._confirm(self._barrier))
            # All callers may have left; retrieving the error keeps asyncio from logging it.
            task.add_done_callback(lambda done: done.cancelled() or done.exception())
        # One caller's cancellation must not cancel the barrier that the others share.
        await asyncio.shield(self._next_barrier)

    async def _confirm(self, earlier: asyncio.Task[None] | None) -> None:
        try:
            async with asyncio.timeout(self.patience_s):
                # The running barrier began before these calls, so it may miss writes that they must
                # see.
                if earlier is not None:
                    await asyncio.wait([earlier])
                self._barrier, self._next_barrier = self._next_barrier, None
                pause_s, attempt_timeout_s = _PAUSE_S, self._member.settings.tick_s * _TICKS
                while True:
                    try:
                        async with asyncio.timeout(attempt_timeout_s):
                            await self._member.confirm()
                            return
                    except TimeoutError:
                        attempt_timeout_s *= 2
                    except Unavailable:
                        pass
                    await asyncio.sleep(pause_s)
                    pause_s = min(pause_s * 1.5, _PAUSE_S_MAX)
        except TimeoutError:
            if self._next_barrier is asyncio.current_task():
                self._next_barrier = None
            raise Unavailable(NO_LEADER, hint="%lab raft shows who is up") from None

    # -- writing --------------------------------------------------

    def _schedule_flush(self) -> None:
        if not self._is_planned and self._waiting and len(self._in_flight) < _GROUPS_MAX:
            self._is_planned = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        self._is_planned = False
        self._waiting = [queued for queued in self._waiting if not queued[1].done()]
        size = count = 0
        for batch, _ in self._waiting:
            size += sum(len(op.value or b"") for op in batch.wishes)
            if count == _GROUP_BATCHES or (count and size > _GROUP_BYTES):
                break
            count += 1
        if not count:
            return
        writes, self._waiting = self._waiting[:count], self._waiting[count:]
        task = asyncio.create_task(self._commit_group(writes))
        self._in_flight.add(task)
        task.add_done_callback(self._on_group_done)
        self._schedule_flush()

    def _on_group_done(self, task: asyncio.Task[None]) -> None:
        self._in_flight.discard(task)
        self._schedule_flush()

    async def _commit_group(self, writes: list[tuple[Batch, asyncio.Future[Written]]]) -> None:
        session = self._sessions.pop() if self._sessions else _Session()
        session.number += 1
        group = Group(tuple(batch for batch, _ in writes), session.client, session.number)
        error: LabkitError
        try:
            async with asyncio.timeout(self.patience_s):
                answers = await self._propose_with_retry(group, writes)
        except TimeoutError:
            error = Unavailable(NO_LEADER, hint="%lab raft shows who is up")
        except LabkitError as failure:
            error = failure
        except asyncio.CancelledError:
            error = Unavailable("the store has stopped")
        else:
            # A session is reusable only if its last group was answered.
            self._sessions.append(session)
            for (_, future), answer in zip(writes, answers, strict=True):
                if not future.done():
                    future.set_result(answer)
            return
        for _, future in writes:
            if not future.done():
                future.set_exception(error)

    async def _propose_with_retry(
        self, group: Group, writes: list[tuple[Batch, asyncio.Future[Written]]]
    ) -> Answers:
        pause_s, attempt_timeout_s = _PAUSE_S, self._member.settings.tick_s * _TICKS
        # An abandoned write must not be applied after its callers' later writes.
        while any(not future.done() for _, future in writes):
            try:
                async with asyncio.timeout(attempt_timeout_s):
                    return await self._member.forward(group)
            except TimeoutError:
                attempt_timeout_s *= 2
            except Unavailable:
                pass  # the group number makes a retry safe even if it was applied
            except Conflict as error:
                if is_definite(error):  # the session has expired
                    raise Unavailable(f"it may have happened: {error.message}") from None
                raise
            await asyncio.sleep(pause_s)
            pause_s = min(pause_s * 1.5, _PAUSE_S_MAX)
        raise Unavailable("all callers abandoned the write")
