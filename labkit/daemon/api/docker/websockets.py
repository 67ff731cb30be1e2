"""A container's stdio over a websocket (RFC 6455)."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from aiohttp import WSMsgType, web

if TYPE_CHECKING:
    from labkit.daemon.api.docker.detach import DetachKeys
    from labkit.host.engine.model.streams import Attachment, Reader


_CHUNK = 1 << 16
_HEADER_BYTES = 8


async def relay_websocket(
    request: web.Request, session: Attachment, keys: DetachKeys | None
) -> web.WebSocketResponse:
    """Complete the WebSocket handshake and relay bytes both ways until either side closes."""
    socket = web.WebSocketResponse(max_msg_size=1 << 20)
    try:
        await socket.prepare(request)
        output = asyncio.ensure_future(_send(socket, session))
        stdin = asyncio.ensure_future(_receive(socket, session, keys))
        try:
            await asyncio.wait({output, stdin}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in (output, stdin):
                task.cancel()
            await asyncio.gather(output, stdin, return_exceptions=True)
    finally:
        await session.close()
    await socket.close()
    return socket


async def _send(socket: web.WebSocketResponse, session: Attachment) -> None:
    chunks = _raw(session.reader) if session.tty else _payloads(session.reader)
    async for data in chunks:
        await socket.send_bytes(data)


async def _raw(reader: Reader) -> AsyncIterator[bytes]:
    while data := await reader.read(_CHUNK):
        yield data


async def _payloads(reader: Reader) -> AsyncIterator[bytes]:
    """Yield the payloads of Docker's frames, without their headers."""
    buffer = bytearray()
    while chunk := await reader.read(_CHUNK):
        buffer += chunk
        payloads = bytearray()
        while len(buffer) >= _HEADER_BYTES:
            end = _HEADER_BYTES + int.from_bytes(buffer[4:_HEADER_BYTES], "big")
            if len(buffer) < end:
                break
            payloads += buffer[_HEADER_BYTES:end]
            del buffer[:end]
        if payloads:
            yield bytes(payloads)


async def _receive(
    socket: web.WebSocketResponse, session: Attachment, keys: DetachKeys | None
) -> None:
    """Forward messages to stdin until the client closes the socket or sends the detach keys."""
    async for message in socket:
        if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT) or session.writer is None:
            continue
        data: bytes = message.data.encode() if isinstance(message.data, str) else message.data
        if keys is not None:
            data, detached = keys.feed(data)
            if detached:
                return
        session.writer.write(data)
        await session.writer.drain()
