"""HTTPS connections from a node's network namespace to a manager."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, Unavailable

if TYPE_CHECKING:
    import aiohttp


_PORT = 2377
SocketOf = Callable[[int], socket.socket]
"""A function that creates a stream socket in the node's namespace. Raises OSError."""

_TCP_USER_TIMEOUT_MS = 5000
_CONNECT_S = 5.0
_REQUEST_TIMEOUT_S = 20.0
"""A manager that loses power after it has acknowledged a request never closes the connection."""


def address_of(text: str, default: int = _PORT) -> tuple[str, int]:
    """Split `HOST[:PORT]` or `[IPV6][:PORT]` into host and port. Raises InvalidParameter."""
    host, port = text.strip(), ""
    if host.startswith("["):
        host, _, port = host[1:].partition("]")
        port = port.removeprefix(":")
    elif host.count(":") == 1:
        host, _, port = host.partition(":")
    if not host or (port and not (port.isascii() and port.isdecimal() and int(port) < 1 << 16)):
        raise InvalidParameter(
            f"{text!r} is no manager's address", hint="HOST:PORT, such as 192.168.99.101:2377"
        )
    return host, int(port or default)


def manager_session(
    address: str, socket_of: SocketOf, context: ssl.SSLContext, name: str = "swarm-manager"
) -> aiohttp.ClientSession:
    """Return an HTTPS session to a manager, whose certificate must be valid for `name`."""
    import aiohttp
    from aiohttp.abc import AbstractResolver, ResolveResult

    numeric, number = address_of(address)
    version = socket.AF_INET6 if ":" in numeric else socket.AF_INET
    resolved = ResolveResult(
        hostname=name, host=numeric, port=number, family=version, proto=0, flags=0
    )

    # The URL holds the name that the certificate must have, and this leads it to the address.
    class Fixed(AbstractResolver):
        async def resolve(
            self,
            host: str,  # noqa: ARG002 - whatever it is called
            port: int = 0,  # noqa: ARG002
            family: socket.AddressFamily = socket.AF_INET,  # noqa: ARG002
        ) -> list[ResolveResult]:
            return [resolved]

        async def close(self) -> None:
            pass

    def make(_info: Any) -> socket.socket:
        sock = socket_of(version)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _TCP_USER_TIMEOUT_MS)
        return sock

    connector = aiohttp.TCPConnector(
        ssl=context, resolver=Fixed(), use_dns_cache=False, limit=0, socket_factory=make
    )
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=_CONNECT_S)
    return aiohttp.ClientSession(f"https://{name}", connector=connector, timeout=timeout)


async def request_manager(
    session: aiohttp.ClientSession, address: str, method: str, path: str, body: Any = None
) -> Any:
    """Send a request to a manager and return the decoded JSON.

    Raises the manager's error, or Unavailable with Docker's message if it is unreachable.
    """
    import aiohttp

    from labkit.daemon.controlplane.client import decode_response

    try:
        async with (
            asyncio.timeout(_REQUEST_TIMEOUT_S),
            session.request(method, path, json=body) as answer,
        ):
            return decode_response(answer.status, await answer.read())
    except (OSError, aiohttp.ClientError) as error:
        raise Unavailable(dial_failure(address, error)) from None


def dial_failure(address: str, error: BaseException) -> str:
    """Return Docker's error message for an unreachable manager."""
    reason = getattr(error, "os_error", error)
    if isinstance(reason, ssl.SSLError):
        message = f"authentication handshake failed: {reason.reason or reason}"
    else:
        code = getattr(reason, "errno", None)  # asyncio replaces strerror with its own text
        cause = os.strerror(code) if code else str(reason) or "i/o timeout"
        host, port = address_of(address)
        message = f"Error while dialing dial tcp {host}:{port}: connect: {cause.lower()}"
    return f'rpc error: code = Unavailable desc = connection error: desc = "transport: {message}"'
