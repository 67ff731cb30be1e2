"""The thread that answers `/_ping` while the daemon starts.

A client pings to learn that the daemon is listening, which need not wait until the daemon has
imported its libraries. The thread only peeks at requests (MSG_PEEK), so a connection that sends
anything else is held, with that request unread, until there is a server.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from email.utils import formatdate

from labkit.daemon.common.version import PING_HEADERS

_HEAD_BYTES_MAX = 16384
_ACCEPT_RETRY_S = 0.1
_DATE = re.compile(rb"(?<=\r\nDate: )[^\r]*")
_PING = re.compile(rb"(GET|HEAD) /_ping(?:\?\S*)? HTTP/1\.1\r\n(?:[^\0\r\n]+\r\n)*\r\n")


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


class PingResponder:
    """The loop that accepts connections and answers their pings.

    `responses` are those to GET and to HEAD, each without and with `Connection: close`.
    Connections are returned as pairs of descriptors: the listener's and the connection's.
    """

    def __init__(self, listeners: Sequence[int], responses: Sequence[bytes]) -> None:
        self._listeners = listeners
        self._responses = responses
        self._idle: dict[socket.socket, int] = {}

    def next_connection(self, stop_fd: int) -> tuple[int, int] | None:
        """Serve until a connection needs the real server; return None if `stop_fd` is readable."""
        while True:
            poll = select.poll()
            for descriptor in (stop_fd, *self._listeners, *map(socket.socket.fileno, self._idle)):
                poll.register(descriptor, select.POLLIN)
            ready = dict(poll.poll())
            if stop_fd in ready:
                return None
            for connection in [sock for sock in self._idle if sock.fileno() in ready]:
                if not self._answer_ping(connection):
                    return self._idle.pop(connection), connection.detach()
            for listener in ready.keys() & self._listeners:
                self._accept(listener)

    def idle_connections(self) -> list[tuple[int, int]]:
        """Give up the connections that have sent nothing but pings."""
        idle, self._idle = self._idle, {}
        return [(listener, connection.detach()) for connection, listener in idle.items()]

    def _accept(self, listener: int) -> None:
        sock = socket.socket(fileno=listener)
        try:
            connection, _ = sock.accept()
            connection.setblocking(False)
            self._idle[connection] = listener
        except (BlockingIOError, ConnectionError):
            pass  # the client has already left
        except OSError:
            time.sleep(_ACCEPT_RETRY_S)  # out of descriptors: the listener stays readable
        finally:
            # The descriptor is only borrowed: the socket object must not close the listener.
            sock.detach()

    def _answer_ping(self, connection: socket.socket) -> bool:
        """Answer a complete ping. Return False if the connection has sent anything else."""
        with contextlib.suppress(OSError):
            head = connection.recv(_HEAD_BYTES_MAX, socket.MSG_PEEK)
            if ping := _PING.match(head):
                closes = b"connection: close" in ping[0].lower()
                connection.recv(ping.end())
                response = self._responses[2 * (ping[1] == b"HEAD") + closes]
                connection.send(_DATE.sub(formatdate(usegmt=True).encode(), response))
                if not closes:
                    return True
            elif head:
                return False
        del self._idle[connection]
        connection.close()
        return True


class EarlyPing:
    """A thread that answers pings on `listeners` until `hand_over` is called."""

    def __init__(self, listeners: Sequence[socket.socket]) -> None:
        self._listeners = {listener.fileno(): listener for listener in listeners}
        self._deferred: list[tuple[socket.socket, socket.socket]] = []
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
            self._deferred.append(self._sockets_of(descriptors))

    def _sockets_of(self, descriptors: tuple[int, int]) -> tuple[socket.socket, socket.socket]:
        listener = self._listeners[descriptors[0]]
        connection = socket.socket(listener.family, listener.type, 0, descriptors[1])
        connection.setblocking(False)
        return listener, connection
