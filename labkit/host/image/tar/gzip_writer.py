"""Parallel gzip compression with ISA-L, which takes a fifth of zlib's time.

Building a stand-in image or a new layer waits for this. Each block becomes a separate gzip member.
A file may have many (RFC 1952, 2.2), readers treat them as one stream, and the output does not
depend on the number of threads.
"""

from __future__ import annotations

import os
import zlib
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from types import TracebackType
from typing import Self

from isal import isal_zlib

BLOCK = 4 << 20
"""The number of bytes that one thread compresses at a time."""
_MAX_USEFUL_RATIO = 0.98


class GzipWriter:
    """A context manager that compresses data at level 1 and passes it to `out`."""

    def __init__(self, out: Callable[[bytes], object]) -> None:
        self._out = out
        self._buffer: list[bytes] = []
        self._size = 0
        self._threads = ThreadPoolExecutor(os.cpu_count() or 1, "labkit-gzip")
        self._in_flight: deque[Future[bytes]] = deque()

    def write(self, data: bytes) -> None:
        """Buffer data for compression. Errors of `out` are raised here or on exit."""
        self._buffer.append(data)
        self._size += len(data)
        if self._size >= BLOCK:
            self._compress()

    def _compress(self) -> None:
        block, self._buffer, self._size = b"".join(self._buffer), [], 0
        self._in_flight.append(self._threads.submit(_compress_block, block))
        # Bound the memory in use by waiting for the oldest block.
        if len(self._in_flight) > 2 * (os.cpu_count() or 1):
            self._out(self._in_flight.popleft().result())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None
    ) -> None:
        try:
            if kind is None:
                self._compress()
                while self._in_flight:
                    self._out(self._in_flight.popleft().result())
        finally:
            self._threads.shutdown(cancel_futures=True)


def _compress_block(block: bytes) -> bytes:
    deflate = isal_zlib.compressobj(1, wbits=31)
    compressed = deflate.compress(block) + deflate.flush()
    if len(compressed) < len(block) * _MAX_USEFUL_RATIO:
        return compressed
    # Store data that is already compressed (wheels, jars, pictures). ISA-L would still encode every
    # byte, and decoding is ten times slower than copying.
    return zlib.compress(block, 0, wbits=31)
