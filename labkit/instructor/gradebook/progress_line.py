"""The line that shows how far `labkit grade` is."""

from __future__ import annotations

import sys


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
