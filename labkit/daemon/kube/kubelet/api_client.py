"""The kubelet's API client: HTTPS over the node network.

A connection runs from the kubelet's node to a node with an API server, so a partition of the node
also cuts off its kubelet. If a server does not respond, the next one is tried. Only the client
certificate comes another way, from the control process.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Unavailable
from labkit.daemon.controlplane.client import decode_response
from labkit.daemon.controlplane.supervisor import ControlProcess
from labkit.daemon.http.tls import KeyPair, tls_context

if TYPE_CHECKING:
    import aiohttp


_PORT = 6443
_WATCH_IDLE_TIMEOUT_S = 20.0
"""The idle timeout of the update stream. The server sends a message every few seconds."""
_REQUEST_TIMEOUT_S = 15.0
_KEEPALIVE = ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 3))
_TCP_USER_TIMEOUT_MS = 4000
"""A lost node does not close its connections, so the kernel probes the peer and times out."""


def with_keepalive(sock: socket.socket) -> socket.socket:
    """Make a TCP socket fail within seconds when its peer is lost, and return it."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEPALIVE:
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _TCP_USER_TIMEOUT_MS)
    return sock


class HttpsKubeletClient:
    """The KubeletClient that uses HTTPS and fails over between API servers."""

    def __init__(
        self,
        control: ControlProcess,
        node: str,
        planes: Sequence[tuple[str, str]],
        make_socket: Callable[[], socket.socket],
    ) -> None:
        """Create a client for the API servers in `planes`, as pairs of node name and address.

        `make_socket` creates a TCP socket on this kubelet's node. If that node runs an API server,
        it is tried first.
        """
        self._control = control
        self._node = node
        self._planes = deque(sorted(planes, key=lambda plane: plane[0] != node))
        self._make_socket = make_socket
        self._session: aiohttp.ClientSession | None = None
        self._opening = asyncio.Lock()
        self._reading: asyncio.Timeout | None = None

    async def _get_session(self) -> aiohttp.ClientSession:
        import aiohttp

        async with self._opening:
            if self._session is not None:
                return self._session
            api_node, address = self._planes[0]
            path, body = f"/certificates/{self._node}", {"door": api_node, "address": address}
            response = await self._control.ask("kubelets", "POST", path, body)
            issued = KeyPair(response["certificate"].encode(), response["key"].encode())
            self._session = aiohttp.ClientSession(
                f"https://{address}:{_PORT}",
                connector=aiohttp.TCPConnector(
                    ssl=tls_context(issued, response["authority"].encode()),
                    socket_factory=lambda _: with_keepalive(self._make_socket()),
                ),
                timeout=aiohttp.ClientTimeout(total=_REQUEST_TIMEOUT_S),
            )
            return self._session

    async def _fail_over(self, session: aiohttp.ClientSession, error: Exception) -> Unavailable:
        """Drop the session, so that the next request uses a new certificate and the next server."""
        if self._session is session:
            self._session = None
            self._planes.rotate(-1)
            if self._reading is not None:  # closing a connection does not wake its reader
                self._reading.reschedule(asyncio.get_running_loop().time())
            await session.close()
        return Unavailable(f"the API server does not respond: {str(error) or type(error).__name__}")

    async def ask(self, path: str, body: Any) -> Any:
        """Send a POST request below /nodes/NAME."""
        import aiohttp

        session = await self._get_session()
        try:
            async with session.post(f"/nodes/{self._node}{path}", json=body) as response:
                text = await response.read()
                if (
                    response.status >= 500 and len(self._planes) > 1
                ):  # its store may have lost quorum
                    raise aiohttp.ClientError(f"status {response.status}")
                return decode_response(response.status, text)
        except (OSError, TimeoutError, RuntimeError, aiohttp.ClientError) as error:
            raise await self._fail_over(session, error) from None

    async def watch_node(self) -> AsyncIterator[Mapping[str, Any]]:
        """Yield the node's updates until the connection breaks."""
        import aiohttp

        session = await self._get_session()
        limits = aiohttp.ClientTimeout(total=None, sock_connect=_REQUEST_TIMEOUT_S)
        try:
            async with session.get(f"/nodes/{self._node}/set", timeout=limits) as response:
                if response.status != 200:
                    raise aiohttp.ClientError(f"status {response.status}")
                buffer = bytearray()
                while chunk := await self._read(session, response.content):
                    buffer += chunk
                    while (end := buffer.find(b"\n")) >= 0:
                        line = bytes(buffer[:end])
                        del buffer[: end + 1]
                        yield json.loads(line)
        except (OSError, TimeoutError, RuntimeError, aiohttp.ClientError) as error:
            raise await self._fail_over(session, error) from None

    async def _read(self, session: aiohttp.ClientSession, content: aiohttp.StreamReader) -> bytes:
        """Read the next chunk, or b"" at the end."""
        if session.closed:
            return b""
        async with asyncio.timeout(_WATCH_IDLE_TIMEOUT_S) as self._reading:
            try:
                return await content.readany()
            finally:
                self._reading = None

    async def close(self) -> None:
        """Close the session."""
        session, self._session = self._session, None
        if session is not None:
            await session.close()
