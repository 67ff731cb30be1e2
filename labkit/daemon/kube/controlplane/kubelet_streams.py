"""Logs, exec, attach and port streams between a built-in API server and a kubelet's port 10250.

Each stream is a WebSocket over the node network, with a certificate on both sides:

    API server → kubelet    {"pod": …, "logs" or "request": …}, then input, or {"resize": …}
    kubelet → API server    {"status": …, "message": …}, then output, then {"exit_code": …}

Input and output are binary messages. Output starts with the number of its channel.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial
from http import HTTPStatus

import aiohttp
from aiohttp import web

from labkit.base.errors import Forbidden, LabkitError, NotFound, Unavailable
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.control.executor import Logs, Request
from labkit.cluster.kube.kubelet.hollow import HOLLOW_LABEL
from labkit.daemon.controlplane.client import decode_response
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import build_app, get, make_runner
from labkit.daemon.http.tls import Subject, tls_context
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.apiserver.streams.connector import PodConnector, PodStream
from labkit.daemon.kube.kubelet.api_client import with_keepalive

_PORT = 10250
_CLIENT = "kube-apiserver-kubelet-client"
_DIAL_TIMEOUT_S = 5.0
_SHUTDOWN_TIMEOUT_S = 0.1


class _RemoteStream:
    """The API server's end of a stream."""

    def __init__(
        self, session: aiohttp.ClientSession, websocket: aiohttp.ClientWebSocketResponse
    ) -> None:
        self.exit_code: int | None = None
        self._session = session
        self._websocket = websocket
        self._has_ended = False

    async def read(self) -> tuple[int, bytes] | None:
        if self._has_ended:
            return None
        message = await self._websocket.receive()
        if message.type is aiohttp.WSMsgType.BINARY:
            return message.data[0], message.data[1:]
        self._has_ended = True
        # A command whose node was lost must not look successful.
        is_complete = message.type is aiohttp.WSMsgType.TEXT
        self.exit_code = message.json()["exit_code"] if is_complete else 1
        return None

    async def write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):
            await self._websocket.send_bytes(data)

    async def resize(self, rows: int, columns: int) -> None:
        with contextlib.suppress(OSError):
            await self._websocket.send_json({"resize": [rows, columns]})

    async def close(self) -> None:
        await self._session.close()


class KubeletConnector:
    """An API server's PodConnector. `make_socket` creates a TCP socket on that server's node."""

    def __init__(
        self, view: View, credentials: Credentials, make_socket: Callable[[], socket.socket]
    ) -> None:
        self._view = view
        self._credentials = credentials
        self._make_socket = make_socket

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        issued = self._credentials.issue(Subject(_CLIENT))
        return tls_context(issued, self._credentials.authority.certificate)

    def _address_of(self, name: str) -> str:
        node = self._view.value(f"nodes/{name}")
        if node is None:
            raise NotFound(f'nodes "{name}" not found')
        if HOLLOW_LABEL in labels_of(node):
            raise Unavailable(f"node {name} is hollow, so its pods have no processes")
        for address in (node.get("status") or {}).get("addresses") or ():
            if address["type"] == "InternalIP":
                return f"{address['address']}:{_PORT}"
        raise Unavailable(f"error dialing backend: node {name} has no address")

    async def open(self, pod: Json, request: Logs | Request) -> PodStream:
        """Open a stream through the pod's kubelet. Raises NotFound and Unavailable."""
        address = self._address_of(pod["spec"]["nodeName"])
        connector = aiohttp.TCPConnector(
            ssl=self._tls, socket_factory=lambda _: _for_streams(self._make_socket())
        )
        timeout = aiohttp.ClientTimeout(total=None, sock_connect=_DIAL_TIMEOUT_S)
        async with contextlib.AsyncExitStack() as stack:
            session = aiohttp.ClientSession(connector=connector, timeout=timeout)
            stack.push_async_callback(session.close)
            kind = "logs" if isinstance(request, Logs) else "request"
            try:
                websocket = await session.ws_connect(f"https://{address}/stream", max_msg_size=0)
                await websocket.send_json({"pod": pod, kind: request})
                response = await websocket.receive_str()
            except (OSError, aiohttp.ClientError, aiohttp.WSMessageTypeError) as error:
                reason = f"dial tcp {address}: {_describe(error)}"
                raise Unavailable(f"error dialing backend: {reason}") from None
            decode_response(json.loads(response)["status"], response.encode())
            stack.pop_all()
            return _RemoteStream(session, websocket)


def _for_streams(sock: socket.socket) -> socket.socket:
    """Detect a lost peer, without the user timeout that would also end a stream that is full."""
    with_keepalive(sock).setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)
    return sock


def _describe(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return "i/o timeout"
    if isinstance(error, OSError) and error.errno and not isinstance(error, ssl.SSLError):
        return f"connect: {os.strerror(error.errno).lower()}"
    return str(error)


async def serve_streams(
    connector: PodConnector,
    credentials: Credentials,
    node: str,
    address: str,
    make_socket: Callable[[], socket.socket],
) -> None:
    """Serve the streams of a node's pods at its address, until cancelled."""
    authority = credentials.authority
    issued = authority.issue(
        Subject(node), datetime.now(UTC), timedelta(days=365), names=(address,)
    )
    context = tls_context(issued, authority.certificate, server=True)
    app = build_app(connector, [get("/stream", partial(_serve_stream, node))])
    runner = make_runner(app, farewell_s=_SHUTDOWN_TIMEOUT_S, tcp_keepalive=True)
    await runner.setup()
    with _for_streams(make_socket()) as listener:
        try:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind((address, _PORT))
            await web.SockSite(runner, listener, ssl_context=context).start()
            await asyncio.Event().wait()
        finally:
            await runner.cleanup()


async def _serve_stream(node: str, call: Call[PodConnector]) -> web.StreamResponse:
    subject = (call.request.get_extra_info("peercert") or {}).get("subject", ())
    if (("commonName", _CLIENT),) not in subject:
        raise Forbidden("only the API server may call the kubelet")
    websocket = web.WebSocketResponse(max_msg_size=0, compress=False)
    await websocket.prepare(call.request)
    hello = await websocket.receive_json()
    request = Logs(*hello["logs"]) if "logs" in hello else Request(*hello["request"])
    try:
        if hello["pod"]["spec"]["nodeName"] != node:
            raise NotFound(f"the pod is not on {node}")
        stream = await call.state.open(hello["pod"], request)
    except LabkitError as error:
        await websocket.send_json({"status": error.http_status, "message": error.message})
        return websocket
    try:
        await websocket.send_json({"status": HTTPStatus.OK})
        async with asyncio.TaskGroup() as group:
            sending = group.create_task(_send_output(stream, websocket))
            async for message in websocket:
                if message.type is aiohttp.WSMsgType.BINARY:
                    await stream.write(message.data)
                elif message.type is aiohttp.WSMsgType.TEXT:
                    await stream.resize(*message.json()["resize"])
            sending.cancel()
    finally:
        await stream.close()
    return websocket


async def _send_output(stream: PodStream, websocket: web.WebSocketResponse) -> None:
    with contextlib.suppress(OSError):
        while (chunk := await stream.read()) is not None:
            channel, data = chunk
            await websocket.send_bytes(bytes([channel]) + data)
        await websocket.send_json({"exit_code": stream.exit_code})
