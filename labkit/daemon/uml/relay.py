"""A relay of connections between the host and the UML kernel; both sides run the same loop.

It uses epoll directly because that starts faster than asyncio, and reports a client's full close
(EPOLLHUP) after a half-close, which is how a hijacked connection ends.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import select
import signal
import socket
import struct
import termios
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import replace

from labkit.daemon.uml.multiplexer import FRAME_BYTES_MAX, Event, Multiplexer
from labkit.daemon.uml.ring_buffer import RingTransport

Connector = Callable[[str], socket.socket | None]
"""A function that returns a connected or connecting socket for a target, or None to retry later.

It raises OSError if the target is unreachable.
"""

_IN, _OUT, _HUP = select.EPOLLIN, select.EPOLLOUT, select.EPOLLHUP | select.EPOLLERR
_FRAME_ROOM = FRAME_BYTES_MAX + (1 << 16)
"""The ring space for a full frame and the control frames that precede it."""
_CONNECT_RETRY_S = 0.01
_SIGNALS_MAX = 4096
_UNREAD_POLL_S, _UNREAD_POLL_S_MAX = 0.0005, 0.1


class _Endpoint:
    """A local connection and the multiplexed stream that it is attached to."""

    __slots__ = (
        "connection",
        "ending",
        "has_heard",
        "held",
        "least",
        "mask",
        "pending",
        "reading",
        "stream",
    )

    def __init__(self, connection: socket.socket, stream: int) -> None:
        self.connection = connection
        self.stream = stream
        self.pending: deque[memoryview] = deque()
        self.reading = True
        """True until the local connection reaches end of file."""
        self.ending = False
        """True if the peer has ended the stream; the write side is shut down once it is flushed."""
        self.has_heard = False
        """True if the peer has sent data or an end of stream."""
        self.held = False
        """True if writes are paused until the client has read the data already sent."""
        self.least = 1 if connection.type == socket.SOCK_STREAM else 1 << 16
        """The minimum send window for a read; a datagram that does not fit would be truncated."""
        self.mask = 0


class Relay:
    """One side of the relay. `connect` opens the connections that the peer requests."""

    def __init__(self, wire: RingTransport, connect: Connector, *, first: bool) -> None:
        self._wire = wire
        self._connect = connect
        self._streams = Multiplexer(first=first)
        self._poller = select.epoll()
        self._handlers: dict[int, Callable[[int], None]] = {}
        """The event handler of each file descriptor."""
        self._endpoints: dict[int, _Endpoint] = {}
        """The endpoints by stream ID."""
        self._early_events: dict[int, list[Event]] = {}
        """Events buffered for streams whose connection is not open yet."""
        self._unsent: deque[bytes] = deque()
        self._throttled: set[_Endpoint] = set()
        """The endpoints that are not read while the ring buffer is full."""
        self._timers: list[tuple[float, Callable[[], None]]] = []
        self._buffer = memoryview(bytearray(FRAME_BYTES_MAX))
        """A reusable read buffer: in a UML kernel, allocating memory costs more than copying."""
        self.is_running = True
        self.before_answer: Callable[[], None] = lambda: None
        """A callback that runs before the headers of an HTTP response are sent to the peer."""
        self.watch(wire.bell, self._on_wakeup)

    # -- public interface ------------------------------------------------------------------------

    def watch(self, descriptor: int, act: Callable[[], None]) -> None:
        """Call `act` whenever `descriptor` can be read."""
        self._handlers[descriptor] = lambda _: act()
        self._poller.register(descriptor, _IN)

    def unwatch(self, descriptor: int) -> None:
        """Stop watching `descriptor`."""
        if self._handlers.pop(descriptor, None) is not None:
            self._poller.unregister(descriptor)

    def watch_signals(self, numbers: Iterable[int], act: Callable[[], None]) -> None:
        """Call `act` whenever one of the signals `numbers` is received."""
        read_fd, write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        signal.set_wakeup_fd(write_fd, warn_on_full_buffer=False)
        for number in numbers:
            # Python writes to the wake-up pipe only for a signal that has a handler.
            signal.signal(number, lambda *_: None)

        def wake() -> None:
            os.read(read_fd, _SIGNALS_MAX)
            act()

        self.watch(read_fd, wake)

    def after(self, seconds: float, act: Callable[[], None]) -> None:
        """Call `act` once after `seconds`."""
        self._timers.append((time.monotonic() + seconds, act))

    def forward(self, connection: socket.socket, target: str) -> None:
        """Forward a local connection to `target` on the other side."""
        stream, frame = self._streams.open(target.encode())
        self._send(frame)
        self._attach(connection, stream)

    def dial(self, target: str) -> socket.socket:
        """Return a socket connected to `target` on the other side."""
        ours, theirs = socket.socketpair()
        self.forward(theirs, target)
        return ours

    def stop(self) -> None:
        """Make `run` return after the current iteration."""
        self.is_running = False

    def close(self) -> None:
        """Disconnect, which makes the peer's `run` return."""
        with socket.socket(fileno=self._wire.bell) as bell, contextlib.suppress(OSError):
            # Closing with unread bytes resets the socket, which a serial line does not treat as end
            # of file.
            bell.shutdown(socket.SHUT_RDWR)
            while bell.recv(_SIGNALS_MAX):
                pass

    def run(self) -> None:
        """Relay data until `stop` is called or the peer disconnects."""
        poll = self._poller.poll
        while self.is_running:
            next_due = min((due for due, _ in self._timers), default=None)
            timeout_s = None if next_due is None else max(0.0, next_due - time.monotonic())
            # Look up the handlers first: an earlier handler may close a descriptor, which is then
            # reused.
            for handler, events in [
                (self._handlers[descriptor], events) for descriptor, events in poll(timeout_s)
            ]:
                handler(events)
            now = time.monotonic()
            due = [act for when, act in self._timers if when <= now]
            self._timers = [timer for timer in self._timers if timer[0] > now]
            for act in due:
                act()

    # -- ring buffer transport -------------------------------------------------------------------

    def _on_wakeup(self) -> None:
        if not self._wire.drain_wakeups():
            self.stop()
            return
        while data := self._wire.peek():
            for event in self._streams.receive(data):
                self._handle_stream_event(event)
            self._wire.consume(len(data))
        while self._unsent and self._wire.room() >= len(self._unsent[0]):
            self._wire.send(self._unsent.popleft())
        if self._throttled and not self._unsent and self._wire.room() >= _FRAME_ROOM:
            throttled, self._throttled = self._throttled, set()
            for end in throttled:
                self._update_poll_mask(end)

    def _send(self, frame: bytes) -> None:
        """Send a small control frame, or queue it until the ring buffer has space."""
        if not frame:
            return
        if self._unsent or self._wire.room() < len(frame):
            self._unsent.append(frame)
        else:
            self._wire.send(frame)

    def _handle_stream_event(self, event: Event) -> None:
        if event.kind == "opened":
            self._early_events[event.stream] = []
            self._open(event.stream, bytes(event.data).decode(errors="replace"))
            return
        if event.stream in self._early_events:
            self._early_events[event.stream].append(replace(event, data=bytes(event.data)))
            return
        end = self._endpoints.get(event.stream)
        if end is None:
            return
        end.has_heard |= event.kind in ("data", "ended")
        if event.kind == "data":
            end.pending.append(memoryview(event.data))
            self._write(end)
            if end.pending:  # copy it, because the ring buffer reuses this space
                end.pending[-1] = memoryview(bytes(end.pending[-1]))
        elif event.kind == "ended":
            end.ending = True
            self._write(end)
        elif event.kind == "reset" and not end.has_heard and _is_inet(end.connection):
            # Report a refused connection as a reset, not as an empty response.
            end.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self._drop(end)
        elif event.kind == "reset":
            end.reading, end.ending = False, True
            self._write(end)
        else:
            self._update_poll_mask(end)

    def _open(self, stream: int, target: str) -> None:
        try:
            connection = self._connect(target)
        except OSError:
            del self._early_events[stream]
            self._send(self._streams.reset(stream))
            return
        if connection is None:
            self.after(_CONNECT_RETRY_S, lambda: self._open(stream, target))
            return
        self._attach(connection, stream)
        for event in self._early_events.pop(stream):
            self._handle_stream_event(event)

    # -- connections -----------------------------------------------------------------------------

    def _attach(self, connection: socket.socket, stream: int) -> None:
        connection.setblocking(False)
        end = _Endpoint(connection, stream)
        self._endpoints[stream] = end
        self._handlers[connection.fileno()] = lambda events: self._handle_poll_events(end, events)
        self._poller.register(connection.fileno(), 0)
        self._update_poll_mask(end)

    def _update_poll_mask(self, end: _Endpoint) -> None:
        """Update the connection's epoll mask. A hangup is always reported."""
        if end.connection.fileno() < 0:
            return
        mask = _OUT if end.pending and not end.held else 0
        has_room = self._streams.room(end.stream) >= end.least
        if end.reading and end not in self._throttled and has_room:
            mask |= _IN
        if mask != end.mask:
            end.mask = mask
            self._poller.modify(end.connection.fileno(), mask)

    def _handle_poll_events(self, end: _Endpoint, events: int) -> None:
        if events & _OUT and end.mask & _OUT:
            self._write(end)
        if end.connection.fileno() < 0:
            return
        if events & _IN and end.mask & _IN:
            self._read(end)
        elif events & _HUP:
            # Both directions are shut down. Buffered data is read once there is space.
            if end.reading and _queued_bytes(end.connection, termios.FIONREAD):
                # One notification is enough. The mask may have been widened since this event was
                # polled.
                if not end.mask:
                    end.mask = select.EPOLLET
                    self._poller.modify(end.connection.fileno(), end.mask)
                return
            self._abort(end)

    def _read(self, end: _Endpoint) -> None:
        room = min(self._streams.room(end.stream), FRAME_BYTES_MAX)
        if self._unsent or self._wire.room() < _FRAME_ROOM:
            self._throttled.add(end)
            self._update_poll_mask(end)
            return
        try:
            data = self._buffer[: end.connection.recv_into(self._buffer, room)]
        except BlockingIOError:
            return
        except OSError:
            self._abort(end)
            return
        if data:
            if bytes(data[:7]) == b"HTTP/1." and end.connection.family == socket.AF_UNIX:
                self.before_answer()
            self._wire.send(self._streams.send(end.stream, data), data)
        else:
            end.reading = False
            self._send(self._streams.end(end.stream))
            if self._close_if_done(end):
                return
        self._update_poll_mask(end)

    def _write(self, end: _Endpoint) -> None:
        try:
            while end.pending and not end.held:
                sent = end.connection.send(end.pending[0])
                self._send(self._streams.consume(end.stream, sent))
                rest = end.pending[0][sent:]
                if rest:
                    end.pending[0] = rest
                    continue
                self._pause_after_headers(end, end.pending.popleft())
        except BlockingIOError:
            pass
        except OSError:
            self._abort(end)
            return
        if end.ending and not end.pending:
            with contextlib.suppress(OSError):
                end.connection.shutdown(socket.SHUT_WR)
            if self._close_if_done(end):
                return
        self._update_poll_mask(end)

    def _pause_after_headers(self, end: _Endpoint, written: memoryview) -> None:
        """Pause writing after HTTP response headers until the client has read them, as labkitd
        does.

        Clients that hijack a connection would lose data that arrives together with the headers.
        """
        is_head = bytes(written[:7]) == b"HTTP/1." and bytes(written[-4:]) == b"\r\n\r\n"
        if is_head and is_unread(end.connection):
            end.held = True
            self.after(_UNREAD_POLL_S, lambda: self._resume_when_read(end))

    def _resume_when_read(self, end: _Endpoint, waited_s: float = _UNREAD_POLL_S) -> None:
        if end.connection.fileno() < 0:
            return
        if is_unread(end.connection):
            pause_s = min(2 * waited_s, _UNREAD_POLL_S_MAX)  # the client may have been stopped
            self.after(pause_s, lambda: self._resume_when_read(end, pause_s))
            return
        end.held = False
        self._write(end)

    def _close_if_done(self, end: _Endpoint) -> bool:
        """Close a connection if both directions have ended, and return whether it was closed."""
        if end.reading or not end.ending or end.pending:
            return False
        self._drop(end)
        return True

    def _abort(self, end: _Endpoint) -> None:
        """Reset the stream of a broken connection and close the connection."""
        self._send(self._streams.reset(end.stream))
        self._drop(end)

    def _drop(self, end: _Endpoint) -> None:
        descriptor = end.connection.fileno()
        if descriptor < 0:
            return
        self._throttled.discard(end)
        self._endpoints.pop(end.stream, None)
        del self._handlers[descriptor]
        self._poller.unregister(descriptor)
        end.connection.close()


def _is_inet(connection: socket.socket) -> bool:
    return connection.family != socket.AF_UNIX


def _queued_bytes(connection: socket.socket, request: int) -> int:
    packed = fcntl.ioctl(connection.fileno(), request, struct.pack("i", 0))
    return int(struct.unpack("i", packed)[0])


def is_unread(connection: socket.socket) -> bool:
    """Return whether a Unix socket's peer has unread data; False for other socket families."""
    if connection.family != socket.AF_UNIX:
        return False
    with contextlib.suppress(OSError):
        return _queued_bytes(connection, termios.TIOCOUTQ) > 0
    return False
