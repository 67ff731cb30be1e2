"""One HTTP/1.1 request and its response, on a stream that no HTTP client can open itself.

Import this module where it is first needed: h11 would slow down the start of a daemon.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import NamedTuple

import h11

_HEAD_BYTES_MAX = 300 << 10
"""curl's limit for the headers of a response."""
_MALFORMED = "malformed HTTP response"


class ResponseHead(NamedTuple):
    """The status of a response, and its headers as the server spelt them."""

    status: int
    headers: list[tuple[str, str]]

    def header(self, name: str) -> str:
        """Return the first value of the header with this lower-case name, or ""."""
        return next((value for key, value in self.headers if key.lower() == name), "")


class HttpExchange:
    """The client's side. `receive` returns the stream's next bytes, or b"" at its end.

    Reading raises EOFError if the stream ends too early, and ValueError if it is not HTTP.
    """

    def __init__(self, receive: Callable[[], Awaitable[bytes]]) -> None:
        self._receive = receive
        self._connection = h11.Connection(h11.CLIENT, _HEAD_BYTES_MAX)
        self._is_chunked = False
        self._after_upgrade = b""

    def encode_request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes = b""
    ) -> bytes:
        """Return the bytes to send. Raises ValueError for what HTTP does not allow."""
        fields = [
            (name.encode(), value.strip().encode(errors="surrogateescape"))
            for name, value in headers
        ]
        if body or method in ("POST", "PUT", "PATCH"):
            fields.append((b"Content-Length", b"%d" % len(body)))
        try:
            data = self._connection.send(h11.Request(method=method, target=target, headers=fields))
            if body:
                data += self._connection.send(h11.Data(body))
            return data + self._connection.send(h11.EndOfMessage())
        except h11.LocalProtocolError as error:
            raise ValueError(f"invalid request: {error}") from None

    async def read_head(self) -> ResponseHead:
        """Return the final response, or the one with status 101 that accepts an upgrade."""
        while True:
            event = await self._next_event()
            assert isinstance(event, h11.Response | h11.InformationalResponse)
            if event.status_code == 101 or isinstance(event, h11.Response):
                break
        headers = [
            (name.decode(), value.decode(errors="replace"))
            for name, value in event.headers.raw_items()
        ]
        head = ResponseHead(event.status_code, headers)
        self._is_chunked = bool(head.header("transfer-encoding"))
        self._after_upgrade = self._connection.trailing_data[0]
        return head

    async def read(self, *, whole_chunk: bool = False) -> bytes:
        """Return the next part of the body or of the upgraded stream, or b"" at its end.

        With `whole_chunk`, each part of a chunked body is what the server wrote at once.
        """
        if self._connection.their_state is h11.SWITCHED_PROTOCOL:
            data, self._after_upgrade = self._after_upgrade, b""
            return data or await self._receive()
        part = bytearray()
        while self._connection.their_state is h11.SEND_BODY:
            event = await self._next_event()
            if isinstance(event, h11.Data):
                part += event.data
                if event.chunk_end or not (whole_chunk and self._is_chunked):
                    break
        return bytes(part)

    async def read_body(self) -> bytes:
        """Return the rest of the body."""
        body = bytearray()
        while data := await self.read():
            body += data
        return bytes(body)

    async def _next_event(self) -> object:
        try:
            while (event := self._connection.next_event()) is h11.NEED_DATA:
                self._connection.receive_data(await self._receive())
                self._reject_other_protocol()
        except h11.RemoteProtocolError:
            _, has_ended = self._connection.trailing_data
            raise (EOFError("EOF") if has_ended else ValueError(_MALFORMED)) from None
        return event

    def _reject_other_protocol(self) -> None:
        """Fail at once where h11 would wait for the end of headers that never come."""
        if self._connection.their_state is h11.SEND_RESPONSE:
            buffered, _ = self._connection.trailing_data
            if not b"HTTP/".startswith(buffered[:5]):
                raise ValueError(_MALFORMED)
