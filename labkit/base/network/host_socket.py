"""Sockets that listen on the host, even from inside the lab's own kernel.

The loopback of that kernel is unreachable from outside, but a published port must be reachable on
the host, and must fail if it is in use there. So while it is open, a `MachineSocket` has the
host-side forwarder (whose socket LABKIT_MACHINE names) listen too. On the host kernel it is an
ordinary socket.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from typing import Any

from labkit.base.variables import ENVIRONMENT

HOST_SOCKET_ENV = "LABKIT_MACHINE"
_RESPONSE_BYTES = 100
_CLOSE_TIMEOUT_S = 5.0


def ask_host(question: str) -> str:
    """Return the answer of the host-side forwarder, or "" if it gives none."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.connect(ENVIRONMENT[HOST_SOCKET_ENV])
        connection.sendall(question.encode())
        return connection.recv(_RESPONSE_BYTES).decode()
    return ""


class MachineSocket(socket.socket):
    """A TCP or UDP socket that is bound to an address of the host."""

    is_private = False
    """Whether the host-side forwarder admits only the lab's user. Set it before `bind`."""
    _lease: socket.socket | None = None
    _address: tuple[str, int] | None = None

    def bind(self, address: Any, /) -> None:
        """Bind the socket. Also raises OSError if the port is in use on the host."""
        forwarder_path = os.getenv(HOST_SOCKET_ENV)
        if forwarder_path is None:
            super().bind(address)
            return
        host, port = address[:2]
        loopback = "::1" if self.family == socket.AF_INET6 else "127.0.0.1"
        try:
            super().bind((loopback, port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            super().bind((loopback, 0))  # already bound for another host address
        inner_port = super().getsockname()[1]
        try:
            self._listen_on_host(forwarder_path, host, port or inner_port, inner_port)
        except OSError as error:
            if port or error.errno != errno.EADDRINUSE:
                raise
            self._listen_on_host(
                forwarder_path, host, 0, inner_port
            )  # any port will do; the first is in use on the host

    def _listen_on_host(self, forwarder_path: str, host: str, port: int, inner_port: int) -> None:
        self._lease = socket.socket(socket.AF_UNIX)
        self._lease.connect(forwarder_path)
        protocol = "udp" if self.type == socket.SOCK_DGRAM else "tcp"
        if self.is_private:
            protocol = "private"
        self._lease.sendall(f"listen {protocol} {host} {port} {inner_port}".encode())
        code, host_port = self._lease.recv(_RESPONSE_BYTES).decode().split()
        if int(code):
            self._lease.close()
            raise OSError(int(code), os.strerror(int(code)))
        self._address = (host, int(host_port))

    def getsockname(self) -> Any:
        """Return the socket's address on the host."""
        return self._address or super().getsockname()

    def close(self) -> None:
        """Close the socket, and wait until the host's port is released."""
        if self._lease is not None:
            with contextlib.suppress(OSError):  # closed before
                self._lease.settimeout(_CLOSE_TIMEOUT_S)
                self._lease.shutdown(socket.SHUT_WR)
                self._lease.recv(1)
            self._lease.close()
        super().close()
