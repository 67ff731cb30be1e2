"""Transports for SPDY: an upgraded HTTP connection, or a tunnel inside a WebSocket."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from aiohttp import WSMsgType, web

from labkit.base.errors import InvalidParameter
from labkit.daemon.http.hijack import hijack
from labkit.daemon.kube.apiserver.streams.spdy import SpdyConnection

_CHUNK = 1 << 16
Serve = Callable[[SpdyConnection], Awaitable[None]]


async def over_socket(request: web.Request, protocol: str, serve: Serve) -> web.StreamResponse:
    """Upgrade the connection to SPDY/3.1, with `protocol` as the stream protocol."""
    # `hijack` requires that the body has been read.
    await request.read()
    headers = {"X-Stream-Protocol-Version": protocol} if protocol else {}
    tunnel = hijack(request, "", upgrade="SPDY/3.1", headers=headers)

    async def send(data: bytes) -> None:
        tunnel.writer.write(data)
        await tunnel.writer.drain()

    connection = SpdyConnection(send)

    async def listen() -> None:
        with contextlib.suppress(ConnectionError):
            while data := await tunnel.reader.read(_CHUNK):
                await connection.feed(data)

    try:
        await _run_connection(connection, listen, serve)
    finally:
        await tunnel.close()
    return tunnel.response


async def over_websocket(request: web.Request, protocol: str, serve: Serve) -> web.StreamResponse:
    """Tunnel SPDY through binary WebSocket messages, which may split frames anywhere."""
    socket = web.WebSocketResponse(protocols=(protocol,), max_msg_size=0)
    await socket.prepare(request)
    connection = SpdyConnection(socket.send_bytes)

    async def listen() -> None:
        async for message in socket:
            if message.type == WSMsgType.BINARY:
                await connection.feed(message.data)

    await _run_connection(connection, listen, serve)
    await socket.close()
    return socket


async def _run_connection(
    connection: SpdyConnection, listen: Callable[[], Awaitable[None]], serve: Serve
) -> None:
    async def receive() -> None:
        try:
            with contextlib.suppress(InvalidParameter):
                await listen()
        finally:
            connection.end()

    receive_task = asyncio.ensure_future(receive())
    try:
        with contextlib.suppress(ConnectionError):
            await serve(connection)
    finally:
        receive_task.cancel()
        await asyncio.gather(receive_task, return_exceptions=True)
