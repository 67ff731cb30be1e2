"""An HTTP connection over a socket that the caller opens: a Unix socket, ssh or a proxy."""

from __future__ import annotations

import http.client
import socket
from collections.abc import Callable


class DialedConnection(http.client.HTTPConnection):
    """HTTP over the socket that `dial` returns for a timeout."""

    def __init__(
        self,
        dial: Callable[[float | None], socket.socket],
        host: str,
        port: int | None,
        timeout_s: float | None,
    ) -> None:
        super().__init__(host, port, timeout=timeout_s)
        self._dial = dial

    def connect(self) -> None:
        """Open the socket. Raises OSError."""
        self.sock = self._dial(self.timeout)
