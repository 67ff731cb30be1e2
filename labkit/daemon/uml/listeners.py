"""Host listeners (ports and Unix sockets) that forward to the lab in the UML kernel."""

from __future__ import annotations

import contextlib
import errno
import re
import socket
import time
from collections.abc import Sequence
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.network.local_peer import is_own_connection
from labkit.daemon.common.sockets import listen_unix
from labkit.daemon.uml.relay import Relay

_DATAGRAM_BYTES_MAX = 65535
_IDLE_S = 60.0
_CLIENTS_MAX = 256
_REQUEST = re.compile(
    r"unix nodes/\w[\w.-]*/docker\.sock|(tcp|udp|private) [\w.:%-]* \d{1,5} \d{1,5}", re.ASCII
)


class HostListener:
    """A listening socket on the host. `port` is its port number, or 0 for a Unix socket."""

    port = 0

    def __init__(self, carrier: Relay, listener: socket.socket) -> None:
        self._relay = carrier
        self._listener = listener
        if listener.family != socket.AF_UNIX:
            self.port = listener.getsockname()[1]

    def close(self) -> None:
        """Stop listening. Established connections stay open."""
        self._relay.unwatch(self._listener.fileno())
        self._listener.close()


class _UnixListener(HostListener):
    def __init__(self, carrier: Relay, run: Path, name: str) -> None:
        self._path = run / name
        self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        super().__init__(carrier, listen_unix(self._path))
        accept(carrier, self._listener, f"unix {name}")

    def close(self) -> None:
        super().close()
        self._path.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            self._path.parent.rmdir()


def accept(
    carrier: Relay, listener: socket.socket, target: str, *, is_private: bool = False
) -> None:
    """Relay every client of `listener`, or only this user's, to `target` in the UML kernel."""
    listener.setblocking(False)

    def accept_client() -> None:
        with contextlib.suppress(OSError):
            connection = listener.accept()[0]
            if is_private and not is_own_connection(connection):
                connection.close()
            else:
                carrier.forward(connection, target)

    carrier.watch(listener.fileno(), accept_client)


def open_listener(carrier: Relay, run: Path, words: Sequence[str]) -> HostListener:
    """Listen on `unix nodes/NODE/docker.sock` (in the run directory) or `tcp|udp ADDRESS PORT
    INNER_PORT`. `private` is `tcp` for this user alone.

    Raises OSError if the address is in use, and for any other request, since requests come from the
    untrusted UML kernel.
    """
    if not _REQUEST.fullmatch(" ".join(words)) or any(int(port) >> 16 for port in words[2:]):
        raise OSError(errno.EINVAL, "no such place on the machine")
    kind, name, *ports = words
    if kind == "unix":
        return _UnixListener(carrier, run, name)
    is_private = kind == "private"
    if is_private:
        kind = "tcp"
    host_port, guest_port = map(int, ports)
    family = socket.AF_INET6 if ":" in name else socket.AF_INET
    target = f"{kind} {'::1' if ':' in name else '127.0.0.1'} {guest_port}"
    listener = socket.socket(family, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
    try:
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        if kind == "tcp":
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((name, host_port))
        if kind == "udp":
            return _UdpListener(carrier, listener, target)
        listener.listen(socket.SOMAXCONN)
        accept(carrier, listener, target, is_private=is_private)
    except BaseException:
        listener.close()
        raise
    return HostListener(carrier, listener)


def ask_other_labs(paths: LabPaths, port: tuple[str, int]) -> socket.socket:
    """Return a socket that will receive whether another of the learner's labs has a port."""
    import asyncio
    import threading

    from labkit.daemon.common.other_labs import is_in_other_lab

    ours, theirs = socket.socketpair()

    def answer() -> None:
        with ours, contextlib.suppress(OSError):
            ours.sendall(b"yes" if asyncio.run(is_in_other_lab(paths, port)) else b"no")

    threading.Thread(target=answer, daemon=True).start()
    return theirs


class _UdpListener(HostListener):
    """A UDP port on the host. Each client has its own relayed connection while it is active."""

    def __init__(self, carrier: Relay, listener: socket.socket, target: str) -> None:
        super().__init__(carrier, listener)
        self._target = target
        self._clients: dict[object, tuple[socket.socket, float]] = {}
        listener.setblocking(False)
        carrier.watch(listener.fileno(), self._on_datagram)

    def close(self) -> None:
        for client in list(self._clients):
            self._evict(client)
        super().close()

    def _on_datagram(self) -> None:
        with contextlib.suppress(OSError):
            data, client = self._listener.recvfrom(_DATAGRAM_BYTES_MAX)
            self._expire()
            if client in self._clients:
                connection = self._clients[client][0]
            else:
                connection, relay_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                connection.setblocking(False)
                self._relay.forward(relay_end, self._target)
                self._relay.watch(connection.fileno(), lambda: self._send_reply(connection, client))
            self._clients[client] = (connection, time.monotonic())
            if data:  # the relay would treat an empty datagram as end of file
                connection.send(data)

    def _send_reply(self, connection: socket.socket, client: tuple[str, int]) -> None:
        with contextlib.suppress(OSError):
            if data := connection.recv(_DATAGRAM_BYTES_MAX):
                self._listener.sendto(data, client)
            else:  # refused by the target; the next datagram opens a new connection
                self._evict(client)

    def _expire(self) -> None:
        """Evict idle clients, or the least recently active one if there are too many."""
        now = time.monotonic()
        expired = [
            client
            for client, (_, last_active) in self._clients.items()
            if now - last_active > _IDLE_S
        ]
        if len(self._clients) >= _CLIENTS_MAX and not expired:
            expired = [min(self._clients, key=lambda client: self._clients[client][1])]
        for client in expired:
            self._evict(client)

    def _evict(self, client: object) -> None:
        connection, _ = self._clients.pop(client)
        self._relay.unwatch(connection.fileno())
        connection.close()
