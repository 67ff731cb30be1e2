"""Connections to a process's stdio, which attach and exec return to the HTTP layer."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Protocol

from labkit.base.errors import Conflict
from labkit.host.engine.model.ports import ShimPort
from labkit.host.isolation.spec import Streams

_MAX_BUFFERED_BYTES = 1 << 20


class Reader(Protocol):
    """A process's output: Docker's stream frames, or raw bytes from a terminal."""

    async def read(self, n: int = -1, /) -> bytes: ...


class Writer(Protocol):
    """A process's raw input."""

    def write(self, data: bytes, /) -> None: ...
    async def drain(self) -> None: ...
    def write_eof(self) -> None: ...


class Attachment:
    """One client's attach session. `read` returns b"" once the process closes its output."""

    def __init__(
        self, reader: Reader, writer: Writer | None, *, tty: bool, close: Callable[[], None]
    ) -> None:
        self.reader = reader
        self.writer = writer
        self.tty = tty
        self.leave = close
        """The function that ends the session and leaves the process running."""

    async def close(self) -> None:
        """End the session and leave the process running."""
        self.leave()


class Replay:
    """A reader that returns earlier output first, then continues with a live reader, if any."""

    def __init__(self, past: bytes, then: Reader | None) -> None:
        self._history = memoryview(past)
        self._live_reader = then

    async def read(self, n: int = -1, /) -> bytes:
        if self._history:
            size = len(self._history) if n < 0 else n
            chunk, self._history = self._history[:size], self._history[size:]
            return bytes(chunk)
        return b"" if self._live_reader is None else await self._live_reader.read(n)


async def attach_to_shim(
    shim: ShimPort, *, stdin: bool, stdout: bool, stderr: bool, tty: bool
) -> Attachment:
    """Open a session with a process whose shim is already running."""
    reader, writer = await shim.attach(stdin=stdin, stdout=stdout, stderr=stderr)
    return Attachment(reader, writer if stdin else None, tty=tty, close=writer.close)


class PendingAttach:
    """An attach session opened before the container starts.

    It is its own reader and writer: reads wait for the start, and writes are buffered (up to 1 MiB)
    until then. `connect` attaches it while the process is still held, so no output is lost.
    """

    def __init__(self, *, stdin: bool, stdout: bool, stderr: bool) -> None:
        self.stdin = stdin
        self.stdout = stdout
        self.stderr = stderr
        self._buffered_input = bytearray()
        self._buffered_eof = False
        self._ready = asyncio.Event()
        self._reader: Reader | None = None
        self._writer: asyncio.StreamWriter | None = None
        self._closed = False

    @property
    def streams(self) -> Streams:
        """The streams that the client requested."""
        return Streams.of(stdin=self.stdin, stdout=self.stdout, stderr=self.stderr)

    @property
    def is_closed(self) -> bool:
        """True once the client has disconnected."""
        return self._closed

    async def connect(self, shim: ShimPort) -> None:
        """Connect to the process, and close again if the client has disconnected in the
        meantime.
        """
        self._reader, self._writer = await shim.attach(
            stdin=self.stdin, stdout=self.stdout, stderr=self.stderr
        )
        if self._buffered_input:
            self._writer.write(bytes(self._buffered_input))
            self._buffered_input.clear()
        if self._buffered_eof:
            self._writer.write_eof()
        self._ready.set()
        if self.is_closed:  # the client left while we connected
            self.close()

    def abandon(self) -> None:
        """Send end-of-file to readers, because the container will not start."""
        self._ready.set()

    def close(self) -> None:
        """Close the session when the client disconnects."""
        self._closed = True
        self._ready.set()
        if self._writer is not None:
            self._writer.close()

    async def read(self, n: int = -1, /) -> bytes:
        await self._ready.wait()
        return b"" if self._reader is None else await self._reader.read(n)

    def write(self, data: bytes, /) -> None:
        if self._writer is not None:
            self._writer.write(data)
        elif len(self._buffered_input) + len(data) > _MAX_BUFFERED_BYTES:
            raise Conflict(
                "the container has not started: no more input is accepted until it starts"
            )
        else:
            self._buffered_input += data

    async def drain(self) -> None:
        if self._writer is None:
            await self._ready.wait()
        if self._writer is not None:
            await self._writer.drain()

    def write_eof(self) -> None:
        if self._writer is None:
            self._buffered_eof = True
        else:
            with contextlib.suppress(OSError):
                self._writer.write_eof()
