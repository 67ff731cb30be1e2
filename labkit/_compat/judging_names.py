"""Released names of `labkit.judging` that labkit itself no longer uses."""

from __future__ import annotations

import socket

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.judging.state.bounded_http import connect_unix


def connect_address(address: str, *, timeout_s: float = 10.0) -> socket.socket:
    """Connect to `unix://PATH` or `tcp://HOST:PORT`, the formats of DOCKER_HOST."""
    kind, _, rest = address.partition("://")
    if kind == "unix":
        return connect_unix(rest, timeout_s=timeout_s)
    host, _, port = rest.partition(":")
    if kind not in ("tcp", "http") or not port.isdecimal():
        raise InvalidParameter(f"cannot read the address {address!r}: use unix:// or tcp://")
    try:
        return socket.create_connection((host, int(port)), timeout=timeout_s)
    except OSError as error:
        raise Unavailable(f"cannot reach {address}: {error.strerror or error}") from error
