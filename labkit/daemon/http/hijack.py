"""Hijacked HTTP connections: raw bidirectional streams on the request's socket.

Docker's clients send `Upgrade: tcp` and then use the socket as a pipe (attach, exec). They end
their input with a half-close, and output must still reach them, so `eof_received` keeps the
transport open. To read(2), a disconnected client looks the same. The kernel reports the difference
only as EPOLLHUP (both directions shut, unix(7)), which is watched separately.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import select
import termios
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Protocol

from aiohttp import web

_CHUNK = 1 << 16
_INPUT_DRAIN_TIMEOUT_S = 2.0
_SLOW_CLIENT_S = 30.0
_POLL_MIN_S, _POLL_MAX_S = 0.0001, 0.02


class _Reader(Protocol):
    async def read(self, n: int = ..., /) -> bytes: ...


class _Writer(Protocol):
    def write(self, data: bytes, /) -> None: ...
    async def drain(self) -> None: ...
    def write_eof(self) -> None: ...


class Session(Protocol):
    """The process side of a tunnel: the engine's Attachment, or a command on the lab host."""

    @property
    def reader(self) -> _Reader: ...
    @property
    def writer(self) -> _Writer | None: ...
    @property
    def tty(self) -> bool: ...
    async def close(self) -> None: ...


class _HijackedResponse(web.StreamResponse):
    """The response for a hijacked connection, which writes nothing."""

    async def prepare(self, request: web.BaseRequest) -> Any:  # noqa: ARG002 - aiohttp's signature
        return None

    async def write_eof(self, data: Any = b"") -> None:
        assert not data

    @property
    def keep_alive(self) -> bool:
        return False


class _TunnelProtocol(asyncio.StreamReaderProtocol):
    """A protocol that feeds a StreamReader and passes the connection's end on to aiohttp's
    protocol, which counts connections.
    """

    def __init__(self, reader: asyncio.StreamReader, http: asyncio.BaseProtocol) -> None:
        super().__init__(reader)
        self._http = http
        self.lost = asyncio.Event()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.lost.set()
        self._http.connection_lost(exc)


class Tunnel:
    """The client side of a hijacked connection. `gone` is set when the client disconnects."""

    def __init__(self, transport: asyncio.Transport, http: asyncio.BaseProtocol) -> None:
        loop = asyncio.get_running_loop()
        self.reader = asyncio.StreamReader(limit=_CHUNK, loop=loop)
        self._protocol = _TunnelProtocol(self.reader, http)
        self._protocol.connection_made(transport)
        transport.set_protocol(self._protocol)
        transport.resume_reading()
        self.writer = asyncio.StreamWriter(transport, self._protocol, self.reader, loop)
        self.response = _HijackedResponse()
        self.gone = self._protocol.lost
        self._loop = loop
        self._hangup: tuple[select.epoll, int] | None = None
        self._watch(transport)

    def _watch(self, transport: asyncio.Transport) -> None:
        """Watch for a full hang-up (both directions shut).

        The event loop's poller drops the descriptor at the half-close, so this uses a second poller
        on a duplicate of it.
        """
        socket_fd = os.dup(transport.get_extra_info("socket").fileno())
        poller = select.epoll()
        poller.register(socket_fd, 0)  # EPOLLHUP and EPOLLERR are always reported
        self._hangup = poller, socket_fd
        self._loop.add_reader(poller.fileno(), self._on_hangup)

    def _on_hangup(self) -> None:
        self._stop_watching()
        self._protocol.lost.set()  # data sent before the hang-up can still be read

    def _stop_watching(self) -> None:
        if self._hangup is not None:
            poller, copy = self._hangup
            self._hangup = None
            self._loop.remove_reader(poller.fileno())
            poller.close()
            os.close(copy)

    async def head_read(self) -> None:
        """Wait until the client has read the response headers (see `_wait_until_read`)."""
        await _wait_until_read(self.writer.transport.get_extra_info("socket"))

    async def close(self) -> None:
        """Flush the buffer and close. Does not raise if the client has disconnected."""
        self._stop_watching()
        if self.gone.is_set():
            self.writer.transport.abort()
            return
        with contextlib.suppress(OSError):
            await self.writer.drain()
        self.writer.close()


class SocketHandoff:
    """A hijacked connection whose socket is passed to another process and never read here.

    aiohttp closes its descriptor when the handler returns `response`, or as soon as the client
    hangs up, after which the number may be reused. `descriptor` is therefore a duplicate, valid
    until `close`. A process that receives a copy may read and write at once. Raises
    ConnectionResetError if the client has disconnected.
    """

    def __init__(self, request: web.Request, content_type: str) -> None:
        self._transport = _transport(request)
        self._transport.pause_reading()
        self.descriptor = os.dup(self._transport.get_extra_info("socket").fileno())
        self.response = _HijackedResponse()
        _send_head(request, self._transport, content_type)

    async def head_read(self) -> None:
        """Wait until the client has read the response headers (see `_wait_until_read`)."""
        await _wait_until_read(self._transport.get_extra_info("socket"))

    def write(self, data: bytes) -> None:
        """Write to the client, for when no process took over the socket."""
        self._transport.write(data)

    def close(self) -> None:
        """Close the duplicated descriptor."""
        os.close(self.descriptor)


