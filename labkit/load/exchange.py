"""One HTTP request and its response. h11 decides whether the response is complete.

The socket is used directly: asyncio's streams would cost more than the parser does.
"""

from __future__ import annotations

import asyncio
import errno
import os
import re
import socket
import string
import zlib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, lru_cache
from urllib.parse import quote

import h11

from labkit.base.version import __version__
from labkit.load.record import Stage
from labkit.load.request import ID, ID_LENGTH, Request

_READ_BYTES = 1 << 16
_HEAD_MAX = 300 << 10
"""curl's limit for the headers of a response."""
_FIRST_LINE_BYTES = 1024
_TEXT_MAX = 60
_ID = ID.encode()
_DEFAULT_HEADERS = {"User-Agent": f"labkit/{__version__}", "Accept": "*/*"}
_KEPT_HEADER = re.compile(rb"(?im)^(?:location|set-cookie|content-encoding):[ -~]*")
_IPV4 = re.compile(r"[\d.]+")
_FINAL_STATUS = re.compile(rb"HTTP/1\.[01] [2-5]")
_HEAD = re.compile(rb"HTTP/[\d.]+ +(\d{3}[ -~]*)\r?\n((?:[^\n:]+:[^\n]*\n)*)\r?\n")


@dataclass(frozen=True, slots=True)
class Target:
    """The destination of the requests."""

    host: str
    port: int
    name: str = "localhost"
    """The value of the `Host` header, unless the request has its own."""
    timeout_s: float = 3.0
    """How long a request may take before it counts as failed."""


class BadResponse(ConnectionError):
    """A response that reports a server error, is incomplete, or is not HTTP."""

    def __init__(self, stage: Stage, reason: str) -> None:
        super().__init__(reason)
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


async def _connect(sock: socket.socket, target: Target) -> None:
    """Connect a socket. On one machine that is done at once, without a turn of the loop."""
    address = target.host, target.port
    if _IPV4.fullmatch(target.host):  # a name would block while it is resolved
        if (code := sock.connect_ex(address)) not in (0, errno.EINPROGRESS):
            raise OSError(code, os.strerror(code))
        with suppress(OSError):
            sock.getpeername()
            return
    try:
        await asyncio.get_running_loop().sock_connect(sock, address)
    except OSError as error:
        if error.errno != errno.EISCONN:
            raise


@lru_cache(maxsize=8)
def _encode(request: Request, host: str, *, keeps_open: bool) -> tuple[h11.Request, bytes]:
    """Return the bytes of a request, with its placeholders, and the event that h11 needs."""
    headers = [(name.encode(), value.encode()) for name, value in request.headers]
    if all(name.lower() != b"host" for name, _ in headers):
        headers.insert(0, (b"Host", host.encode()))
    for name, value in _DEFAULT_HEADERS.items():
        if name.lower() not in (*request.omitted, *(key.lower() for key, _ in request.headers)):
            headers.append((name.encode(), value.encode()))
    body = (request.body or "").encode(errors="surrogateescape")
    if request.body is not None or request.changes_data:
        length = len(body) + body.count(_ID) * (ID_LENGTH - len(_ID))
        headers.append((b"Content-Length", b"%d" % length))
    if not keeps_open:
        headers.append((b"Connection", b"close"))
    path = quote(request.path, string.punctuation)
    head = h11.Request(method=request.method, target=path, headers=headers)
    return head, h11.Connection(h11.CLIENT).send(head) + body


def _with_plain_head(data: bytes) -> bytes:
    """Return a response with only the headers that load needs, or b"" if curl would reject it too.

    Unlike curl and browsers, h11 rejects a space in a header's name, `Transfer-Encoding: identity`
    and a second `Content-Length`.
    """
    if not (head := _HEAD.match(data)):
        return b""
    lengths = re.findall(rb"(?im)^content-length:\s*\+?(\d+)\s*$", head[2])
    framing = b"Content-Length: %b\r\n" % lengths[-1] if lengths else b""
    if re.search(rb"(?im)^transfer-encoding:.*chunked", head[2]):
        framing = b"Transfer-Encoding: chunked\r\n"
    kept = b"".join(line + b"\r\n" for line in _KEPT_HEADER.findall(head[2]))
    return b"HTTP/1.0 %b\r\n%b\r\n%b" % (head[1], framing + kept, data[head.end() :])


