"""The line that shows how far `labkit grade` is."""

from __future__ import annotations

import re
import sys


def count_text(done: int, total: int) -> str:
    """Return the beginning of a line that counts the graded submissions."""
    return f"{done} of {total} graded"


def parse_count(line: str) -> tuple[int, int] | None:
    """Return the numbers of a line that begins with a `count_text`."""
    match = re.match(r"(\d+) of (\d+) graded", line)
    return (int(match[1]), int(match[2])) if match else None


class ProgressLine:
    """A progress line that is redrawn on a terminal and printed line by line elsewhere."""

    def __init__(self) -> None:
        self.is_live = sys.stderr.isatty()
        self._last = ""

    def show(self, text: str) -> None:
        if text == self._last:
            return
        self._last = text
        if self.is_live:
            sys.stderr.write(f"\r\x1b[2K{text}")
        else:
            sys.stderr.write(f"{text}\n")
        sys.stderr.flush()

    def clear(self) -> None:
        if self.is_live and self._last:
            sys.stderr.write("\r\x1b[2K")
            sys.stderr.flush()
        self._last = ""
