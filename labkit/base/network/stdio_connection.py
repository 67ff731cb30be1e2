"""Unix socket connections that carry a process's input and output.

A process can exit without reading its input. The next write then fails, or the connection is reset,
and asyncio's own streams discard the output that has not been read yet.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from functools import partial

_CHUNK_BYTES = 1 << 16


class _OutputKeepingProtocol(asyncio.StreamReaderProtocol):
    """A protocol that ends a failed connection's output normally, after all that was received."""

    def __init__(self, output: asyncio.StreamReader) -> None:
        super().__init__(output)
        self._output = output
        self._descriptor = -1

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._descriptor = transport.get_extra_info("socket").fileno()

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is not None:
            # The transport closes its socket only after this call.
            with contextlib.suppress(OSError):
                while data := os.read(self._descriptor, _CHUNK_BYTES):
                    self._output.feed_data(data)
        super().connection_lost(None)


async def open_stdio_connection(
    path: str | None = None, *, sock: socket.socket | None = None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to `path`, or use the connected `sock`. Raises OSError."""
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader()
    transport, protocol = await loop.create_unix_connection(
        partial(_OutputKeepingProtocol, reader), path, sock=sock
    )
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)
