"""Adapters between file-like I/O in a thread and connections on the event loop.

A pipe streams an archive of any size without buffering it. If the client disconnects, the pipe
breaks and the thread ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
from collections import deque
from collections.abc import AsyncIterator, Callable

from aiohttp import web

_CHUNK = 1 << 18
"""asyncio's maximum socket read size. Smaller chunks cost more event loop iterations."""
_BATCH_BYTES_MAX = 1 << 20
_SMALL_CHUNK = 1 << 14
_ACCUMULATE_S = 0.001
Write = Callable[[bytes], object]


async def stream_from_thread(work: Callable[[Write], None]) -> AsyncIterator[bytes]:
    """Run `work` in a thread and yield what it writes. Its exception is raised at the end."""
    loop = asyncio.get_running_loop()
    read_end, write_end = os.pipe2(os.O_CLOEXEC)
    with contextlib.suppress(OSError):  # the user's pipe buffer quota is used up
        fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, _CHUNK)

    def produce() -> None:
        with contextlib.suppress(BrokenPipeError), open(write_end, "wb", _CHUNK) as pipe:
            work(pipe.write)

    reader = asyncio.StreamReader(limit=_CHUNK)
    pipe = os.fdopen(read_end, "rb", 0)
    transport, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
    producing = loop.run_in_executor(None, produce)
    try:
        while data := await reader.read(_CHUNK):
            yield data
        await producing
    finally:
        transport.close()
        # With the pipe closed, the thread's next write ends it. Its error was raised above, or the
        # reader has gone.
        with contextlib.suppress(Exception):
            await asyncio.shield(producing)


async def prefetch_first_chunk(chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Wait for the first chunk, so that an immediate failure still gets an HTTP error status."""
    first = await anext(chunks, b"")

    async def all_chunks() -> AsyncIterator[bytes]:
        async with contextlib.aclosing(chunks) as rest:  # type: ignore[type-var]
            yield first
            async for chunk in rest:
                yield chunk

    return all_chunks()


class RequestBody:
    """A blocking, file-like reader of a request body, for use in a worker thread."""

    def __init__(self, request: web.Request) -> None:
        self._content, self._transport = request.content, request.transport
        self._loop = asyncio.get_running_loop()
        self._remainder = memoryview(b"")
        self._chunks: deque[bytes] = deque()
        self._received = 0

    def read(self, size: int, /) -> bytes:
        """Read at most `size` bytes; return b"" at the end.

        All received data is fetched at once, because a call into the loop costs more than copying
        and tar readers read header by header.
        """
        if not self._remainder:
            if not self._chunks:
                asyncio.run_coroutine_threadsafe(self._fill_buffer(), self._loop).result()
            chunk = self._chunks.popleft() if self._chunks else b""
            if len(chunk) <= size:
                return chunk
            self._remainder = memoryview(chunk)
        data, self._remainder = self._remainder[:size], self._remainder[size:]
        return bytes(data)

    async def _fill_buffer(self) -> None:
        """Buffer more of the body.

        Batches start small and grow with the bytes received, so invalid data is detected early.
        """
        target_bytes = self._received + min(self._received // 2, _BATCH_BYTES_MAX)
        while chunk := await self._content.readany():
            self._chunks.append(chunk)
            self._received += len(chunk)
            if self._received >= target_bytes:
                break
            if len(chunk) < _SMALL_CHUNK and self._received > _CHUNK:
                await self._let_data_accumulate()

    async def _let_data_accumulate(self) -> None:
        """Stop reading for a moment.

        Docker's client sends each header and each small file on its own. Waking up for each would
        cost more than unpacking it.
        """
        transport = self._transport
        if transport is not None and transport.is_reading():
            transport.pause_reading()
            try:
                await asyncio.sleep(_ACCUMULATE_S)
            finally:
                transport.resume_reading()
