"""Bounded text output for a cell, so that a container that prints 100 MB cannot hang the browser.

The start is streamed, then only a counter is updated, and the last lines follow at the end. A note
says how much was omitted and which command shows all of it.
"""

from __future__ import annotations

import codecs
import time
from collections.abc import Callable

from labkit.base.dockerapi.quantities import format_size

HEAD_CHARACTERS = 400_000
HEAD_LINES = 4_000
TAIL_CHARACTERS = 16_000
_NOTE_EVERY_S = 0.5


class BoundedText:
    """A text stream that forwards output to `write` up to a limit and keeps the tail for `close`.

    `note` is called periodically with the amount omitted so far.
    """

    def __init__(
        self,
        write: Callable[[str], object],
        note: Callable[[str], object] | None = None,
        *,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._write = write
        self._note = note
        self._clock = clock
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._left = HEAD_CHARACTERS
        self._lines_left = HEAD_LINES
        self._cut_characters = 0
        self._cut_lines = 0
        self._tail = ""
        self._noted_at = 0.0

    @property
    def is_cut(self) -> bool:
        """Return whether any output was omitted."""
        return self._cut_characters > len(self._tail)

    def feed_bytes(self, data: bytes) -> None:
        """Add UTF-8 bytes that may be split anywhere; invalid bytes are shown as U+FFFD."""
        self.feed(self._decoder.decode(data))

    def feed(self, text: str) -> None:
        """More output."""
        if not text:
            return
        head = ""
        if self._left > 0:
            head, text = self._split(text)
            self._write(head)
        if text:
            self._cut_characters += len(text)
            self._cut_lines += text.count("\n")
            self._tail = (self._tail + text)[-TAIL_CHARACTERS:]
            self._say_progress()

    def _split(self, text: str) -> tuple[str, str]:
        """Split `text` into the part within the limit and the rest."""
        end = min(len(text), self._left)
        lines = text.count("\n", 0, end)
        if lines >= self._lines_left:
            at = -1
            for _ in range(self._lines_left):
                at = text.index("\n", at + 1)
            end, lines = at + 1, self._lines_left
        self._lines_left -= lines
        self._left -= end
        if self._lines_left == 0:
            self._left = 0
        return text[:end], text[end:]

    def _say_progress(self) -> None:
        now = self._clock()
        if self._note is not None and now - self._noted_at >= _NOTE_EVERY_S:
            self._noted_at = now
            self._note(f"… {format_size(self._cut_characters)} more so far, not shown")

    def close(self) -> None:
        """Write the tail and a notice of what was omitted."""
        self.feed(self._decoder.decode(b"", final=True))
        if not self._cut_characters:
            return
        if not self.is_cut:
            self._write(self._tail)
            return
        tail = self._tail.partition("\n")[2] or self._tail
        cut = self._cut_characters - len(tail)
        lines = max(0, self._cut_lines - tail.count("\n"))
        notice = f"{format_size(cut)} ({lines} lines) of output not shown here"
        if self._note is not None:
            self._note(f"… {notice}")
        self._write(f"\n[… {notice}; all of it: end the line with  > file  or  | tail -n 50 …]\n")
        self._write(tail)
