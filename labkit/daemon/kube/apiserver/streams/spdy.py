"""The subset of SPDY/3.1 that kubectl uses: streams with headers, data and half-close.

As in Kubernetes' implementation there is no per-stream flow control: that of the connection applies
to all streams together.
"""

from __future__ import annotations

import asyncio
import struct
import zlib
from collections.abc import Awaitable, Callable, Mapping

from labkit.base.errors import InvalidParameter

_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _PING, _GOAWAY = 1, 2, 3, 6, 7
_FIN = 1
_FRAME_MAX = 1 << 24
_QUEUED_FRAMES_MAX = 256
_HEADERS_MAX = 1 << 16
_WORDS = (
    "options, head, post, put, delete, trace, accept, accept-charset, accept-encoding, "
    "accept-language, accept-ranges, age, allow, authorization, cache-control, connection, "
    "content-base, content-encoding, content-language, content-length, content-location, "
    "content-md5, content-range, content-type, date, etag, expect, expires, from, host, "
    "if-match, if-modified-since, if-none-match, if-range, if-unmodified-since, last-modified, "
    "location, max-forwards, pragma, proxy-authenticate, proxy-authorization, range, referer, "
    "retry-after, server, te, trailer, transfer-encoding, upgrade, user-agent, vary, via, "
    "warning, www-authenticate, method, get, status, 200 OK, version, HTTP/1.1, url, public, "
    "set-cookie, keep-alive, origin"
)
_REST = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505"
    "203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request"
    "401 Unauthorized403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented"
    "503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 "
    "Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,"
    "application/xml,application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age="
    "gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)
DICTIONARY = b"".join(struct.pack(">I", len(word)) + word.encode() for word in _WORDS.split(", "))
DICTIONARY += _REST.encode()
"""The initial zlib dictionary for header compression (section 2.6.10.1 of the draft)."""


class SpdyStream:
    """One stream of a SPDY connection, opened by the client."""

    def __init__(self, connection: SpdyConnection, number: int, headers: Mapping[str, str]) -> None:
        self.number = number
        self.headers = headers
        """The stream's headers, with names in lower case."""
        self._connection = connection
        self._received: asyncio.Queue[bytes] = asyncio.Queue(_QUEUED_FRAMES_MAX)
        self._has_ended = False

    async def read(self) -> bytes:
        """Return the next chunk, or b"" at the end of the stream."""
        if self._has_ended:
            return b""
        data = await self._received.get()
        self._has_ended = not data
        return data

    async def write(self, data: bytes, *, last: bool = False) -> None:
        """Send data, and with `last` close this direction. Raises ConnectionError."""
        await self._connection.send_data(self.number, data, last=last)

    async def feed_data(self, data: bytes) -> None:
        """Queue data received from the connection."""
        await self._received.put(data)

    def abort(self) -> None:
        """End the stream because it was reset or the connection was lost."""
        # This method cannot wait, so unread data makes room for the end marker.
        while self._received.full():
            self._received.get_nowait()
        self._received.put_nowait(b"")


class SpdyConnection:
    """The server side of a SPDY connection: input goes to `feed`, and output to `send`."""

    def __init__(self, send: Callable[[bytes], Awaitable[None]]) -> None:
        self.opened: asyncio.Queue[SpdyStream | None] = asyncio.Queue()
        """The streams that the client opened, in order, followed by None at the end."""
        self._send = send
        self._streams: dict[int, SpdyStream] = {}
        self._buffer = bytearray()
        self._inflate = zlib.decompressobj(zdict=DICTIONARY)
        self._deflate = zlib.compressobj(zdict=DICTIONARY)

    async def feed(self, data: bytes) -> None:
        """Process received bytes, split anywhere. Raises InvalidParameter if they are not SPDY."""
        self._buffer += data
        while len(self._buffer) >= 8:
            # The first word is a stream id or, with its top bit set, a version (15 bits) and a
            # control type (16). The second is flags (8 bits) and the length (24).
            first, second = struct.unpack_from(">II", self._buffer)
            size = second & 0xFFFFFF
            if len(self._buffer) < 8 + size:
                return
            body = bytes(self._buffer[8 : 8 + size])
            del self._buffer[: 8 + size]
            flags = second >> 24
            if first >> 31:
                if first >> 16 & 0x7FFF != 3:
                    raise InvalidParameter("this is not SPDY/3.1")
                await self._control(first & 0xFFFF, flags, body)
            else:
                await self._data(first, flags, body)

    async def _data(self, number: int, flags: int, body: bytes) -> None:
        stream = self._streams.get(number)
        if stream is None:
            return
        if body:
            await stream.feed_data(body)
        if flags & _FIN:
            await stream.feed_data(b"")

    async def _control(self, kind: int, flags: int, body: bytes) -> None:
        if kind == _SYN_STREAM and len(body) >= 10:
            number = struct.unpack_from(">I", body)[0] & 0x7FFFFFFF
            # The headers follow two stream ids, a priority and a slot.
            stream = SpdyStream(self, number, self._headers(body[10:]))
            self._streams[number] = stream
            # The reply has no headers, but their count must still pass through the zlib stream that
            # all frames of the connection share.
            block = self._deflate.compress(struct.pack(">I", 0))
            block += self._deflate.flush(zlib.Z_SYNC_FLUSH)
            await self._send(_frame(_SYN_REPLY, struct.pack(">I", number) + block))
            if flags & _FIN:
                await stream.feed_data(b"")
            self.opened.put_nowait(stream)
        elif kind == _RST_STREAM and len(body) >= 4:
            gone = self._streams.pop(struct.unpack_from(">I", body)[0] & 0x7FFFFFFF, None)
            if gone is not None:
                gone.abort()
        elif kind == _PING:
            await self._send(_frame(_PING, body))
        elif kind == _GOAWAY:
            self.end()

    def _headers(self, block: bytes) -> dict[str, str]:
        try:
            # The limit keeps a small frame from inflating into a huge one.
            text = self._inflate.decompress(block, _HEADERS_MAX)
            count, offset, fields = struct.unpack_from(">I", text)[0], 4, []
            for _ in range(2 * count):
                size = struct.unpack_from(">I", text, offset)[0]
                fields.append(text[offset + 4 : offset + 4 + size].decode())
                offset += 4 + size
        except (zlib.error, struct.error, UnicodeDecodeError) as error:
            raise InvalidParameter(f"headers of a SPDY stream cannot be read: {error}") from None
        return {name.lower(): value for name, value in zip(fields[::2], fields[1::2], strict=True)}

    async def send_data(self, number: int, data: bytes, *, last: bool = False) -> None:
        """Send data frames on one stream."""
        # Empty data still needs one round, to send FIN.
        for start in range(0, max(len(data), 1), _FRAME_MAX - 1):
            piece = data[start : start + _FRAME_MAX - 1]
            flags = _FIN if last and start + len(piece) >= len(data) else 0
            if piece or flags:
                await self._send(struct.pack(">II", number, flags << 24 | len(piece)) + piece)

    def remove_streams(self, *streams: SpdyStream) -> None:
        """Remove streams that both sides have closed."""
        for stream in streams:
            self._streams.pop(stream.number, None)

    def end(self) -> None:
        """Abort all streams and signal that no more will be opened."""
        for stream in self._streams.values():
            stream.abort()
        self._streams.clear()
        self.opened.put_nowait(None)


def _frame(kind: int, body: bytes) -> bytes:
    return struct.pack(">II", 1 << 31 | 3 << 16 | kind, len(body)) + body
