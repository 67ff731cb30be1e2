"""A manager's TLS port 2377, which multiplexes HTTP and Raft.

HTTP (joins and agents) starts with a letter; a Raft frame starts with a length below 2^26. Only
clients with a manager certificate may send frames. A joining node has no certificate.

After a long suspend all manager certificates have expired, and renewal needs a quorum. So a manager
whose own certificate has expired accepts expired certificates from others.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable
from typing import Any

from labkit.daemon.http.tls import tls_context
from labkit.daemon.swarm.ca.certificates import NodeIdentity, member_in
from labkit.daemon.swarm.ca.identity import Credentials

PORT = 2377
_HANDSHAKE_S = 10.0
_CONNECT_S = 5.0
# An HTTP request starts with a printable character; a lower first byte means Raft frames.
_FIRST_LETTER = 0x20

SocketMaker = Callable[[], socket.socket]
Factory = Callable[[], asyncio.Protocol]


class ManagerPort:
    """A manager's TLS listener. `http` and `frames` are the protocol factories."""

    def __init__(self, own: Credentials) -> None:
        self.http: Factory | None = None
        self.frames: Factory | None = None
        self.own = own
        self.context = tls_context(own.issued, own.root, server=True, ended=own.has_ended)
        # A joining node has no certificate yet, so the handlers check for one.
        self.context.verify_mode = ssl.CERT_OPTIONAL
        self._server: asyncio.Server | None = None
        self._undecided: set[_ProtocolSniffer] = set()

    def renew(self, own: Credentials) -> None:
        """Use this certificate for new connections."""
        fresh = tls_context(own.issued, own.root, server=True)
        fresh.verify_mode = ssl.CERT_OPTIONAL
        self.own = own
        # The listener's context is fixed, so the SNI callback swaps it in each handshake.
        self.context.sni_callback = lambda connection, _name, _context: setattr(
            connection, "context", fresh
        )

    async def open(self, listener: socket.socket) -> asyncio.Server:
        """Serve on a socket that is bound. Raises OSError; the socket is closed then."""
        loop = asyncio.get_running_loop()
        try:
            self._server = await loop.create_server(
                lambda: _ProtocolSniffer(self),
                sock=listener,
                ssl=self.context,
                ssl_handshake_timeout=_HANDSHAKE_S,
            )
        except BaseException:
            listener.close()
            raise
        return self._server

    def close(self) -> None:
        """Stop accepting connections. Those already handed to a protocol stay open."""
        if self._server is not None:
            self._server.close()
            self._server = None
        for fork in list(self._undecided):
            fork.abort()

    def _serving(self, first: int, member: NodeIdentity | None) -> Factory | None:
        if first >= _FIRST_LETTER:
            return self.http
        same = member is not None and member.cluster_id == self.own.member.cluster_id
        return self.frames if same and member is not None and member.role == "manager" else None


class _ProtocolSniffer(asyncio.Protocol):
    """A protocol that hands a connection to HTTP or Raft, depending on its first byte."""

    def __init__(self, port: ManagerPort) -> None:
        self._port = port
        self._transport: Any = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        self._port._undecided.add(self)

    def data_received(self, data: bytes) -> None:
        transport = self._transport
        self._port._undecided.discard(self)
        member = member_in(transport.get_extra_info("peercert"))
        factory = self._port._serving(data[0], member)
        if factory is None:
            transport.abort()
            return
        protocol = factory()
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        protocol.data_received(data)

    def connection_lost(self, _error: Exception | None) -> None:
        self._port._undecided.discard(self)

    def abort(self) -> None:
        """Abort the connection."""
        if self._transport is not None:
            self._transport.abort()


class ManagerAddress:
    """A manager's address for the Raft transport.

    `port` is set only for the listening manager; `own` returns the caller's credentials.
    """

    def __init__(
        self,
        address: str,
        make_socket: SocketMaker,
        own: Callable[[], Credentials],
        port: ManagerPort | None = None,
        number: int = PORT,
    ) -> None:
        self._address = address, number
        self._make_socket = make_socket
        self._own = own
        self._port = port

    async def listen(self, factory: Factory) -> asyncio.Server:
        """Listen at this address for Raft frames and HTTP. Raises OSError."""
        assert self._port is not None, "only a manager itself listens"
        listener = self._make_socket()
        try:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind(self._address)
        except BaseException:
            listener.close()
            raise
        self._port.frames = factory
        return await self._port.open(listener)

    async def connect(self, factory: Factory) -> Any:
        """Connect to this address. Raises OSError, including TLS errors."""
        loop = asyncio.get_running_loop()
        own = self._own()
        context = tls_context(own.issued, own.root, ended=own.has_ended)
        sock = self._make_socket()
        try:
            sock.setblocking(False)
            async with asyncio.timeout(_CONNECT_S):
                await loop.sock_connect(sock, self._address)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(_CONNECT_S * 1000))
            return await loop.create_connection(
                factory,
                sock=sock,
                ssl=context,
                server_hostname="swarm-manager",
                ssl_handshake_timeout=_CONNECT_S,
            )
        except BaseException:
            sock.close()
            raise
