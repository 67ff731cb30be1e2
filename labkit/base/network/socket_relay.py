"""A relay between two connected sockets."""

from __future__ import annotations

import asyncio
import contextlib
import socket

_CHUNK_BYTES = 1 << 18


async def _pump(source: socket.socket, sink: socket.socket) -> None:
    """Copy data until EOF, then shut down the sink for writing."""
    loop = asyncio.get_running_loop()
    try:
        while data := await loop.sock_recv(source, _CHUNK_BYTES):
            await loop.sock_sendall(sink, data)
    finally:
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)


async def relay(one: socket.socket, other: socket.socket) -> None:
    """Relay both directions until both reach EOF or one fails. Half-close is supported."""
    with contextlib.suppress(OSError):
        async with asyncio.TaskGroup() as group:
            group.create_task(_pump_or_shutdown(one, other))
            group.create_task(_pump_or_shutdown(other, one))


async def _pump_or_shutdown(source: socket.socket, sink: socket.socket) -> None:
    try:
        await _pump(source, sink)
    except OSError:
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
