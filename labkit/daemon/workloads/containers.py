"""Container operations on a node's engine, independent of the orchestrator.

Only the engine's client interface is used, so users can inspect and undo whatever an agent did.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Protocol

from labkit.base.errors import Conflict, LabkitError, NotFound, NotModified
from labkit.base.types import Json
from labkit.cluster.control.executor import Logs, ObservedContainer
from labkit.daemon.http.call import run_shielded
from labkit.daemon.workloads.memory_reserve import MemoryReserve

_MAX_CONCURRENT_CREATES = 2
"""The event loop runs all ready creations back to back and serves no requests meanwhile."""
_TURNS_BETWEEN_STEPS = 5
"""A request needs about this many turns of the event loop, from its connection to its response."""


class ContainersPort(Protocol):
    """The container operations that agents need from an engine."""

    async def create(
        self,
        body: Mapping[str, Any],
        *,
        name: str | None = None,
        platform: str | None = None,
        is_confidential: bool = False,
    ) -> dict[str, Any]: ...

    async def start(self, reference: str) -> None: ...

    async def stop(
        self,
        reference: str,
        *,
        timeout: float | None = None,  # noqa: ASYNC109 - a grace, not a deadline
        signal: str | None = None,
    ) -> None: ...

    async def remove(
        self, reference: str, *, force: bool = False, volumes: bool = False, link: bool = False
    ) -> None: ...

    def look(self, reference: str) -> dict[str, Any]: ...

    async def list(
        self,
        *,
        all: bool = False,  # noqa: A002 - the word of the API
        limit: int | None = None,
        size: bool = False,
        filters: Mapping[str, Any] | None = None,
    ) -> Sequence[dict[str, Any]]: ...


class LogsPort(Protocol):
    """The engine interface for reading container logs."""

    async def open(
        self,
        reference: str,
        *,
        stdout: bool = False,
        stderr: bool = False,
        follow: bool = False,
        since_ns: int | None = None,
        until_ns: int | None = None,
        tail: int | None = None,
        timestamps: bool = False,
        details: bool = False,
    ) -> Any: ...


class EventsPort(Protocol):
    """The engine interface for subscribing to events."""

    def stream(
        self,
        *,
        since_ns: int | None = None,
        until_ns: int | None = None,
        filters: Mapping[str, Any] | None = None,
    ) -> AsyncIterator[dict[str, Any]]: ...


class EnginePort(Protocol):
    """The part of an engine that agents use (labkit.host.engine)."""

    @property
    def containers(self) -> ContainersPort: ...
    @property
    def logs(self) -> LogsPort: ...
    @property
    def events(self) -> EventsPort: ...


class Containers:
    """The containers of one engine. `turns` limits concurrent starts on this machine.

    `make` and `start` raise InsufficientMemory while the machine is full. They check once they hold
    their semaphore, so that each check sees the memory that earlier starts have taken.

    As for a client of the API, a start or a removal finishes even if its caller is cancelled.
    """

    def __init__(
        self, engine: EnginePort, turns: asyncio.Semaphore, reserve: MemoryReserve | None = None
    ) -> None:
        self.reserve = reserve or MemoryReserve()
        self._engine = engine
        self._start_limit = turns
        self._create_limit = asyncio.Semaphore(_MAX_CONCURRENT_CREATES)
        self._pacing = asyncio.Lock()

    async def _wait_for_gap(self) -> None:
        """Space out creations and starts, which each occupy the event loop for a millisecond.

        Otherwise a request would wait for several of them in each of its turns.
        """
        async with self._pacing:
            for _ in range(_TURNS_BETWEEN_STEPS):
                await asyncio.sleep(0)

    async def make(self, name: str, body: Json, *, is_confidential: bool = False) -> str:
        """Create a container and return its ID.

        An existing container with the same name and labels comes from an earlier attempt and is
        reused. A confidential container's configuration is never stored unencrypted. Raises
        LabkitError.
        """
        try:
            async with self._create_limit:
                await self._wait_for_gap()
                self.reserve.check()
                created = await self._engine.containers.create(
                    body, name=name, is_confidential=is_confidential
                )
        except Conflict:
            existing = self.look(name)
            if existing is None or existing.labels != body.get("Labels", {}):
                raise
            return existing.id
        return str(created["Id"])

    async def start(self, reference: str) -> None:
        """Start a container unless it is running. Raises LabkitError with the engine's reason."""
        async with self._start_limit:
            await self._wait_for_gap()
            self.reserve.check()
            with contextlib.suppress(NotModified):
                await run_shielded(self._engine.containers.start(reference))

    async def stop(self, reference: str, grace_s: float | None = None) -> None:
        """Stop a container, killing it after `grace_s` (None: its own timeout). Ignore a missing
        one.
        """
        with contextlib.suppress(NotModified, NotFound):
            await self._engine.containers.stop(reference, timeout=grace_s)

    async def remove(self, reference: str) -> None:
        """Force-remove a container and its anonymous volumes. Ignore a missing one."""
        with contextlib.suppress(NotFound):
            await run_shielded(self._engine.containers.remove(reference, force=True, volumes=True))

    def look(self, reference: str) -> ObservedContainer | None:
        """Return a container's state, or None if no container has that name or ID."""
        try:
            details = self._engine.containers.look(reference)
        except NotFound:
            return None
        state = details["State"]
        return ObservedContainer(
            details["Id"],
            details["Name"].removeprefix("/"),
            details["Config"]["Labels"] or {},
            state["Status"],
            state["Pid"],
            state["ExitCode"],
            state["Error"],
            (state.get("Health") or {}).get("Status", ""),
            details["NetworkSettings"]["Ports"] or {},
        )

    async def find(self, label: str) -> list[ObservedContainer]:
        """Return all containers with this label (`key` or `key=value`), including exited ones."""
        rows = await self._engine.containers.list(all=True, filters={"label": [label]})
        states = [self.look(row["Id"]) for row in rows]
        return [state for state in states if state is not None]

    async def watch(self, label: str) -> AsyncIterator[ObservedContainer]:
        """Return a stream of the labelled containers that exit, are removed or change health.

        The subscription is active when this returns. A removed container has the status `removing`.
        """
        events = self._engine.events.stream(
            filters={
                "type": ["container"],
                "label": [label],
                "event": ["die", "destroy", "health_status"],
            }
        )
        return self._states_from_events(events)

    async def _states_from_events(
        self, events: AsyncIterator[dict[str, Any]]
    ) -> AsyncIterator[ObservedContainer]:
        async for event in events:
            actor = event["Actor"]
            state = self.look(actor["ID"])
            if state is None:
                name, labels = actor["Attributes"].get("name", ""), actor["Attributes"]
                state = ObservedContainer(actor["ID"], name, labels, "removing")
            yield state

    async def logs(self, reference: str, wanted: Logs) -> Frames:
        """Open a container's log. Raises NotFound, or Unsupported if the log cannot be read."""
        stream = await self._engine.logs.open(
            reference,
            stdout=wanted.stdout,
            stderr=wanted.stderr,
            follow=wanted.follow,
            since_ns=int(wanted.since * 1e9) or None,
            until_ns=int(wanted.until * 1e9) or None,
            tail=None if wanted.tail < 0 else wanted.tail,
            timestamps=wanted.timestamps,
        )
        return Frames(stream)


class Frames:
    """A line-by-line reader of a container's output, implemented by Stream."""

    def __init__(self, source: Any) -> None:
        self._source = source
        self._buffer = bytearray()

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next line with its stream (1: stdout, 2: stderr), or None at the end."""
        while True:
            buffer = self._buffer
            if self._source.tty:
                end = buffer.find(b"\n") + 1
                if end:
                    line = bytes(buffer[:end])
                    del buffer[:end]
                    return 1, line
            # Docker's multiplexed format; see api/docker/frames.py.
            elif len(buffer) >= 8:
                size = int.from_bytes(buffer[4:8], "big")
                if len(buffer) >= 8 + size:
                    channel, line = buffer[0], bytes(buffer[8 : 8 + size])
                    del buffer[: 8 + size]
                    return channel, line
            try:
                buffer += await anext(self._source)
            except StopAsyncIteration:
                rest = bytes(buffer) if self._source.tty else b""
                buffer.clear()
                return (1, rest) if rest else None

    async def write(self, data: bytes) -> None:
        """Discard the data: a log is read-only."""

    async def close(self) -> None:
        """Stop reading."""
        with contextlib.suppress(LabkitError):
            await self._source.aclose()
