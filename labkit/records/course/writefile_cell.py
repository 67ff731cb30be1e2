"""The parser of `%%writefile [-a] FILE [&& COMMAND]`. JavaScript's is in languages.js."""

from __future__ import annotations

import re
from typing import NamedTuple

_HEADER = re.compile(r"(?:\s*#.*\n)*\s*(%%writefile\b(.*))\n?")
_CHAIN = re.compile(r"""((?:"[^"]*"|'[^']*'|[^"'])*?)\s&&(.*)""")
_WORD = re.compile(r""""([^"]*)"|'([^']*)'|(\S+)""")


class WritefileCell(NamedTuple):
    """A cell that writes `body` to the file `name`."""

    header: str
    name: str
    appends: bool
    command: str | None
    body: str


def split_command(line: str) -> tuple[str, str | None]:
    """Return the magic's own arguments, and what follows `&&` if the line has one."""
    chain = _CHAIN.fullmatch(line)
    return (chain[1], chain[2].strip()) if chain else (line, None)


def parse_writefile(source: str) -> WritefileCell | None:
    """Return the parts of such a cell, or None for any other. Comments may precede the magic."""
    header = _HEADER.match(source)
    if header is None:
        return None
    arguments, command = split_command(header[2])
    args = ["".join(groups) for groups in _WORD.findall(arguments)]
    names = [arg for arg in args if arg not in ("-a", "--append")]
    body = source[header.end() :]
    return WritefileCell(header[1], names[-1], names != args, command, body) if names else None