async def _wait_until_read(connection: Any) -> None:
    """Wait until the client has read everything that was sent to it.

    Many clients, including docker-py, read the response headers through a buffer and the stream
    from the raw socket, so they lose output that arrives together with the headers. Only a Unix
    socket reports what its peer has read; TCP reports what the other machine has received.
    """
    delay_s, remaining_s = _POLL_MIN_S, _SLOW_CLIENT_S
    unread = bytearray(4)
    while remaining_s > 0 and connection.fileno() >= 0:
        fcntl.ioctl(connection.fileno(), termios.TIOCOUTQ, unread)
        if not any(unread):
            return
        await asyncio.sleep(delay_s)
        remaining_s -= delay_s
        delay_s = min(2 * delay_s, _POLL_MAX_S)


def _transport(request: web.Request) -> asyncio.Transport:
    if request.transport is None or request.transport.is_closing():
        raise ConnectionResetError("the client closed the connection")
    assert isinstance(request.transport, asyncio.Transport)
    return request.transport


def _send_head(
    request: web.Request,
    transport: asyncio.Transport,
    content_type: str,
    upgrade: str = "tcp",
    headers: Mapping[str, str] = MappingProxyType({}),
) -> None:
    if request.headers.get("Upgrade"):
        content_headers = {"Content-Type": content_type} if content_type else {}
        lines = {**content_headers, "Connection": "Upgrade", "Upgrade": upgrade, **headers}
        head = "HTTP/1.1 101 UPGRADED\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in lines.items()) + "\r\n"
    else:
        head = f"HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nConnection: close\r\n\r\n"
    request.protocol.keep_alive(False)
    transport.write(head.encode())


def hijack(
    request: web.Request,
    content_type: str,
    upgrade: str = "tcp",
    headers: Mapping[str, str] = MappingProxyType({}),
) -> Tunnel:
    """Respond with 101 (or 200 if there is no `Upgrade` header) and take over the socket.

    `upgrade` names the new protocol, and `headers` are sent with the 101. The request body must
    have been read. Like Docker's clients, a client must wait for this response before it sends its
    stream: earlier bytes are parsed as another request. Raises ConnectionResetError if the client
    has disconnected.
    """
    transport = _transport(request)
    _send_head(request, transport, content_type, upgrade, headers)
    return Tunnel(transport, request.protocol)


async def _copy_input(tunnel: Tunnel, writer: _Writer, keys: Any) -> None:
    """Copy from the client to the process until end of input or the detach keys."""
    with contextlib.suppress(ConnectionError):
        while data := await tunnel.reader.read(_CHUNK):
            if keys is not None:
                data, detached = keys.feed(data)
                if data:
                    writer.write(data)
                if detached:
                    raise _DetachedError
            else:
                writer.write(data)
            await writer.drain()
        writer.write_eof()


async def _copy_output(reader: _Reader, tunnel: Tunnel) -> None:
    """Copy from the process to the client until end of output or a disconnect."""
    with contextlib.suppress(ConnectionError):
        while data := await reader.read(_CHUNK):
            tunnel.writer.write(data)
            try:
                await tunnel.writer.drain()
            except ConnectionError:
                tunnel.gone.set()
                return


class _DetachedError(Exception):
    """The client typed its detach keys."""


async def relay(tunnel: Tunnel, session: Session, keys: Any = None) -> bool:
    """Copy bytes both ways until the output ends or the client disconnects or detaches.

    `keys` (a DetachKeys) scans the input. Returns whether the client detached with its keys. Closes
    both ends and leaves no task running, even when cancelled.
    """
    await tunnel.head_read()
    output = asyncio.ensure_future(_copy_output(session.reader, tunnel))
    gone = asyncio.ensure_future(tunnel.gone.wait())
    waiting: set[asyncio.Future[Any]] = {output, gone}
    copying: asyncio.Future[Any] | None = None
    if session.writer is not None:
        copying = asyncio.ensure_future(_copy_input(tunnel, session.writer, keys))
        waiting.add(copying)
    detached = False
    try:
        while True:
            done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            if copying in done:
                assert copying is not None
                detached = isinstance(copying.exception(), _DetachedError)
            if tunnel.gone.is_set() and copying in waiting:
                # Deliver the remaining input, with a timeout in case the process does not read.
                assert copying is not None
                await asyncio.wait({copying}, timeout=_INPUT_DRAIN_TIMEOUT_S)
            if output in done or gone in done or detached:
                return detached
    finally:
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)
        await session.close()
        await tunnel.close()
