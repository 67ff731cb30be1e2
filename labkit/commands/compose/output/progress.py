"""Progress output, like Compose's progress writer: `Container shop-web-1  Started`.

In a pipe, each change is a line on stderr, as in Compose v2. On a terminal the list is redrawn in
place, and a surface that can draw (a notebook) receives the rows. Only the command's own thread may
use a `ProgressWriter`.
"""

from __future__ import annotations

import sys
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


WORKING, DONE, WARNING, FAILED = "working", "done", "warning", "failed"

_SYMBOLS = {WORKING: "⠿", DONE: "✔", WARNING: "!", FAILED: "✘"}
_COLOURS = {WORKING: "33", DONE: "32", WARNING: "33;1", FAILED: "31;1"}
_REDRAW_INTERVAL_S = 0.1


@dataclass(slots=True)
class ProgressRow:
    """The progress of one resource: its latest status, timing and, if known, fraction done."""

    name: str
    status: str
    kind: str
    since: float = field(default_factory=time.monotonic)
    until: float | None = None
    share: float | None = None

    @property
    def seconds(self) -> float:
        """The elapsed time of the operation, in seconds."""
        return (self.until or time.monotonic()) - self.since


class ProgressWriter:
    """The progress display of one command. `prefix` precedes each name (`DRY-RUN MODE - `)."""

    def __init__(self, surface: Surface, *, mode: str = "auto", prefix: str = "") -> None:
        self.rows: dict[str, ProgressRow] = {}
        self._surface = surface
        self._prefix = prefix
        self._text: list[str] = []
        self._draw = surface.activity if mode == "auto" and surface.redraws else None
        # Only a terminal surface has a size, but its stderr may still be redirected.
        is_terminal = surface.terminal_size() is not None and sys.stderr.isatty()
        self._redraws_in_place = mode == "tty" or (mode == "auto" and is_terminal)
        self._is_quiet = mode == "quiet"
        self._drawn_lines = 0
        self._drawn_at = 0.0
        self._is_stale = False

    def report(
        self, name: str, status: str, kind: str = WORKING, *, share: float | None = None
    ) -> None:
        """Record a status for the resource `name`. A repeated status only updates its bar."""
        name, status = for_terminal(name), for_terminal(status)
        row = self.rows.get(name)
        has_changed = row is None or row.status != status
        if row is None:
            row = self.rows[name] = ProgressRow(name, status, kind)
        elif row.until is not None:
            row.since = time.monotonic()
        row.status, row.kind, row.share = status, kind, share
        row.until = None if kind == WORKING else time.monotonic()
        self._is_stale = True
        if has_changed:
            line = f" {self._prefix}{name}  {status}\n"
            self._text.append(line)
            if not self._redraws_in_place and self._draw is None and not self._is_quiet:
                self._surface.err(line)
        self.refresh()

    def refresh(self, *, at_last: bool = False) -> None:
        """Redraw if something has changed and the redraw interval has passed."""
        if (
            self._is_quiet
            or not self.rows
            or not (self._redraws_in_place or self._draw is not None)
        ):
            return
        now = time.monotonic()
        if now - self._drawn_at < _REDRAW_INTERVAL_S and not at_last:
            return
        if not self._is_stale and (at_last or self._draw is not None):
            return
        self._drawn_at, self._is_stale = now, False
        if self._draw is not None:
            self._draw(list(self.rows.values()), "".join(self._text))
        else:
            self._draw_in_place()

    def close(self) -> None:
        """Draw the final state and reset, so that later output appears below it."""
        self.refresh(at_last=True)
        self._drawn_lines = 0
        if self._draw is not None:
            self._draw(None, "")
        self.rows = {}
        self._text = []

    def _draw_in_place(self) -> None:
        size = self._surface.terminal_size() or (0, 0)
        columns, height = size[1] or 80, size[0] or 24
        rows = list(self.rows.values())
        finished = sum(row.kind != WORKING for row in rows)
        width = max(len(self._prefix) + len(row.name) for row in rows)
        lines = [f"\x1b[34m[+] Running {finished}/{len(rows)}\x1b[0m"]
        for row in rows[-(height - 3) :]:
            head = f" {_SYMBOLS[row.kind]} {self._prefix + row.name:<{width}}  {row.status}"
            clock = f"{row.seconds:.1f}s"
            gap = max(1, columns - 1 - len(head) - len(clock))
            line = f"{head}{' ' * gap}{clock}"[: columns - 1]
            lines.append(f"\x1b[{_COLOURS[row.kind]}m{line[:2]}\x1b[0m{line[2:]}")
        up = f"\x1b[{self._drawn_lines}A" if self._drawn_lines else ""
        self._surface.err(up + "".join(f"\x1b[2K{line}\n" for line in lines))
        self._drawn_lines = len(lines)
