"""Docker's multiplexed stream format (stdcopy): stream id, three zeros, four-byte size, payload.

Reference: Docker Engine API, "Stream format" of attach.
"""

from __future__ import annotations

from typing import Protocol

_HEADER_BYTES = 8
_STDOUT = 1


class _Reader(Protocol):
    async def read(self, n: int = ..., /) -> bytes: ...


def frame(piece: bytes, stream: int = _STDOUT) -> bytes:
    """Wrap a chunk of output in a frame."""
    return bytes((stream, 0, 0, 0)) + len(piece).to_bytes(4, "big") + piece


class Framed:
    """A reader that wraps terminal output in frames, for a client that requested multiplexing."""

    def __init__(self, raw: _Reader) -> None:
        self._raw = raw

    async def read(self, n: int = 1 << 16, /) -> bytes:
        """Return the next chunk as a frame, or b"" at the end of the stream."""
        chunk = await self._raw.read(max(1, n - _HEADER_BYTES) if n > 0 else 1 << 16)
        return frame(chunk) if chunk else b""


class Unframed:
    """A reader that demultiplexes stdout for a client that requested a raw stream."""

    def __init__(self, framed: _Reader) -> None:
        self._framed = framed
        self._header = b""
        self._payload_remaining = 0

    async def read(self, n: int = 1 << 16, /) -> bytes:
        """Return the next chunk of stdout, or b"" at the end of the stream."""
        while data := await self._framed.read(n):
            output = bytearray()
            while data:
                if not self._payload_remaining:
                    missing = _HEADER_BYTES - len(self._header)
                    self._header, data = self._header + data[:missing], data[missing:]
                    if len(self._header) < _HEADER_BYTES:
                        break
                    self._payload_remaining = int.from_bytes(self._header[4:], "big")
                    self._is_stdout = self._header[0] == _STDOUT
                    self._header = b""
                    continue
                chunk, data = data[: self._payload_remaining], data[self._payload_remaining :]
                self._payload_remaining -= len(chunk)
                if self._is_stdout:
                    output += chunk
            if output:
                return bytes(output)
        return b""
