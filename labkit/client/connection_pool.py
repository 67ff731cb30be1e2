"""A pool of keep-alive HTTP connections to one engine."""

from __future__ import annotations

import os
import select
import socket
import threading
from functools import partial
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter

if TYPE_CHECKING:
    import http.client
    import ssl

    from labkit.client.ssh import SshDialer


_IDLE_MAX = 4


def _dial_unix(path: str, timeout_s: float | None) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.settimeout(timeout_s)
        sock.connect(path)
    except BaseException:
        sock.close()
        raise
    return sock


class ConnectionPool:
    """A pool of connections to `address` that is safe across threads and forks."""

    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self._address = address
        self._tls = tls
        self._idle: list[http.client.HTTPConnection] = []
        self._idle_pid = os.getpid()
        self._lock = threading.Lock()
        self._ssh: SshDialer | None = None

    @property
    def ssh_error(self) -> str:
        """The error output of the last ssh process that failed, or ""."""
        return self._ssh.last_error if self._ssh is not None else ""

    def new(self, timeout_s: float | None, *, duplex: bool = False) -> http.client.HTTPConnection:
        """Return a new connection, which connects on its first request.

        With `duplex`, its socket can be half-closed and used by two threads, even with TLS.
        Raises InvalidParameter if the address is malformed.
        """
        # This takes a fifth of a short command, and Tab completion mostly sends no request.
        import http.client

        from labkit.client.dialed_connection import DialedConnection

        scheme, _, rest = self._address.partition("://")
        if scheme == "unix":
            return DialedConnection(partial(_dial_unix, rest), "docker", None, timeout_s)
        if scheme == "ssh":
            from labkit.client.ssh import SshDialer

            self._ssh = self._ssh or SshDialer(self._address)
            return DialedConnection(self._ssh.connect, "docker", None, timeout_s)
        if scheme not in ("tcp", "http", "https"):
            raise InvalidParameter(
                f"unable to parse docker host `{self._address}`",
                hint="use unix:///path/to/docker.sock, tcp://host:port or ssh://user@host",
            )
        authority = rest.split("/", 1)[0]
        host, _, port_text = authority.rpartition(":")
        port = int(port_text) if host and port_text.isdecimal() else None
        host = (host if port is not None else authority).strip("[]") or "localhost"
        if self._tls is None and scheme != "https":
            return http.client.HTTPConnection(host, port or 2375, timeout=timeout_s)
        port = port or 2376
        if duplex:
            return DialedConnection(partial(self._dial_tls, host, port), host, port, timeout_s)
        return http.client.HTTPSConnection(host, port, timeout=timeout_s, context=self._context())

    def _context(self) -> ssl.SSLContext:
        from labkit.base.network.trust import client_context

        return self._tls or client_context()

    def _dial_tls(self, host: str, port: int, timeout_s: float | None) -> socket.socket:
        from labkit.client.tls_tunnel import open_tls_tunnel

        sock = socket.create_connection((host, port), timeout_s)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return open_tls_tunnel(sock, self._context(), host)

    def idle(self, timeout_s: float | None) -> http.client.HTTPConnection | None:
        """Take an idle connection that is still open from the pool, or return None."""
        with self._lock:
            if self._idle_pid != os.getpid():
                # After a fork the parent still uses these sockets; drop them without closing TLS.
                self._idle, self._idle_pid = [], os.getpid()
            while self._idle:
                connection = self._idle.pop()
                if connection.sock is not None and is_reusable(connection):
                    connection.sock.settimeout(timeout_s)
                    return connection
                connection.close()
        return None

    def release(self, connection: http.client.HTTPConnection) -> None:
        """Return a connection to the pool after its response has been read completely."""
        with self._lock:
            if len(self._idle) < _IDLE_MAX and connection.sock is not None:
                self._idle.append(connection)
                return
        connection.close()

    def close(self) -> None:
        """Close the idle connections."""
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def __del__(self) -> None:
        # Only idle sockets can be left; after a fork they belong to the parent.
        if getattr(self, "_idle_pid", None) == os.getpid():
            for connection in self._idle:
                connection.close()


def is_reusable(connection: http.client.HTTPConnection) -> bool:
    """Return whether the server has neither closed an idle connection nor sent anything on it."""
    if connection.sock is None:
        return False
    poller = select.poll()
    poller.register(connection.sock, select.POLLIN)
    return not poller.poll(0)
