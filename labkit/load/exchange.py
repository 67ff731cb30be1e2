"""One HTTP request on a connection of its own. h11 decides whether the response is complete.

The socket is used directly: asyncio's streams would cost more than the parser does.
"""

from __future__ import annotations

import asyncio
import socket
import string
from dataclasses import dataclass
from functools import cache
from urllib.parse import quote

import h11

from labkit.load.record import Stage

_READ_BYTES = 1 << 16
_HEAD_MAX = 300 << 10
"""curl's limit for the headers of a response."""
_KEPT_BYTES = 1024
_TEXT_MAX = 60


@dataclass(frozen=True, slots=True)
class Target:
    """The destination and path of the requests."""

    host: str
    port: int
    path: str = "/"
    name: str = "localhost"
    """The value of the `Host` header."""
    timeout_s: float = 3.0
    """How long a request may take before it counts as failed."""


class BadResponse(ConnectionError):
    """A response that reports a server error, is incomplete, or is not HTTP."""

    def __init__(self, stage: Stage, reason: str) -> None:
        super().__init__(reason[:_TEXT_MAX])
        self.stage: Stage = stage


@cache
def _family(host: str) -> socket.AddressFamily:
    families = {entry[0] for entry in socket.getaddrinfo(host, None)}
    return socket.AF_INET if socket.AF_INET in families else socket.AF_INET6


def open_socket(target: Target) -> socket.socket:
    """Return a socket that can connect to the target. Raises OSError."""
    sock = socket.socket(_family(target.host))
    sock.setblocking(False)
    return sock


@cache
def _request(path: str, host: str) -> h11.Request:
    headers = [("Host", host), ("Connection", "close")]
    return h11.Request(method="GET", target=quote(path, string.punctuation), headers=headers)


class Exchange:
    """A request and its response. After a failure, the attributes show how far it came."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self.is_connected = False
        self.status = 0
        """The response's status, or 0 if none has arrived."""
        self._status_line = ""
        self._body = b""

    async def run(self, sock: socket.socket) -> str:
        """Return the body's first line, or else the status. Raises OSError or EOFError."""
        loop, target = asyncio.get_running_loop(), self._target
        await loop.sock_connect(sock, (target.host, target.port))
        self.is_connected = True
        connection = h11.Connection(h11.CLIENT, _HEAD_MAX)
        await loop.sock_sendall(sock, connection.send(_request(target.path, target.name)))
        is_complete = has_begun = False
        while not is_complete:
            data = await loop.sock_recv(sock, _READ_BYTES)
            # h11 would wait for the end of the headers, which another protocol never sends.
            if not has_begun and not b"HTTP/".startswith(data[:5]):
                raise BadResponse("not-http", "the response is not HTTP")
            has_begun = True
            connection.receive_data(data)
            try:
                is_complete = self._read_events(connection)
            except h11.RemoteProtocolError:
                if data:
                    raise BadResponse("not-http", "the response is not valid HTTP") from None
                raise EOFError from None
        first = self._body.decode(errors="replace").strip().partition("\n")[0].strip()
        return (first if first.isprintable() and first else self._status_line)[:_TEXT_MAX]

    def _read_events(self, connection: h11.Connection) -> bool:
        """Process what has arrived. Return whether the response is complete."""
        while (event := connection.next_event()) is not h11.NEED_DATA:
            if type(event) is h11.Response:
                self.status = event.status_code
                self._status_line = f"{self.status} {event.reason.decode('latin-1')}".strip()
                if self.status >= 500:
                    raise BadResponse("status", f"answered {self._status_line}")
            elif type(event) is h11.Data:
                self._body += event.data[: _KEPT_BYTES - len(self._body)]
            elif type(event) is h11.EndOfMessage:
                return True
        return False
