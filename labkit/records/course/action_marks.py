"""The lines of a step that a view's actions can stand for, from its marks `#| action: PATTERN`.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from fnmatch import fnmatchcase

_OR = re.compile(r""" \| (?=(?:[^'"]|'[^']*'|"[^"]*")*$)""")  # outside quotes
_PREFIX = re.compile(r"^\s*(%lab |[%!]?labkit |[%!])")


def _words(command: str) -> str:
    """Return a command without its quotes, and without what differs in a cell and a terminal."""
    command = _PREFIX.sub("", command.replace("\\\n", " "))
    try:
        return " ".join(shlex.split(command, comments=True))
    except ValueError:  # a line of Python
        return command


def matches(pattern: str, command: str) -> bool:
    """Return whether a command fits a pattern, in which only `*` and ` | ` (or) are special."""
    alternatives = [re.sub(r"[\[?]", r"[\g<0>]", _words(text)) for text in _OR.split(pattern)]
    return any(fnmatchcase(_words(command), alternative) for alternative in alternatives)


def logical_lines(source: str) -> list[str]:
    """Split a cell after each line break that no backslash precedes."""
    return re.split(r"(?<=\n)(?<!\\\n)", source)


def action_lines(patterns: Sequence[str], source: str) -> dict[int, int]:
    """Map each pattern's index to the index in `logical_lines` of the command that it matches."""
    positions: dict[int, int] = {}
    for index, pattern in enumerate(patterns):
        for position, line in enumerate(logical_lines(source)):
            is_free = position not in positions.values()
            if is_free and line.startswith(("%", "!")) and matches(pattern, line):
                positions[index] = position
                break
    return positions