class Exchange:
    """A request and its response. After a failure, the attributes show how far it came."""

    def __init__(self, target: Target, request: Request, identifier: str, body_max: int) -> None:
        """`identifier` replaces `{{id}}`. Of the response's body, `body_max` bytes are kept."""
        self._target, self.request = target, request
        self._identifier, self._body_max = identifier, body_max
        self.is_connected = self.has_received = False
        self.is_reused = False
        """Whether its connection has served an earlier request."""
        self.is_reusable = False
        """Whether the server is ready for another request on that connection."""
        self.address = ""
        """The replica that has got the request, if that was seen."""
        self.failure: OSError | EOFError | None = None
        self.status = 0
        """The response's status, or 0 if none has arrived."""
        self._status_line = ""
        self._headers: Sequence[tuple[bytes, bytes]] = ()
        self.body = b""

    async def run(self, sock: socket.socket, *, keeps_open: bool = False) -> None:
        """Send the request and read the whole response. Raises OSError or EOFError."""
        loop, target = asyncio.get_running_loop(), self._target
        if not self.is_reused:
            await _connect(sock, target)
        self.is_connected = True
        event, message = _encode(self.request, target.name, keeps_open=keeps_open)
        if self._identifier:
            message = message.replace(_ID, self._identifier.encode())
        await loop.sock_sendall(sock, message)
        connection, is_complete, head = None, False, b""
        while not is_complete:
            data = await loop.sock_recv(sock, _READ_BYTES)
            if not self.status:
                head += data
                self.has_received = bool(head)
                # h11 would wait for the end of the headers, which another protocol never sends.
                if not b"HTTP/".startswith(head[:5]):
                    raise BadResponse("not-http", "the response is not HTTP")
            connection = connection or _parser_for(event, data)
            try:
                is_complete = self._receive(connection, data)
            except h11.RemoteProtocolError as error:
                if not data:
                    raise EOFError from None
                if self.status or not (head := _with_plain_head(head)):
                    raise self._invalid(error) from None
                connection = _parser_for(event, head)
                try:
                    is_complete = self._receive(connection, head)
                except h11.RemoteProtocolError as second_error:
                    raise self._invalid(second_error) from None
        if self.body.startswith((b"\x1f\x8b", b"x")) and self.header("content-encoding"):
            self._decompress()

    def _decompress(self) -> None:
        """Decode gzip or deflate, up to the same limit as for any body."""
        try:
            decompressor = zlib.decompressobj(zlib.MAX_WBITS | 32)
            self.body = decompressor.decompress(self.body, self._body_max)
        except zlib.error:
            raise BadResponse("not-http", "the response's compressed body is damaged") from None

    def headers(self, name: str) -> list[str]:
        """Return the values of a response's header, given in lowercase."""
        key = name.encode()
        return [value.decode("latin-1") for item, value in self._headers if item == key]

    def header(self, name: str) -> str:
        """Return the first of these values, or ""."""
        return next(iter(self.headers(name)), "")

    @property
    def is_truncated(self) -> bool:
        return len(self.body) == self._body_max

    def _invalid(self, error: h11.RemoteProtocolError) -> BadResponse:
        reason = str(error).partition(": bytearray")[0]  # the rest quotes the server's bytes
        return BadResponse("not-http", f"the response is not valid HTTP: {self.shown(reason)}")

    def _receive(self, connection: h11.Connection, data: bytes) -> bool:
        """Process what has arrived. Return whether the response is complete."""
        connection.receive_data(data)
        while (event := connection.next_event()) is not h11.NEED_DATA:
            if type(event) is h11.Response:
                self.status, self._headers = event.status_code, event.headers
                self._status_line = f"{self.status} {event.reason.decode('latin-1')}".strip()
                if self.status >= 500:
                    raise self.rejection()
            elif type(event) is h11.Data:
                self.body += event.data[: self._body_max - len(self.body)]
            elif type(event) is h11.EndOfMessage:
                self.is_reusable = connection.their_state is h11.DONE
                return True
        return False

    def rejection(self) -> BadResponse:
        """Return the error for a response whose status is a failure."""
        return BadResponse("status", self.shown(f"answered {self._status_line}"))

    def first_line(self) -> str:
        """Return the body's first line, or else the status."""
        text = self.body[:_FIRST_LINE_BYTES].decode(errors="replace")
        first = text.strip().partition("\n")[0].strip()
        return self.shown(first if first.isprintable() and first else self._status_line)

    def shown(self, text: str) -> str:
        """Return the start of a text from the server, without secrets."""
        if self._identifier:
            text = text.replace(self._identifier, ID)
        return self.request.conceal(text)[:_TEXT_MAX]

    def describe(self) -> tuple[Stage, str]:
        """Return where the exchange has failed, and the reason for people."""
        error = self.failure or self.rejection()
        stage: Stage = "interrupted" if self.is_connected else "connect"
        timeout_s = self._target.timeout_s
        match error:
            case BadResponse():
                return error.stage, str(error)
            case TimeoutError() if self.status:
                return "timeout", f"the response did not end within {timeout_s:g} s"
            case TimeoutError():
                stage = "timeout" if self.is_connected else "connect-timeout"
                return stage, f"no answer within {timeout_s:g} s"
            case ConnectionRefusedError():
                return stage, "connection refused"
            case EOFError() | ConnectionResetError() | BrokenPipeError():
                return stage, "the connection was interrupted"
            case OSError(errno=errno.EHOSTUNREACH | errno.ENETUNREACH):
                return stage, "no route to host"
        return stage, str(error)[:_TEXT_MAX]


def _parser_for(request: h11.Request, start: bytes) -> h11.Connection:
    """Return a parser for the response that begins with `start`."""
    connection = h11.Connection(h11.CLIENT, _HEAD_MAX)
    # Showing h11 the request costs a tenth of the sender's time, and it needs that only here.
    if request.method == b"HEAD" or not _FINAL_STATUS.match(start):
        connection.send(request)
    return connection
