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
from collections.abc import AsyncGenerator, AsyncIterator, Callable

from aiohttp import web

_CHUNK = 1 << 18
"""asyncio's maximum socket read size. Smaller chunks cost more event loop iterations."""
_BATCH_BYTES_MAX = 1 << 20
_SMALL_CHUNK = 1 << 14
_ACCUMULATE_S = 0.001
Write = Callable[[bytes], object]


async def stream_from_thread(work: Callable[[Write], None]) -> AsyncGenerator[bytes, None]:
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


class ChunkReader:
    """A blocking, file-like reader of chunks that arrive on the loop, for a worker thread."""

    def __init__(self, source: AsyncIterator[bytes]) -> None:
        self._source = source
        self._loop = asyncio.get_running_loop()
        self._remainder = memoryview(b"")
        self._chunks: deque[bytes] = deque()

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
        self._chunks.append(await anext(self._source, b""))


class RequestBody(ChunkReader):
    """A reader of a request body."""

    def __init__(self, request: web.Request) -> None:
        super().__init__(request.content.iter_any())
        self._content, self._transport = request.content, request.transport
        self._received = 0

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
                await let_data_accumulate(self._transport, _ACCUMULATE_S)


async def let_data_accumulate(transport: asyncio.Transport | None, duration_s: float) -> None:
    """Stop reading for a moment.

    Docker's clients send each header and each small file on its own. Waking up for each would cost
    more than unpacking it.
    """
    if transport is not None and transport.is_reading():
        transport.pause_reading()
        try:
            await asyncio.sleep(duration_s)
        finally:
            transport.resume_reading()
