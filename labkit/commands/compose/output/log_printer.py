"""Interleaved output of several containers, with each line prefixed by its container's name."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


# Cyan, yellow, green, magenta, blue, then their bright variants: Compose's order.
_COLOURS = tuple(f"{weight}{code}" for weight in ("", "1;") for code in (36, 33, 32, 35, 34))

_STDERR = 2


def wants_colour(surface: Surface, ansi: str, *, no_colour: bool) -> bool:
    """Return whether to colour prefixes: by default on terminals and in notebook cells."""
    if no_colour or ansi == "never":
        return False
    if ansi == "always":
        return True
    return surface.shows_colour


class LogPrinter:
    """A line-buffered printer of container output. Only the command's own thread may use it.

    An unfinished line is flushed when its container exits. With `apart`, a container's stderr goes
    to stderr. With `stamps`, each line begins with its arrival time.
    """

    def __init__(
        self,
        surface: Surface,
        *,
        prefix: bool = True,
        colour: bool = False,
        apart: bool = False,
        stamps: bool = False,
    ) -> None:
        self._surface = surface
        self._separate_stderr = apart
        self._stamps = stamps
        self._prefix = prefix
        self._colour = colour
        self._names: dict[str, str] = {}  # the colour of each display name
        self._width = 0
        self._partial_lines: dict[tuple[str, int], bytes] = {}

    def register(self, name: str) -> None:
        """Assign a colour to a name and widen the prefix column, so that all lines are aligned."""
        if name not in self._names:
            self._names[name] = _COLOURS[len(self._names) % len(_COLOURS)]
            self._width = max(self._width, len(name) + 1)

    def feed(self, name: str, kind: int, data: bytes) -> None:
        """Print a chunk of a container's output. `kind` is 1 for stdout and 2 for stderr."""
        self.register(name)
        key = (name, kind)
        *lines, rest = (self._partial_lines.get(key, b"") + data).split(b"\n")
        self._partial_lines[key] = rest
        if lines:
            prefix = self._line_prefix(name)
            write = self._surface.out_bytes
            if self._separate_stderr and kind == _STDERR:
                write = self._surface.err_bytes
            write(prefix + (b"\n" + prefix).join(lines) + b"\n")

    def end(self, name: str) -> None:
        """Flush a container's unfinished lines at the end of its output."""
        for kind in (1, 2):
            if self._partial_lines.get((name, kind)):
                self.feed(name, kind, b"\n")

    def status(self, name: str, text: str) -> None:
        """Print a status line about a container, in its colour."""
        self.register(name)
        line = f"{name} {text}"
        if self._colour:
            line = f"\x1b[{self._names[name]}m{line}\x1b[0m"
        self._surface.out(f"{line}\n")

    def _line_prefix(self, name: str) -> bytes:
        stamp = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%f000Z} " if self._stamps else ""
        return self._name_prefix(name) + stamp.encode()

    def _name_prefix(self, name: str) -> bytes:
        if not self._prefix:
            return b""
        prefix = f"{name:<{self._width}} | "
        if self._colour:
            prefix = f"\x1b[{self._names[name]}m{prefix}\x1b[0m"
        return prefix.encode()
