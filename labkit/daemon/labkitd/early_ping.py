"""The thread that accepts connections and answers `/_ping` without the event loop.

Docker's client pings before every command. That only checks that the daemon is listening, so it
should not wait while the daemon imports libraries or starts fifty containers. The thread answers
pings in C (native/ping.c). At its first other request a connection passes to the real server with
that request unread, or is held until there is a server.
"""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from email.utils import formatdate

from labkit.daemon.common.version import PING_HEADERS
from labkit.host.isolation.native import PingResponder

__all__ = ["EarlyPing", "ping_response"]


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
        responses = [
            ping_response(head_only=head_only, close=close)
            for head_only in (False, True)
            for close in (False, True)
        ]
        self._responder = PingResponder(list(self._listeners), responses)
        self._wakeup_read, self._wakeup_write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        self._thread = threading.Thread(target=self._serve, name="labkit-accept", daemon=True)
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
        idle = map(self._sockets_of, self._responder.idle_connections())
        for listener, connection in [*self._deferred, *idle]:
            connections[listener].append(connection)
        return connections

    def _serve(self) -> None:
        while descriptors := self._responder.next_connection(self._wakeup_read):
            listener, connection = self._sockets_of(descriptors)
            with self._lock:
                if self._receiver is None:
                    self._deferred.append((listener, connection))
                else:
                    self._receiver(listener, connection)

    def _sockets_of(self, descriptors: tuple[int, int]) -> tuple[socket.socket, socket.socket]:
        listener = self._listeners[descriptors[0]]
        connection = socket.socket(listener.family, listener.type, 0, descriptors[1])
        connection.setblocking(False)
        return listener, connection
