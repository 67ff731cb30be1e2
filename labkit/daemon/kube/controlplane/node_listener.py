"""The API server's listener on the node network: https://NODE:6443, on the first node.

Traffic from kubelets and pods crosses the underlay as real packets, so a partitioned node misses
its heartbeats. The listener stops with its node and is reopened when a kubelet next requests a
certificate.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import ssl
from collections.abc import Callable
from typing import Any

from aiohttp import web

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.node_host import NodeHost
from labkit.daemon.http.routing import make_runner

_LOG = logging.getLogger("labkit.kube")
PORT = 6443
_SHUTDOWN_TIMEOUT_S = 0.5


class NodeListener:
    """The API server's listener, open on at most one node."""

    def __init__(
        self,
        paths: LabPaths,
        make_app: Callable[[], web.Application],
        secure: Callable[[tuple[str, ...]], ssl.SSLContext],
        port: int = PORT,
    ) -> None:
        """Create the listener. `secure` returns its TLS context for the given host names."""
        self._paths = paths
        self._make_app = make_app
        self._secure = secure
        self._port = port
        self._lock = asyncio.Lock()
        self._open = ""
        self._watch: asyncio.Task[None] | None = None

    async def open(self, node: str, address: str) -> None:
        """Listen on a node, unless already listening there. Raises Unavailable if it is down."""
        async with self._lock:
            if self._open == node:
                return
            await self._stop_listening()
            host = NodeHost(self._paths, node)
            runner = make_runner(
                self._make_app(), farewell_s=_SHUTDOWN_TIMEOUT_S, tcp_keepalive=True
            )
            try:
                await runner.setup()
                secure = await asyncio.to_thread(self._secure, (node, address))
                listener = _listener(host, address, self._port)
                await web.SockSite(runner, listener, ssl_context=secure).start()
            except BaseException as error:
                host.close()
                await runner.cleanup()
                if isinstance(error, OSError):
                    raise SystemFailure(
                        f"cannot serve the API on {node}: {error.strerror}"
                    ) from error
                raise
            self._open = node
            self._watch = asyncio.create_task(self._close_when_node_stops(host, runner))
            _LOG.info("the API server listens on %s:%d, node %s", address, self._port, node)

    def make_socket(self) -> socket.socket:
        """Create a TCP socket on the listener's node. Raises Unavailable if that is down."""
        if not self._open:
            raise Unavailable("error dialing backend: the API server's node is not connected")
        with NodeHost(self._paths, self._open) as host:
            return host.socket()

    async def _close_when_node_stops(self, host: NodeHost, runner: web.AppRunner) -> None:
        try:
            await host.ended()
            _LOG.info("node %s has stopped, and so has its API server", host.node)
        finally:
            self._open = ""
            host.close()
            await runner.cleanup()

    async def _stop_listening(self) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            watch.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await watch

    async def close(self) -> None:
        """Stop listening."""
        async with self._lock:
            await self._stop_listening()


def _listener(host: NodeHost, address: str, port: int) -> Any:
    sock = host.socket()
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((address, port))
    except OSError:
        sock.close()
        raise
    return sock
