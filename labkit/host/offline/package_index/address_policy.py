"""Protection against server-side request forgery (SSRF) by a package index.

Fetched data goes to containers, and the host can reach files and servers that neither they nor the
index can. An index therefore must not refer to an address that is more local than its own. Checking
names is not enough, because a name's owner can change its address a moment later (DNS rebinding),
so the address that was checked is the one that is connected to.
"""

from __future__ import annotations

import http.client
import ipaddress
import socket
import ssl
import urllib.request
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from labkit.base.errors import Unavailable


class ForbiddenAddress(OSError):
    """A name resolves to an address that its index must not refer to."""


def _address_locality(address: str) -> int:
    """Return 0 for a public address, 1 for a private one, and 2 for loopback or link-local."""
    ip = ipaddress.ip_address(address.partition("%")[0])
    # Otherwise ::ffff:127.0.0.1 would not count as loopback in every version of Python.
    ip = getattr(ip, "ipv4_mapped", None) or ip
    if ip.is_loopback or ip.is_link_local or ip.is_unspecified:
        return 2
    return int(not ip.is_global)


def _host_locality(server: str) -> int:
    """Return the highest locality of a server's addresses, or 0 if only a proxy can resolve it."""
    try:
        results = socket.getaddrinfo(server, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return 0
    return max(_address_locality(str(sockaddr[0])) for *_, sockaddr in results)


class IndexConnections:
    """The connection policy for requests on behalf of one index.

    `home` is a URL of the index. `is_own` means that the host's own configuration names the
    requested URL. `known` records the lowest locality at which each index has answered.
    """

    def __init__(self, home: str, known: dict[str, int], *, is_own: bool) -> None:
        self._home = urlsplit(home)
        self._known = known
        self._is_own = is_own

    def _limit(self) -> int:
        server = self._home.hostname or ""
        return self._known[server] if server in self._known else _host_locality(server)

    def check(self, address: str) -> None:
        """Reject a forbidden URL before any connection is made. Raises Unavailable."""
        target, index = urlsplit(address), self._home
        if index.scheme not in ("http", "https") or (
            target.scheme in ("http", "https") and target.hostname == index.hostname
        ):
            return
        if (
            target.scheme not in ("http", "https")
            or _host_locality(target.hostname or "") > self._limit()
        ):
            raise Unavailable(_forbidden_message(index.hostname, target.path))

    def connect(self, server: tuple[str, int], timeout: float | None = None) -> socket.socket:
        """Connect like socket.create_connection, but skip addresses that are too local."""
        host, port = server
        is_index = host == self._home.hostname
        is_unrestricted = self._home.scheme not in ("http", "https") or (is_index and self._is_own)
        limit = 2 if is_unrestricted else self._limit()
        error: OSError = OSError(f"{host} has no address")
        for *_, sockaddr in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
            address = str(sockaddr[0])
            locality = _address_locality(address)
            if locality > limit:
                error = ForbiddenAddress(_forbidden_message(self._home.hostname, host))
                continue
            try:
                sock = socket.create_connection((address, port), timeout)
            except OSError as connect_error:
                error = connect_error
                continue
            if is_index:
                # The minimum, so that an index cannot gain access by later resolving to a local
                # address.
                self._known[host] = min(locality, self._known.get(host, locality))
            return sock
        raise error


def _forbidden_message(index: str | None, location: str) -> str:
    return f"{index} refers to a file at a location that is not allowed: {location}"


class _Connection(http.client.HTTPConnection):
    def __init__(self, host: str, *, connections: IndexConnections, **options: Any) -> None:
        super().__init__(host, **options)
        self._connections = connections

    def connect(self) -> None:
        self.sock = self._connections.connect((self.host, self.port), self.timeout)


class _SecureConnection(http.client.HTTPSConnection):
    def __init__(
        self, host: str, *, connections: IndexConnections, context: ssl.SSLContext, **options: Any
    ) -> None:
        super().__init__(host, context=context, **options)
        self._connections, self._given = connections, context

    def connect(self) -> None:
        plain = self._connections.connect((self.host, self.port), self.timeout)
        try:
            self.sock = self._given.wrap_socket(plain, server_hostname=self.host)
        except BaseException:
            plain.close()
            raise


class HTTPHandler(urllib.request.HTTPHandler):
    """An HTTP handler that applies the index's policy. With a proxy, the proxy resolves names."""

    def __init__(self, connections: IndexConnections) -> None:
        super().__init__()
        self._connections = connections

    def http_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        if req.has_proxy():
            return super().http_open(req)
        return self.do_open(partial(_Connection, connections=self._connections), req)


class HTTPSHandler(urllib.request.HTTPSHandler):
    """An HTTPS handler that applies the index's policy and verifies the certificate by
    host name.
    """

    def __init__(self, connections: IndexConnections, context: ssl.SSLContext) -> None:
        super().__init__(context=context)
        self._given = context
        self._connections = connections

    def https_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        if req.has_proxy() or getattr(req, "_tunnel_host", None):
            return super().https_open(req)
        return self.do_open(
            partial(_SecureConnection, connections=self._connections, context=self._given), req
        )
