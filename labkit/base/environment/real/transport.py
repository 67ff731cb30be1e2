"""The transport between cluster members: length-prefixed frames over Unix or TCP sockets.

A frame is a four-byte length in network order and the payload. Each member listens, and keeps one
outgoing connection per peer. The client sends a hello and the server answers `welcome` or a reason
for refusal; after that, frames flow one way. Lost frames are not reported: the protocols above
tolerate loss.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import struct
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Protocol

from labkit.base.errors import LabkitError
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict

FRAME_BYTES_MAX = 64 << 20
"""The largest frame accepted; a longer one ends the connection."""
_BACKLOG_BYTES_MAX = 8 << 20
"""The limit of the send buffer, beyond which messages to a slow peer are dropped."""
_RETRY_S = (0.05, 0.1, 0.2, 0.5, 1.0)
_LENGTH = struct.Struct("!I")


def frame(payload: bytes) -> bytes:
    """Prefix a payload with its length."""
    return _LENGTH.pack(len(payload)) + payload


class PeerAddress(Protocol):
    """The address at which a member listens."""

    async def listen(self, factory: Callable[[], asyncio.Protocol]) -> asyncio.Server:
        """Listen on this address. Raises OSError."""

    async def connect(self, factory: Callable[[], asyncio.Protocol]) -> Any:
        """Connect to this address. Raises OSError."""


class TransportHandler(Protocol):
    """The callbacks of a Transport, called from the event loop."""

    def introduced(self, hello: Mapping[str, Any]) -> int:
        """Check a peer's hello and return its ID. Raises LabkitError to reject it with a reason."""

    def arrived(self, peer: int, payload: bytes) -> None:
        """Handle a frame from a peer. Raises LabkitError if it is invalid, which disconnects the
        peer.
        """

    def refused(self, peer: int, reason: str) -> None:
        """Handle a peer that rejected this member, or that was disconnected for `reason`."""


class _Frames(asyncio.Protocol):
    """A decoder that splits a byte stream into frames."""

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self._buffer = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        start, end = 0, len(buffer)
        while end - start >= 4:
            (size,) = _LENGTH.unpack_from(buffer, start)
            if size > FRAME_BYTES_MAX:
                self.trouble(f"a frame of {size} bytes")
                return
            if end - start - 4 < size:
                break
            self.one(bytes(buffer[start + 4 : start + 4 + size]))
            start += 4 + size
            if self.transport is None:
                return
        del buffer[:start]

    def one(self, payload: bytes) -> None:
        """Handle one complete frame."""

    def trouble(self, what: str) -> None:  # noqa: ARG002 - overrides report the reason
        """Handle a malformed stream."""
        self.close()

    def close(self) -> None:
        transport, self.transport = self.transport, None
        self._buffer.clear()
        if transport is not None:
            transport.close()

    def connection_lost(self, error: Exception | None) -> None:  # noqa: ARG002
        self.transport = None


class _Incoming(_Frames):
    """An incoming connection from a peer."""

    def __init__(self, owner: Transport) -> None:
        super().__init__()
        self._owner = owner
        self.peer = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._owner.callers.add(self)

    def one(self, payload: bytes) -> None:
        try:
            if not self.peer:
                self._introduce(payload)
            else:
                self._owner.handler.arrived(self.peer, payload)
        except LabkitError as error:
            self._refuse(error.message)

    def _introduce(self, payload: bytes) -> None:
        try:
            hello = json.loads(payload)
        except (ValueError, RecursionError):
            hello = None
        if not isinstance(hello, dict):
            self._refuse("the introduction is not a JSON object")
            return
        self.peer = self._owner.handler.introduced(hello)
        self._answer({"welcome": True})

    def _answer(self, value: JsonDict) -> None:
        if self.transport is not None:
            self.transport.write(frame(json.dumps(value).encode()))

    def _refuse(self, reason: str) -> None:
        if self.peer:
            self._owner.handler.refused(self.peer, reason)
        self._answer({"refused": reason})
        self.close()

    def trouble(self, what: str) -> None:
        self._refuse(f"cannot read this stream: {what}")

    def connection_lost(self, error: Exception | None) -> None:
        super().connection_lost(error)
        self._owner.callers.discard(self)


