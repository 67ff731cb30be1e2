"""`labkit logs` and `%lab logs`: printing and following the daemon's log."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface

_CHUNK_BYTES = 1 << 16
_POLL_INTERVAL_S = 0.3
TABLE = Command(
    "",
    "[OPTIONS]",
    "Show the daemon's log of actions, warnings and errors",
    "",
    operands=(0, 0),
    flags="""
-f, --follow      | Keep printing new log lines until interrupted
-n, --tail string | Number of lines to show from the end, or all (default "50")
""",
)


def last_lines(path: Path, count: int | None) -> tuple[bytes, int]:
    """Return the last `count` lines of a file (all for None) and the offset of their end.

    Raises NotFound where the daemon has not written any yet.
    """
    try:
        with open(path, "rb") as file:
            end = file.seek(0, os.SEEK_END)
            start, data = end, b""
            while start > 0 and (count is None or data.count(b"\n") <= count):
                size = min(_CHUNK_BYTES, start)
                start -= size
                file.seek(start)
                data = file.read(size) + data
    except FileNotFoundError:
        raise NotFound(
            f"the daemon has not written a log yet: {path}", hint="labkit up starts the daemon"
        ) from None
    if count is None:
        return data, end
    lines = data.splitlines(keepends=True)
    return b"".join(lines[max(0, len(lines) - count) :]), end


def follow_file(path: Path, position: int) -> Iterator[bytes]:
    """Yield data appended after `position` forever, reopening the file when it is rotated."""
    file = open(path, "rb")  # noqa: SIM115 - another one may take its place
    try:
        file.seek(position)
        while True:
            data = file.read(_CHUNK_BYTES)
            if data:
                yield data
                continue
            if _was_rotated(file.fileno(), path):
                file.close()
                file = open(path, "rb")  # noqa: SIM115
                continue
            time.sleep(_POLL_INTERVAL_S)
    finally:
        file.close()


def _was_rotated(descriptor: int, path: Path) -> bool:
    """Return whether the log was rotated: the path is another file, or the file was truncated."""
    try:
        path_stat, file_stat = os.stat(path), os.fstat(descriptor)
    except FileNotFoundError:
        return False
    return path_stat.st_ino != file_stat.st_ino or file_stat.st_size < os.lseek(
        descriptor, 0, os.SEEK_CUR
    )


def _count(text: str) -> str:
    if text != "all" and not text.isdecimal():
        raise ValueError("expected a number of lines, such as 100, or all")
    return text


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit logs`."""
    surface = TerminalSurface()
    line = parse_command_line("labkit logs", TABLE, argv, surface, {"tail": _count})
    if line is None:
        return 0
    flags, _ = line
    path, tail = selection.paths.daemon_log, flags["tail"]
    text, position = last_lines(path, None if tail == "all" else int(tail))
    surface.out_bytes(text)
    if flags["follow"]:
        for data in follow_file(path, position):
            surface.out_bytes(data)
    return 0
