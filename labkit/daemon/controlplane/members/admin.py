"""Inspection of a store's members and fault injection, locally or through HTTP.

The control process serves `POST /steering/METHOD` with the arguments as a JSON list. Injected
faults can be persisted, so that they survive a restart of the process.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.cluster.store.codec import Group
from labkit.cluster.store.errors import OutcomeUnknown
from labkit.cluster.store.interface import Batch, Op
from labkit.cluster.store.keyspace import check
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, post

if TYPE_CHECKING:
    from aiohttp import web


class MemberAdmin(Protocol):
    """The interface for inspecting a store's members and injecting faults."""

    async def status(self) -> JsonDict:
        """Return the store's size, clock, quorum, leader and the status of each member."""

    async def table(self) -> list[JsonDict]:
        """Return every member's role, term, vote, commit index and log."""

    async def trace(self, after: int, limit: int, wait_s: int) -> JsonDict:
        """Return the trace events after `after`, waiting up to `wait_s` for new ones."""

    async def tell(self, kind: str, detail: JsonDict) -> None:
        """Add an event to the trace."""

    async def propose(self, node: str, key: str, value: str) -> JsonDict:
        """Write a key through a member, by default the leader. Raises OutcomeUnknown."""

    async def set_clock(self, clock: str) -> None:
        """Switch between Docker's timings and the fast ones for lessons."""

    async def skew(self, node: str, speed: float) -> None:
        """Set the speed of a member's clock."""

    async def pause(self, node: str) -> None:
        """Pause a member."""

    async def resume(self, node: str) -> None:
        """Resume a paused member."""

    async def crash(self, node: str) -> None:
        """Stop a member abruptly."""

    async def start(self, node: str) -> None:
        """Start a member unless it is running."""

    async def set_wires(self, wires: Sequence[JsonDict]) -> None:
        """Replace all link faults with these, in the format of `LinkFaults.bad`."""


class LocalMemberAdmin:
    """The MemberAdmin for members in this process."""

    def __init__(self, members: Members) -> None:
        self._members = members

    async def status(self) -> JsonDict:

        return self._members.status()

    async def table(self) -> list[JsonDict]:

        return self._members.table()

    async def trace(self, after: int, limit: int, wait_s: int) -> JsonDict:

        recorder = self._members.recorder
        if wait_s:
            await recorder.wait(after, wait_s)
        for member in self._members.members.values():
            if hasattr(member, "node"):  # it has started at some time
                recorder.entries.read(member.node.log, self._members.names)
        return recorder.page(after, limit)

    async def tell(self, kind: str, detail: JsonDict) -> None:

        self._members.recorder.record(kind, 0, detail)

    async def propose(self, node: str, key: str, value: str) -> JsonDict:
        """Write a key through a member. Raises OutcomeUnknown after two election timeouts."""
        members = self._members
        batch = Batch((Op(key, value.encode()),))
        check(batch)
        member = members.named(node) if node else members.leader()
        if member is None:
            raise OutcomeUnknown("there is no leader at the moment", hint="%lab raft")
        timeout_s = 2 * members.settings.tick_s * members.settings.options.election_ticks
        try:
            async with asyncio.timeout(timeout_s):
                (written,) = await member.submit(Group((batch,)))
        except TimeoutError:
            raise OutcomeUnknown(
                f"{member.name} has taken the request and cannot decide it: no majority answers",
                hint="%lab raft shows who is up",
            ) from None
        raft = member.node
        return {
            "revision": written.revision,
            "term": raft.term,
            "index": raft.commit,
            "node": member.name,
        }

    async def set_clock(self, clock: str) -> None:

        self._members.set_clock(clock)

    async def skew(self, node: str, speed: float) -> None:

        self._members.named(node).speed = speed

    async def pause(self, node: str) -> None:

        self._members.named(node).pause()

    async def resume(self, node: str) -> None:

        self._members.named(node).resume()

    async def crash(self, node: str) -> None:

        self._members.named(node).crash()

    async def start(self, node: str) -> None:

        member = self._members.named(node)
        if not member.up:
            await self._members.start_member(member)

    async def set_wires(self, wires: Sequence[JsonDict]) -> None:

        self._members.link_faults.replace(wires)


