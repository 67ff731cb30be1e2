"""A stream multiplexer with yamux's frames and per-stream flow control.

It performs no I/O: the caller reads, writes and waits. A frame is a header (version, type, flags,
stream, length) and, for data, that many bytes. A side may send only as much as the peer's window
allows, so a stalled reader blocks only its own stream. Unlike in yamux, the window is larger,
because one side may wait long for a CPU, and a stream's SYN frame carries the name of its target.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from dataclasses import dataclass, field

from labkit.base.errors import SystemFailure

WINDOW_BYTES = 1 << 20
"""The number of bytes that a side may send on a stream before the peer has consumed any."""
FRAME_BYTES_MAX = 1 << 18
_HEADER = struct.Struct("!BBHII")
HEADER_BYTES = _HEADER.size
_DATA, _WINDOW = 0, 1
_SYN, _FIN, _RST = 1, 4, 8


class WireError(SystemFailure):
    """A protocol violation by the peer, after which no further data can be trusted."""


@dataclass(frozen=True, slots=True)
class Event:
    """An event on a stream.

    `kind` is opened (`data` is the target), data, ended (no more data will come), reset (the
    stream is gone) or room (more may be sent).
    """

    kind: str
    stream: int
    data: bytes | memoryview = b""


@dataclass(slots=True)
class _Stream:
    room: int = WINDOW_BYTES
    """The remaining send window."""
    expected: int = WINDOW_BYTES
    """The remaining receive window."""
    taken: int = 0
    """Bytes consumed but not yet announced in a window update."""
    ended: set[str] = field(default_factory=set)


class Multiplexer:
    """One end of the multiplexer. The `first` end uses odd stream IDs, the other even ones."""

    def __init__(self, *, first: bool) -> None:
        self._next = 1 if first else 2
        self._streams: dict[int, _Stream] = {}
        self._unread = b""

    def __len__(self) -> int:
        return len(self._streams)

    def room(self, stream: int) -> int:
        """Return how many bytes may be sent on a stream now; 0 if it is closed."""
        state = self._streams.get(stream)
        return 0 if state is None else min(state.room, FRAME_BYTES_MAX)

    # -- sending: each returns the frame ---------------------------------------------------------

    def open(self, target: bytes) -> tuple[int, bytes]:
        """Open a stream to `target`; return its ID and its SYN frame."""
        number = self._next
        self._next += 2
        self._streams[number] = _Stream()
        return number, _HEADER.pack(0, _DATA, _SYN, number, len(target)) + target

    def send(self, stream: int, data: bytes | memoryview) -> bytes:
        """Return the frame header for `data`, which must fit in the send window."""
        state = self._streams[stream]
        assert 0 < len(data) <= state.room, "more than the other side has room for"
        state.room -= len(data)
        return _HEADER.pack(0, _DATA, 0, stream, len(data))

    def end(self, stream: int) -> bytes:
        """Half-close a stream and return its FIN frame."""
        self._end(stream, "sending")
        return _HEADER.pack(0, _DATA, _FIN, stream, 0)

    def reset(self, stream: int) -> bytes:
        """Reset a stream and return its RST frame, or b"" if it is already closed."""
        if self._streams.pop(stream, None) is None:
            return b""
        return _HEADER.pack(0, _WINDOW, _RST, stream, 0)

    def consume(self, stream: int, count: int) -> bytes:
        """Record that `count` received bytes were consumed; return a window update if one
        is due.
        """
        state = self._streams.get(stream)
        if state is None:
            return b""
        state.taken += count
        # Updates are batched, so that not every write costs a frame in return.
        if state.taken < WINDOW_BYTES // 4 or "receiving" in state.ended:
            return b""
        increment, state.taken = state.taken, 0
        state.expected += increment
        return _HEADER.pack(0, _WINDOW, 0, stream, increment)

    # -- receiving -------------------------------------------------------------------------------

    def receive(self, data: bytes | memoryview) -> Iterator[Event]:
        """Yield the events of the complete frames in `data`, and buffer the remainder.

        The data of an event is a part of `data`, not a copy, wherever a frame came whole. Raises
        WireError for a frame that no Multiplexer sends.
        """
        if self._unread:
            data = self._unread + data
        view = memoryview(data)
        position = 0
        try:
            while len(view) - position >= HEADER_BYTES:
                version, kind, flags, stream, length = _HEADER.unpack_from(view, position)
                is_data = kind == _DATA
                if version or kind > _WINDOW or (is_data and length > FRAME_BYTES_MAX):
                    raise WireError(f"invalid frame: {bytes(view[position : position + 12])!r}")
                end = position + HEADER_BYTES + (length if is_data else 0)
                if end > len(view):
                    return
                body = view[position + HEADER_BYTES : end]
                position = end
                yield from self._handle_frame(stream, flags, length, body if is_data else None)
        finally:
            self._unread = bytes(view[position:])

    def _handle_frame(
        self, number: int, flags: int, length: int, body: memoryview | None
    ) -> Iterator[Event]:
        if flags & _SYN:
            if number in self._streams or number % 2 == self._next % 2 or body is None:
                raise WireError(f"stream {number} cannot be opened by the other side")
            self._streams[number] = _Stream()
            yield Event("opened", number, body)
            return
        state = self._streams.get(number)
        if state is None:
            return  # the stream was reset while this frame was in flight
        if flags & _RST:
            del self._streams[number]
            yield Event("reset", number)
        elif body is None:
            state.room += length
            yield Event("room", number)
        elif body:
            state.expected -= length
            if state.expected < 0 or "receiving" in state.ended:
                raise WireError(f"stream {number} exceeded its receive window")
            yield Event("data", number, body)
        if flags & _FIN:
            self._end(number, "receiving")
            yield Event("ended", number)

    def _end(self, stream: int, direction: str) -> None:
        state = self._streams[stream]
        state.ended.add(direction)
        if len(state.ended) == 2:
            del self._streams[stream]