class _Outgoing(_Frames):
    """The outgoing connection to one peer."""

    def __init__(self, owner: Transport, peer: int) -> None:
        super().__init__()
        self._owner = owner
        self._peer = peer
        self.welcome = False
        self.ended = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        assert self.transport is not None
        self.transport.write(frame(json.dumps(dict(self._owner.hello)).encode()))

    def one(self, payload: bytes) -> None:
        try:
            response = json.loads(payload)
            reason = None if response.get("welcome") else str(response["refused"])
        except (ValueError, KeyError, AttributeError, RecursionError):
            reason = "its answer makes no sense"
        if reason is None:
            self.welcome = True
        else:
            self._owner.handler.refused(self._peer, reason)
            self.close()

    def connection_lost(self, error: Exception | None) -> None:
        super().connection_lost(error)
        if not self.ended.done():
            self.ended.set_result(None)


class Transport:
    """The listener and the peer connections of one member."""

    def __init__(
        self, place: PeerAddress, hello: Mapping[str, Any], handler: TransportHandler
    ) -> None:
        """Create the transport. `hello` identifies this member to its peers."""
        self.hello = hello
        self.handler = handler
        self.callers: set[_Incoming] = set()
        self.lost = 0
        """Frames that could not be handed to the kernel."""
        self._address = place
        self._server: asyncio.Server | None = None
        self._peers: dict[int, PeerAddress] = {}
        self._connections: dict[int, _Outgoing] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}

    async def open(self) -> None:
        """Start listening. Raises OSError."""
        self._server = await self._address.listen(lambda: _Incoming(self))

    def add_peer(self, peer: int, place: PeerAddress) -> None:
        """Connect to a peer, and reconnect whenever the connection is lost."""
        if peer not in self._peers:
            self._peers[peer] = place
            self._tasks[peer] = supervise(
                f"connection to peer {peer}", partial(self._maintain_connection, peer, place)
            )

    def remove_peer(self, peer: int) -> None:
        """Disconnect from a peer that is no longer a member."""
        self._peers.pop(peer, None)
        task = self._tasks.pop(peer, None)
        if task is not None:
            task.cancel()
        connection = self._connections.pop(peer, None)
        if connection is not None:
            connection.close()
        for caller in list(self.callers):
            if caller.peer == peer:
                caller.close()

    def is_connected(self, peer: int) -> bool:
        """Return whether the peer has accepted this member's connection."""
        connection = self._connections.get(peer)
        return connection is not None and connection.welcome and connection.transport is not None

    def send(self, peer: int, payload: bytes) -> bool:
        """Send a frame; return False if it is dropped immediately."""
        connection = self._connections.get(peer)
        transport = connection.transport if connection is not None and connection.welcome else None
        if transport is None or transport.get_write_buffer_size() > _BACKLOG_BYTES_MAX:
            self.lost += 1
            return False
        transport.write(frame(payload))
        return True

    def close(self) -> None:
        """Close all connections at once, as a crash would."""
        if self._server is not None:
            self._server.close()
            self._server = None
        for peer in list(self._peers):
            self.remove_peer(peer)
        for caller in list(self.callers):
            caller.close()

    async def _maintain_connection(self, peer: int, address: PeerAddress) -> None:
        failures = 0
        while True:
            connection = self._connections[peer] = _Outgoing(self, peer)
            with contextlib.suppress(OSError):
                await address.connect(partial(_itself, connection))
                await connection.ended
            if connection.welcome:
                failures = 0
            await asyncio.sleep(_RETRY_S[min(failures, len(_RETRY_S) - 1)])
            failures += 1


def _itself(connection: _Outgoing) -> _Outgoing:
    return connection