class RemoteMemberAdmin:
    """The MemberAdmin for a control process, reached through `ask(method, path, body)`."""

    def __init__(self, ask: Callable[[str, str, Any], Awaitable[Any]]) -> None:
        self._ask = ask

    async def _call(self, method: str, *arguments: Any) -> Any:
        return await self._ask("POST", f"/steering/{method}", {"arguments": arguments})

    async def status(self) -> JsonDict:

        status: JsonDict = await self._call("status")
        return status

    async def table(self) -> list[JsonDict]:

        rows: list[JsonDict] = await self._call("table")
        return rows

    async def trace(self, after: int, limit: int, wait_s: int) -> JsonDict:

        page: JsonDict = await self._call("trace", after, limit, wait_s)
        return page

    async def tell(self, kind: str, detail: JsonDict) -> None:

        await self._call("tell", kind, detail)

    async def propose(self, node: str, key: str, value: str) -> JsonDict:

        result: JsonDict = await self._call("propose", node, key, value)
        return result

    async def set_clock(self, clock: str) -> None:

        await self._call("set_clock", clock)

    async def skew(self, node: str, speed: float) -> None:

        await self._call("skew", node, speed)

    async def pause(self, node: str) -> None:

        await self._call("pause", node)

    async def resume(self, node: str) -> None:

        await self._call("resume", node)

    async def crash(self, node: str) -> None:

        await self._call("crash", node)

    async def start(self, node: str) -> None:

        await self._call("start", node)

    async def set_wires(self, wires: Sequence[JsonDict]) -> None:

        await self._call("set_wires", wires)


_METHODS: Sequence[str] = [name for name in vars(MemberAdmin) if not name.startswith("_")]


def member_admin_route(members: Members, steering: MemberAdmin | None = None) -> Route:
    """Return the route that serves RemoteMemberAdmin in the control process."""
    steering = steering or LocalMemberAdmin(members)

    async def answer(call: Call[Any]) -> web.Response:
        method = call.params["method"]
        if method not in _METHODS:
            raise NotFound(f"members cannot be told to {method}")
        arguments = (await call.body())["arguments"]
        return json_response(await run_shielded(getattr(steering, method)(*arguments)))

    return post("/steering/{method}", answer)


class PersistentMemberAdmin(LocalMemberAdmin):
    """A member admin that persists crashes, pauses, clock skew and link faults."""

    def __init__(self, members: Members, path: Path) -> None:
        super().__init__(members)
        self._path = path
        self._faults: JsonDict = {"wires": [], "states": {}, "speeds": {}}

    async def restore_wires(self) -> None:
        """Re-inject only the link faults, which must be in place before the members start."""
        try:
            self._faults = json.loads(await asyncio.to_thread(self._path.read_text))
        except FileNotFoundError:
            return
        await super().set_wires(self._faults["wires"])

    async def restore(self) -> None:
        """Re-inject the faults that were active when the previous process exited."""
        await self.restore_wires()
        for name, speed in self._faults["speeds"].items():
            await super().skew(name, speed)
        for name, state in self._faults["states"].items():
            if state == "down":
                await super().crash(name)
            elif state == "paused":
                await super().pause(name)

    async def _remember(self, what: str, name: str, value: Any) -> None:
        self._faults[what][name] = value
        await asyncio.to_thread(write_json, self._path, self._faults)

    async def skew(self, node: str, speed: float) -> None:
        """Set and persist a member's clock speed."""
        await super().skew(node, speed)
        await self._remember("speeds", node, speed)

    async def pause(self, node: str) -> None:
        """Pause a member and persist that."""
        await super().pause(node)
        await self._remember("states", node, "paused")

    async def resume(self, node: str) -> None:
        """Resume a member and persist that."""
        await super().resume(node)
        await self._remember("states", node, "up")

    async def crash(self, node: str) -> None:
        """Crash a member and persist that."""
        await super().crash(node)
        await self._remember("states", node, "down")

    async def start(self, node: str) -> None:
        """Start a member and persist that."""
        await super().start(node)
        await self._remember("states", node, "up")

    async def set_wires(self, wires: Sequence[JsonDict]) -> None:
        """Replace and persist the link faults."""
        await super().set_wires(wires)
        self._faults["wires"] = list(wires)
        await asyncio.to_thread(write_json, self._path, self._faults)
