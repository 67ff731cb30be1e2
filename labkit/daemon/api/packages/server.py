"""The lab's package index, for classrooms without a network.

It listens inside a lab host's network namespace, so containers can reach it and the machine cannot.
Under the public servers' names it serves TLS, with a certificate that no public CA has signed and a
key that exists only in this process.

It serves the packages of apk, apt, pip and npm.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
import threading
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from ipaddress import ip_address
from typing import TYPE_CHECKING

from aiohttp import web
from aiohttp.typedefs import Handler

from labkit.base.errors import Forbidden, LabkitError, NotFound
from labkit.base.lab.package_index import (
    DISTRIBUTION_SERVERS,
    NPM_SERVERS,
    PUBLIC_SERVERS,
    RELAY_VARIABLE,
)
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.api.packages.apk import APK_ROUTES
from labkit.daemon.api.packages.apt import DEBIAN_ROUTES
from labkit.daemon.api.packages.distributions import MIRROR_ROUTES
from labkit.daemon.api.packages.pip_npm import language_routes
from labkit.daemon.api.registry.access import is_plain_name
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import ErrorFormat, Route, build_app, make_runner
from labkit.host.network.firewall.rules import PortRule
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkSocket
from labkit.host.offline.package_index import INDEX, pypi_redirect

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver


ADDRESS, _, _PORT = INDEX.partition(":")
PORT = int(_PORT)
_CONNECTIONS_MAX = 128
"""The connection limit. Each connection uses a file descriptor of the daemon, and containers could
otherwise open any number.
"""
_CERTIFICATE_LIFETIME = timedelta(days=365)
_TLS_LOCK = threading.Lock()
_LOG = logging.getLogger("labkit.packages")


class _PlainTextErrors(ErrorFormat):
    """Plain-text errors: apt and pip show the reason phrase, and npm shows the body."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        del error
        _LOG.info("packages: %d %s", status, message)
        # The reason phrase is part of the status line: input from a container must not inject
        # headers.
        first = (message.splitlines() or [""])[0]
        reason = first.encode("ascii", "replace").decode()[:200]
        return web.Response(status=status, reason=reason, text=message)


def _check_sender(request: web.Request) -> None:
    """Reject requests from web pages and from internal networks.

    Package managers address this index by IP and send no Origin; a page that reaches it through DNS
    rebinding does neither. The pip and npm indexes query external servers, which an internal
    network must not reach: it has a gateway but no route to ADDRESS. The apk index fetches nothing
    by a name that the client chooses.
    """
    host = request.url.host or ""
    if "Origin" in request.headers or not (is_plain_name(host) or host in PUBLIC_SERVERS):
        raise Forbidden("this index serves package managers, not web pages")
    local_address = request.get_extra_info("sockname")
    if (
        not request.path.startswith("/apk/")
        and isinstance(local_address, tuple)
        and local_address[0] != ADDRESS
    ):
        raise NotFound(f"packages are at http://{INDEX}")


def _with_sender_check(route: Route[None], method: str) -> Route[None]:
    async def handle(call: Call[None]) -> web.StreamResponse:
        _check_sender(call.request)
        if RELAY_VARIABLE in ENVIRONMENT:
            from labkit.daemon.api.packages.relay import relay

            return await relay(call.request, ENVIRONMENT[RELAY_VARIABLE])
        return await route.handler(call)

    return Route(method, route.path, handle)


