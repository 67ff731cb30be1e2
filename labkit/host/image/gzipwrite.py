"""Compress on every processor, with ISA-L, which takes a fifth of zlib's time: whoever waits for a
stand-in or a new layer waits for this.

Each block becomes a gzip member of its own. A file may have many (RFC 1952, 2.2), readers take them
as one stream, and the same bytes give the same file however many threads there are.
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

__all__ = ["BLOCK", "GzipWriter"]

BLOCK = 4 << 20
"""Bytes that one thread takes at a time."""
_WORTH = 0.98


class GzipWriter:
    """Passes what is written on to `out`, compressed at level 1; `with` ends the file."""

    def __init__(self, out: Callable[[bytes], object]) -> None:
        self._out = out
        self._held: list[bytes] = []
        self._size = 0
        self._threads = ThreadPoolExecutor(os.cpu_count() or 1, "labkit-gzip")
        self._going: deque[Future[bytes]] = deque()

    def write(self, data: bytes) -> None:
        """Take some bytes; errors of `out` are raised here or at the end."""
        self._held.append(data)
        self._size += len(data)
        if self._size >= BLOCK:
            self._compress()

    def _compress(self) -> None:
        block, self._held, self._size = b"".join(self._held), [], 0
        self._going.append(self._threads.submit(_member, block))
        if len(self._going) > 2 * (os.cpu_count() or 1):
            self._out(self._going.popleft().result())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None
    ) -> None:
        try:
            if kind is None:
                self._compress()
                while self._going:
                    self._out(self._going.popleft().result())
        finally:
            self._threads.shutdown(cancel_futures=True)


def _member(block: bytes) -> bytes:
    deflate = isal_zlib.compressobj(1, wbits=31)
    packed = deflate.compress(block) + deflate.flush()
    if len(packed) < len(block) * _WORTH:
        return packed
    # What was compressed before (wheels, jars, pictures) is stored: ISA-L would code each byte all
    # the same, and every reader decode it, ten times slower than he copies.
    return zlib.compress(block, 0, wbits=31)
