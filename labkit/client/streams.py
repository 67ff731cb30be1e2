"""Engine API responses: buffered, streamed, or hijacked as a raw connection."""

from __future__ import annotations

import codecs
import contextlib
import json
import socket
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Self

from labkit.base.errors import SystemFailure

if TYPE_CHECKING:
    import http.client

_CHUNK = 1 << 16


class Response:
    """A fully read response: `status`, `headers` (case-insensitive) and `body`."""

    def __init__(self, status: int, headers: http.client.HTTPMessage, body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    def json(self) -> Any:
        """Return the body decoded as JSON, or None if it is empty."""
        return json.loads(self.body) if self.body.strip() else None

    @property
    def text(self) -> str:
        return self.body.decode(errors="replace")


class StreamResponse:
    """A streaming response. Close it, or use it in a `with` block."""

    def __init__(
        self, connection: http.client.HTTPConnection, response: http.client.HTTPResponse
    ) -> None:
        self._connection = connection
        self._response = response
        self.status = response.status
        self.headers = response.headers
        self._on_data: Callable[[bytes], None] | None = None
        self._on_close: Callable[[], None] | None = None

    def observe(self, on_data: Callable[[bytes], None], on_close: Callable[[], None]) -> None:
        """Pass the body to `on_data` as it is read, and call `on_close` once at the end."""
        self._on_data, self._on_close = on_data, on_close

    def _observed(self, data: bytes) -> bytes:
        if self._on_data is not None:
            self._on_data(data)
        return data

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[bytes]:
        return self.chunks()

    def read(self, size: int = -1) -> bytes:
        """Read up to `size` bytes (all with -1) like a file; return b"" at the end."""
        return self._observed(self._response.read(None if size < 0 else size))

    def chunks(self) -> Iterator[bytes]:
        """Yield chunks of the body as they arrive."""
        while data := self._response.read1(_CHUNK):
            yield self._observed(data)

    def json_lines(self) -> Iterator[Any]:
        """Yield consecutive JSON values from the body, with or without newlines between them."""
        decoder = json.JSONDecoder()
        text = ""
        incremental = codecs.getincrementaldecoder("utf-8")("replace")
        for data in self.chunks():
            text = (text + incremental.decode(data)).lstrip()
            while text:
                try:
                    value, end = decoder.raw_decode(text)
                except json.JSONDecodeError:
                    break
                yield value
                text = text[end:].lstrip()
        if text.strip():
            raise SystemFailure("the engine's response ended in the middle of a JSON value")

    def frames(self) -> Iterator[tuple[int, bytes]]:
        """Yield Docker's multiplexed frames as (stream, data): 1 stdout, 2 stderr, 3
        system error.
        """
        buffer = bytearray()
        for data in self.chunks():
            buffer += data
            while frame := _take_frame(buffer):
                yield frame

    def settimeout(self, seconds: float | None) -> None:
        """Set the read timeout; None waits indefinitely."""
        if self._connection.sock is not None:
            self._connection.sock.settimeout(seconds)

    def abort(self) -> None:
        """Interrupt the stream from another thread, so the reader sees end of file.

        `close` would block until the reader returns.
        """
        sock = self._connection.sock
        if sock is None:  # with `Connection: close`, the response owns the socket
            raw = getattr(self._response.fp, "raw", None)
            sock = getattr(raw, "_sock", None)
        if sock is not None:
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._response.close()
        self._connection.close()
        on_close, self._on_close = self._on_close, None
        if on_close is not None:
            on_close()


def _take_frame(buffer: bytearray) -> tuple[int, bytes] | None:
    """Remove one complete frame from the front of `buffer`, or return None."""
    if len(buffer) < 8:
        return None
    size = int.from_bytes(buffer[4:8], "big")
    if len(buffer) < 8 + size:
        return None
    frame = (buffer[0], bytes(buffer[8 : 8 + size]))
    del buffer[: 8 + size]
    return frame


class HijackedStream:
    """A bidirectional raw byte stream on an upgraded connection.

    Reading keeps its own buffer, so that a KeyboardInterrupt between two reads loses nothing and
    reading can resume afterwards. Reading and writing may happen in different threads.
    """

    def __init__(
        self, sock: socket.socket, buffered: bytes, status: int, headers: http.client.HTTPMessage
    ) -> None:
        self.socket = sock
        self.status = status
        self.headers = headers
        self._buffer = bytearray(buffered)
        self._ended = False
        self._closed = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _fill(self) -> bool:
        if self._ended:
            return False
        try:
            data = self.socket.recv(_CHUNK)
        except (ConnectionResetError, BrokenPipeError):
            data = b""
        except OSError:
            if not self._closed:
                raise
            data = b""  # closed by another thread: treat as end of file
        self._ended = not data
        self._buffer += data
        return bool(data)

    def read_raw(self) -> bytes:
        """Return the next bytes that arrive, or b"" at the end. For sessions with a TTY."""
        if not self._buffer:
            self._fill()
        data = bytes(self._buffer)
        self._buffer.clear()
        return data

    def read_frame(self) -> tuple[int, bytes] | None:
        """Return the next multiplexed frame, or None at the end. For sessions without a TTY."""
        while True:
            frame = _take_frame(self._buffer)
            if frame is not None or not self._fill():
                return frame

    def frames(self) -> Iterator[tuple[int, bytes]]:
        """Yield multiplexed frames until the stream ends."""
        while (frame := self.read_frame()) is not None:
            yield frame

    def write(self, data: bytes) -> None:
        """Send data to the remote process's stdin."""
        self.socket.sendall(data)

    def close_stdin(self) -> None:
        """Signal the end of stdin by half-closing the socket; output can still be read."""
        with contextlib.suppress(OSError):  # the peer closed; the next read reports it
            self.socket.shutdown(socket.SHUT_WR)

    def abort(self) -> None:
        """Interrupt the stream from another thread; equivalent to `close`."""
        self.close()

    def close(self) -> None:
        self._closed = True
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes a thread that is reading
        self.socket.close()
