"""Lines with `-it` whose command needs no keyboard, such as `exec -it web ls`.

Tutorials add `-it` by habit. Where a cell can have no terminal, such a line runs without one.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labkit.commands.advice.typed_line import read_line
from labkit.commands.docker import COMMANDS
from labkit.commands.docker.interactive import needs_keyboard
from labkit.commands.surface import Surface
from labkit.jupyter.magics.grammar import MagicLine


def fit_to_cell(program: str, line: MagicLine, surface: Surface) -> MagicLine:
    """Return a line with `-it` unchanged, or without its TTY if it is a one-shot that gets none."""
    args = without_tty(program, line.words)
    if args is None or (surface.has_sessions and not line.tail and not line.background):
        return line
    surface.note("no terminal here: the command runs without -t, and reads no keys")
    return replace(line, words=tuple(args))


def without_tty(program: str, args: Sequence[str]) -> list[str] | None:
    """Return the arguments with the TTY turned off, or None unless the line is a one-shot."""
    if program == "kubectl":
        if "--" not in args:
            return None
        end_of_flags = args.index("--")
        command = args[end_of_flags + 1 :]
    else:
        line = read_line(COMMANDS, "", args)
        if line.verb not in ("container run", "container exec"):
            return None
        end_of_flags = len(args) - len(line.operands)
        if args[end_of_flags - 1] == "--":
            end_of_flags -= 1
        command = line.operands[1:]
    if not command or needs_keyboard(command):
        return None
    return [*args[:end_of_flags], "--tty=false", *args[end_of_flags:]]
