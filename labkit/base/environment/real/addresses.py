"""Peer addresses: a Unix socket path, or a TCP port, possibly in another network namespace."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any

SocketMaker = Callable[[], socket.socket]
"""A factory of stream sockets. A socket belongs to the network namespace in which it is created."""


class UnixAddress:
    """The address of a Unix socket that only its owner can use."""

    def __init__(self, path: Path) -> None:
        self.path = path

    async def listen(self, factory: Callable[[], asyncio.Protocol]) -> asyncio.Server:
        """Listen on the path, replacing a stale socket file."""
        with contextlib.suppress(FileNotFoundError):
            self.path.unlink()
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            sock.bind(str(self.path))
            self.path.chmod(0o600)
        except BaseException:
            sock.close()
            raise
        return await asyncio.get_running_loop().create_unix_server(factory, sock=sock)

    async def connect(self, factory: Callable[[], asyncio.Protocol]) -> Any:
        """Connect to the socket."""
        return await asyncio.get_running_loop().create_unix_connection(factory, str(self.path))


class TcpAddress:
    """A TCP address, optionally with TLS."""

    def __init__(
        self,
        host: str,
        port: int,
        listener: SocketMaker,
        caller: SocketMaker,
        secure: ssl.SSLContext | None = None,
        name: str | None = None,
    ) -> None:
        """Create the address. `listener` and `caller` create the listening and connecting sockets.

        `name` is the server name expected in the TLS certificate.
        """
        self._secure = secure
        self._name = name
        self.host = host
        self.port = port
        self._listener = listener
        self._caller = caller

    async def listen(self, factory: Callable[[], asyncio.Protocol]) -> asyncio.Server:
        """Listen on the address."""
        sock = self._listener()
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((self.host, self.port))
        except BaseException:
            sock.close()
            raise
        return await asyncio.get_running_loop().create_server(factory, sock=sock, ssl=self._secure)

    async def connect(self, factory: Callable[[], asyncio.Protocol]) -> Any:
        """Connect to the address, with a timeout of five seconds."""
        loop = asyncio.get_running_loop()
        sock = self._caller()
        try:
            sock.setblocking(False)
            async with asyncio.timeout(5):
                await loop.sock_connect(sock, (self.host, self.port))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # Without this, TCP back-off delays messages for minutes after a partition heals.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
            return await loop.create_connection(
                factory, sock=sock, ssl=self._secure, server_hostname=self._name
            )
        except BaseException:
            sock.close()
            raise
