"""Reading a container's log in order across its rotated files, even while it is written."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

_BLOCK = 1 << 16
_BATCH = 1 << 18


class LogFiles:
    """A reader of complete log lines in blocks. It is used in threads, one call at a time.

    `open` finds the starting position. Rotation (the shim renames FILE to FILE.1) is detected by
    the inode; lines written between the last read and the rename are read first.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._older: list[BinaryIO] = []
        self._file: BinaryIO | None = None
        self._partial_line = b""
        self._lines_left: int | None = None

    def open(self, tail: int | None, *, follow: bool = True) -> None:
        """Open the log at its beginning, or at its last `tail` lines.

        Without `follow`, `read` returns at most `tail` lines, even if the log grows meanwhile.
        """
        self._lines_left = None if follow else tail
        files = list(_open_existing(self._path))
        if tail is not None:
            needed: list[BinaryIO] = []
            for file in reversed(files):
                if tail > 0:
                    tail -= _seek_back(file, tail)
                    needed.append(file)
                elif file is files[-1]:
                    file.seek(0, os.SEEK_END)
                    needed.append(file)
                else:
                    file.close()
            files = needed[::-1]
        self._older = files[:-1]
        self._file = files[-1] if files else None

    def open_at(self, inode: int, offset: int) -> None:
        """Resume at a saved `position`, or at the oldest remaining file if that file is gone."""
        files = list(_open_existing(self._path))
        inodes = [os.fstat(file.fileno()).st_ino for file in files]
        if inode in inodes:
            index = inodes.index(inode)
            for file in files[:index]:
                file.close()
            files = files[index:]
            files[0].seek(offset)
        self._older, self._file = files[:-1], files[-1] if files else None

    def position(self) -> tuple[int, int]:
        """Return the inode and offset of the first byte that `read` has not returned yet."""
        file = self._older[0] if self._older else self._file
        if file is None:
            return 0, 0
        return os.fstat(file.fileno()).st_ino, file.tell() - len(self._partial_line)

    def read(self) -> bytes:
        """Return the next complete lines with their newlines, or b"" if there are none yet."""
        lines = self._read_next()
        if self._lines_left is not None:
            count = lines.count(b"\n")
            if count > self._lines_left:
                lines = lines.removesuffix(lines.split(b"\n", self._lines_left)[-1])
            self._lines_left = max(0, self._lines_left - count)
        return lines

    def _read_next(self) -> bytes:
        while self._older:
            lines = self._read_lines(self._older[0])
            if lines:
                return lines
            self._older.pop(0).close()
            self._partial_line = b""
        if self._file is None:
            self._file = _open(self._path)
            if self._file is None:
                return b""
        lines = self._read_lines(self._file)
        if lines:
            return lines
        if os.fstat(self._file.fileno()).st_size < self._file.tell():
            self._file.seek(0)  # truncated, as `: > FILE` does
            self._partial_line = b""
            return self._read_next()
        if self._was_rotated():
            # Read what was written between the last read and the rename; the shim has closed the
            # file.
            lines = self._read_lines(self._file)
            if lines:
                return lines
            inode, offset = os.fstat(self._file.fileno()).st_ino, self._file.tell()
            self._file.close()
            self._partial_line = b""
            self.open_at(inode, offset)
            return self._read_next()
        return b""

    def _read_lines(self, file: BinaryIO) -> bytes:
        while True:
            block = file.read(_BATCH)
            if not block:
                return b""
            if block.endswith(b"\n"):
                lines, self._partial_line = (
                    self._partial_line + block if self._partial_line else block,
                    b"",
                )
                return lines
            end = block.rfind(b"\n") + 1
            if end:
                lines = self._partial_line + block[:end] if self._partial_line else block[:end]
                self._partial_line = block[end:]
                return lines
            self._partial_line += block

    def _was_rotated(self) -> bool:
        assert self._file is not None
        try:
            current = os.stat(self._path)
        except FileNotFoundError:
            return False
        return current.st_ino != os.fstat(self._file.fileno()).st_ino

    def close(self) -> None:
        """Close all open log files."""
        for file in (*self._older, self._file):
            if file is not None:
                file.close()
        self._older, self._file = [], None


def _open(path: Path) -> BinaryIO | None:
    try:
        return open(path, "rb", buffering=0)
    except FileNotFoundError:
        return None


def _open_existing(path: Path) -> Iterator[BinaryIO]:
    """Yield the open rotated files, oldest first, then the current one."""
    rotated: list[BinaryIO] = []
    number = 1
    while (file := _open(path.with_name(f"{path.name}.{number}"))) is not None:
        rotated.append(file)
        number += 1
    yield from reversed(rotated)
    current = _open(path)
    if current is not None:
        yield current


def _seek_back(file: BinaryIO, lines: int) -> int:
    """Seek to the start of the last `lines` lines and return how many lines were found."""
    end = file.seek(0, os.SEEK_END)
    position, count = end, 0
    while position > 0:
        size = min(_BLOCK, position)
        position -= size
        file.seek(position)
        block = file.read(size)
        # The final newline does not start another line.
        stop = len(block) - 1 if position + size == end else len(block)
        while (stop := block.rfind(b"\n", 0, stop)) >= 0:
            count += 1
            if count == lines:
                file.seek(position + stop + 1)
                return count
    file.seek(0)
    return count + (1 if end else 0)
