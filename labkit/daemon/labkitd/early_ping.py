"""The thread that accepts connections and answers `/_ping` without the event loop.

Docker's client pings before every command. That only checks that the daemon is listening, so it
should not wait while the daemon imports libraries or starts fifty containers. The thread peeks at
each request (MSG_PEEK) and answers pings. At its first other request a connection passes to the
real server with that request unread, or is held until there is a server.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from email.utils import formatdate

from labkit.daemon.common.version import PING_HEADERS

__all__ = ["EarlyPing", "ping_response"]

_HEAD_BYTES_MAX = 16384
_ACCEPT_RETRY_S = 0.1
_PING = re.compile(rb"(GET|HEAD) /_ping(?:\?[^ ]*)? HTTP/1\.1\r\n")


def ping_response(*, head_only: bool, close: bool = False) -> bytes:
    """Return the raw HTTP response to a ping, identical to the real server's."""
    lines = ["HTTP/1.1 200 OK"]
    lines += [f"{name}: {value}" for name, value in PING_HEADERS.items()]
    lines += [
        "Content-Type: text/plain; charset=utf-8",
        f"Content-Length: {0 if head_only else 2}",
        f"Date: {formatdate(usegmt=True)}",
    ]
    if close:
        lines.append("Connection: close")
    return "\r\n".join([*lines, "", ""]).encode() + (b"" if head_only else b"OK")


class EarlyPing:
    """A thread that answers pings on `listeners` until `hand_over` is called."""

    def __init__(self, listeners: Sequence[socket.socket]) -> None:
        self._listeners = {listener.fileno(): listener for listener in listeners}
        self._deferred: list[tuple[socket.socket, socket.socket]] = []
        self._receiver: Callable[[socket.socket, socket.socket], object] | None = None
        self._lock = threading.Lock()
        self._reading: dict[int, tuple[socket.socket, socket.socket]] = {}
        self._wakeup_read, self._wakeup_write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        self._thread = threading.Thread(target=self._poll_loop, name="labkit-accept", daemon=True)
        for listener in listeners:
            listener.setblocking(False)
        self._thread.start()

    def forward_to(self, receiver: Callable[[socket.socket, socket.socket], object]) -> None:
        """Pass held and future connections to `receiver(listener, connection)`, from any thread."""
        with self._lock:
            self._receiver = receiver
            while self._deferred:
                receiver(*self._deferred.pop(0))

    def hand_over(self) -> Mapping[socket.socket, list[socket.socket]]:
        """Stop the thread and return the open connections, grouped by listener."""
        os.write(self._wakeup_write, b"x")
        self._thread.join()
        os.close(self._wakeup_read)
        os.close(self._wakeup_write)
        connections: dict[socket.socket, list[socket.socket]] = {
            listener: [] for listener in self._listeners.values()
        }
        for listener, connection in [*self._deferred, *self._reading.values()]:
            connections[listener].append(connection)
        return connections

    def _poll_loop(self) -> None:
        poll = select.poll()
        poll.register(self._wakeup_read, select.POLLIN)
        for descriptor in self._listeners:
            poll.register(descriptor, select.POLLIN)
        while True:
            ready = poll.poll()
            if any(descriptor == self._wakeup_read for descriptor, _ in ready):
                return
            for descriptor, _ in ready:
                if descriptor in self._listeners:
                    self._accept(self._listeners[descriptor], poll)
                else:
                    self._peek_request(descriptor, poll)

    def _accept(self, listener: socket.socket, poll: select.poll) -> None:
        try:
            connection, _ = listener.accept()
        except (BlockingIOError, ConnectionError):
            return
        except OSError:
            time.sleep(_ACCEPT_RETRY_S)  # out of descriptors: the listener stays readable
            return
        connection.setblocking(False)
        self._reading[connection.fileno()] = (listener, connection)
        poll.register(connection.fileno(), select.POLLIN)

    def _peek_request(self, descriptor: int, poll: select.poll) -> None:
        """Answer a complete ping; pass on a connection that has sent anything else."""
        listener, connection = self._reading[descriptor]
        try:
            head = connection.recv(_HEAD_BYTES_MAX, socket.MSG_PEEK)
        except BlockingIOError:
            return
        except OSError:
            head = b""
        end = head.find(b"\r\n\r\n")
        ping = _PING.match(head)
        if head and (ping is None or end < 0):
            poll.unregister(descriptor)
            del self._reading[descriptor]
            with self._lock:
                if self._receiver is None:
                    self._deferred.append((listener, connection))
                else:
                    self._receiver(listener, connection)
            return
        close = not head or b"connection: close" in head[:end].lower()
        if ping is not None:
            with contextlib.suppress(OSError):
                connection.recv(end + 4)
                connection.send(ping_response(head_only=ping.group(1) == b"HEAD", close=close))
        if close:
            poll.unregister(descriptor)
            del self._reading[descriptor]
            connection.close()
