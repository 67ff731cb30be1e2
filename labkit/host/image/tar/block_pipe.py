"""A bounded queue of byte blocks between two threads.

Unlike a pipe, it does not copy each byte through the kernel twice.
"""

from __future__ import annotations

import threading
from collections import deque

_BLOCKS_MAX = 4


class BlockPipe:
    """An in-process pipe with one writer thread and one reader thread, which may stop early."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._blocks: deque[bytes] = deque()
        self._is_closed = self._is_reader_closed = False
        self._block = b""
        self._offset = 0

    def write(self, data: bytes) -> None:
        """Queue a block, waiting while four are queued. Raises BrokenPipeError without a reader."""
        with self._changed:
            self._changed.wait_for(
                lambda: len(self._blocks) < _BLOCKS_MAX or self._is_reader_closed
            )
            if self._is_reader_closed:
                raise BrokenPipeError
            self._blocks.append(data)
            self._changed.notify_all()

    def close(self) -> None:
        """Signal the end of the data."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def read(self, size: int, /) -> bytes:
        """Return at most `size` bytes, or b"" at the end."""
        if self._offset >= len(self._block):
            with self._changed:
                self._changed.wait_for(lambda: self._blocks or self._is_closed)
                if not self._blocks:
                    return b""
                self._block, self._offset = self._blocks.popleft(), 0
                self._changed.notify_all()
        chunk = self._block[self._offset : self._offset + size]
        self._offset += len(chunk)
        return chunk

    def close_reader(self) -> None:
        """Stop reading."""
        with self._changed:
            self._is_reader_closed = True
            self._blocks.clear()
            self._changed.notify_all()
