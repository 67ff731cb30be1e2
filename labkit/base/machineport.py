"""Listening on the machine, also from within a kernel of the lab's own.

A lab in a kernel of its own has a loopback that nobody outside can reach. What it publishes must
answer on the machine, and must be refused where the machine has given the port away. So a
`MachineSocket` asks the machine's side (LABKIT_MACHINE names its socket) to listen too, for as long
as it is open itself. Elsewhere it is a socket like any other.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from typing import Any

__all__ = ["DOOR", "MachineSocket"]

DOOR = "LABKIT_MACHINE"
_ANSWER_BYTES = 100
_PATIENCE_S = 5.0


class MachineSocket(socket.socket):
    """A socket for TCP or UDP whose address is one of the machine's."""

    _lease: socket.socket | None = None
    _address: tuple[str, int] | None = None

    def bind(self, address: Any, /) -> None:
        """As socket.bind; raises OSError also for a port that is taken on the machine."""
        door = os.environ.get(DOOR)
        if door is None:
            super().bind(address)
            return
        host, port = address[:2]
        loopback = "::1" if self.family == socket.AF_INET6 else "127.0.0.1"
        try:
            super().bind((loopback, port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            super().bind((loopback, 0))  # the same port of another of the machine's addresses
        inner = super().getsockname()[1]
        try:
            self._listen_outside(door, host, port or inner, inner)
        except OSError as error:
            if port or error.errno != errno.EADDRINUSE:
                raise
            self._listen_outside(
                door, host, 0, inner
            )  # any will do, and that one was free here only

    def _listen_outside(self, door: str, host: str, port: int, inner: int) -> None:
        self._lease = socket.socket(socket.AF_UNIX)
        self._lease.connect(door)
        kind = "udp" if self.type == socket.SOCK_DGRAM else "tcp"
        self._lease.sendall(f"listen {kind} {host} {port} {inner}".encode())
        code, outer = self._lease.recv(_ANSWER_BYTES).decode().split()
        if int(code):
            self._lease.close()
            raise OSError(int(code), os.strerror(int(code)))
        self._address = (host, int(outer))

    def getsockname(self) -> Any:
        """The address on the machine."""
        return self._address or super().getsockname()

    def close(self) -> None:
        """Let the machine's port go as well; it is free when this returns."""
        if self._lease is not None:
            with contextlib.suppress(OSError):  # closed before
                self._lease.settimeout(_PATIENCE_S)
                self._lease.shutdown(socket.SHUT_WR)
                self._lease.recv(1)
            self._lease.close()
        super().close()