class _RejectConnection(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()


def build_packages_app() -> web.Application:
    """Build one application that serves all indexes."""
    routes = [*APK_ROUTES, *DEBIAN_ROUTES, *MIRROR_ROUTES, *language_routes()]
    checked = [_with_sender_check(route, method) for route in routes for method in ("GET", "HEAD")]
    app = build_app(None, checked, errors=_PlainTextErrors())
    app.middlewares.append(_route_by_host)
    return app


@web.middleware
async def _route_by_host(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Map the root of a public server to the routes of its index."""
    if not isinstance(request.get_extra_info("sockname"), tuple):
        return await handler(request)  # from a relay, which has mapped it
    host = request.host.partition(":")[0]
    if host in NPM_SERVERS:
        request = request.clone(rel_url=f"/npm{request.rel_url}")
    elif host in DISTRIBUTION_SERVERS:
        request = request.clone(rel_url=f"/mirror{request.rel_url}")
    return await handler(request)


def _listen(address: str, port: int) -> socket.socket:
    with NetlinkSocket() as handle:
        handle.send([rtnetlink.add_address(rtnetlink.index_of("lo"), f"{ADDRESS}/32")])
    sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((address, port))
        sock.listen(64)
        sock.setblocking(False)
    except BaseException:
        sock.close()
        raise
    return sock


def authority_certificate() -> bytes:
    """Return the certificate (PEM) with which containers verify the index. Blocks."""
    with _TLS_LOCK:
        return _tls_identity()[0]


def _server_context() -> ssl.SSLContext:
    with _TLS_LOCK:
        return _tls_identity()[1]


@cache
def _tls_identity() -> tuple[bytes, ssl.SSLContext]:
    """Create a CA's certificate and the TLS context, on first use: the imports take 12 MB.

    The CA's key is dropped after one signature, so trusting it vouches for no other server.
    """
    from labkit.daemon.http.certificates import Authority
    from labkit.daemon.http.tls import Subject, tls_context

    now = datetime.now(UTC)
    authority = Authority.create(
        "labkit's package index, not PyPI", now, lifetime=_CERTIFICATE_LIFETIME
    )
    issued = authority.issue(
        Subject("labkit's package index"),
        now,
        _CERTIFICATE_LIFETIME,
        names=PUBLIC_SERVERS,
        client=False,
    )
    return authority.certificate, tls_context(issued, b"", server=True)


class PackageIndex:
    """The index of one lab host."""

    def __init__(self) -> None:
        self._runner: web.AppRunner | None = None
        self._servers: list[asyncio.Server] = []
        self._tls_listener: socket.socket | None = None
        self._opening: asyncio.Task[None] | None = None

    async def start(self, namespace: int, plumbing: BridgeDriver | None = None) -> None:
        """Listen inside a network namespace (a descriptor), and redirect PyPI's names to this
        index.

        If the port is in use on the lab host, that is only logged: just package installation fails.
        """
        worker = NamespaceWorker()
        try:
            # Every bridge's gateway is an address of the lab host, and the namespace is private.
            listener = await worker.run(namespace, partial(_listen, "0.0.0.0", PORT))  # noqa: S104
            await self.serve(listener)
            tls_port = pypi_redirect.SECURE_PORT
            self._tls_listener = await worker.run(namespace, partial(_listen, ADDRESS, tls_port))
            if plumbing is not None:
                address = ip_address(ADDRESS)
                await plumbing.add_ports(
                    [
                        PortRule("tcp", address, 80, address, PORT),
                        PortRule("tcp", address, 443, address, tls_port),
                    ]
                )
        except (OSError, LabkitError) as error:
            _LOG.warning("no package index at port %d: %s", PORT, error)
        finally:
            worker.close()
        if self._tls_listener is not None:
            # Put off the cost of `_tls_identity`; the first client waits in the backlog meanwhile.
            asyncio.get_running_loop().add_reader(self._tls_listener, self._on_first_tls_connection)

    def _on_first_tls_connection(self) -> None:
        assert self._tls_listener is not None
        asyncio.get_running_loop().remove_reader(self._tls_listener)
        self._opening = asyncio.create_task(self._start_tls(self._tls_listener))

    async def _start_tls(self, listening: socket.socket) -> None:
        await self._start_server(listening, await asyncio.to_thread(_server_context))

    async def serve(self, listening: socket.socket) -> None:
        """Serve the index on a listening socket."""
        self._runner = make_runner(build_packages_app(), farewell_s=1.0)
        await self._runner.setup()
        await self._start_server(listening, None)

    async def _start_server(self, listening: socket.socket, context: ssl.SSLContext | None) -> None:
        assert self._runner is not None
        http_server = self._runner.server
        assert http_server is not None

        def protocol_factory() -> asyncio.BaseProtocol:
            return (
                http_server()
                if len(http_server.connections) < _CONNECTIONS_MAX
                else _RejectConnection()
            )

        loop = asyncio.get_running_loop()
        self._servers.append(
            await loop.create_server(protocol_factory, sock=listening, ssl=context)
        )

    async def close(self) -> None:
        """Stop listening."""
        if self._opening is not None:
            await asyncio.wait([self._opening])
        elif self._tls_listener is not None:
            asyncio.get_running_loop().remove_reader(self._tls_listener)
            self._tls_listener.close()
        while self._servers:
            self._servers.pop().close()
        if self._runner is not None:
            await self._runner.cleanup()
            self._runner = None
