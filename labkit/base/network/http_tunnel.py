"""An HTTP request after which the connection carries another protocol: CONNECT or an upgrade."""

from __future__ import annotations

import http.client
import socket
from collections.abc import Mapping


def request_tunnel(
    sock: socket.socket, method: str, target: str, headers: Mapping[str, str], body: bytes = b""
) -> tuple[int, str]:
    """Send a request, and return the status and reason of the response. `sock` stays open.

    Raises OSError, and http.client.HTTPException if there is no HTTP response.
    """
    connection = http.client.HTTPConnection(headers["Host"])
    connection.sock = sock
    connection.request(method, target, body or None, headers)
    with http.client.HTTPResponse(sock, method=method) as response:
        # Without a buffer, because what follows the headers belongs to the other protocol.
        response.fp.close()
        response.fp = sock.makefile("rb", buffering=0)  # type: ignore[assignment]
        response.begin()
        return response.status, response.reason
