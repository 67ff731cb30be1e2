"""Advice for a cell whose commands never reached a magic, because IPython read them as Python."""

from __future__ import annotations

import re

from IPython.core.error import UsageError

_PROGRAM = r"(docker-compose|docker|kubectl|minikube|compose)\b"
_PREFIXED = re.compile(rf"(?mi)^\s*(\$ +(?:sudo +)?|%?sudo +|% +|%(?!%)|)({_PROGRAM}) +[a-z-]")
_READS_CELL = re.compile(r"(?m)^%(docker|kubectl|compose) .*(?<!\S)-(?!\S).*\n\s*[^%!#\s]")
_FILE_START = re.compile(r"\A(?:\s*#.*\n)*\s*(?:(FROM) \S|(apiVersion|kind): |(services):)")


def advise_on_cell(source: str, error: BaseException | None) -> str | None:
    """Return advice for a cell that raised `error`, or that ran although it cannot be meant."""
    header, _, body = source.lstrip().partition("\n")
    if (magic := re.match(r"%%(docker|kubectl) ", header)) and body.lstrip().startswith("%"):
        return (
            f"`%%{magic[1]}` passes the rest of the cell to its command as input, so those lines "
            f"did not run: for several commands, begin each with one `%`"
        )
    if header.startswith("%%") or not isinstance(error, SyntaxError | NameError | UsageError):
        return None
    if magic := _READS_CELL.search(source):
        return (
            f"with one `%` the lines below the command are Python. `%%{magic[1]}`, on the first "
            "line of a cell, passes them to the command"
        )
    if isinstance(error, NameError) or (isinstance(error, UsageError) and "%%" in str(error)):
        return _advise_on_file(source)
    for line in _PREFIXED.finditer(source):
        prefix, typed, program = line[1], line[2], line[2].lower()
        if "$" in prefix:
            return f"`$` is a terminal’s prompt, not a part of the command: write `%{program} …`"
        if "sudo" in prefix:
            return f"the lab needs no sudo: write `%{program} …`"
        is_culprit = line[0].strip() in (getattr(error, "text", None) or source)
        if prefix.endswith(" ") or typed != program or (not prefix and is_culprit):
            return f"in a notebook, each command begins with `%{program}`, written just like that"
    culprit = (getattr(error, "text", None) or "").strip()
    if re.match(r"(curl|wget|mkdir|echo|cat|ls|chmod|git|helm|labkit) ", culprit):
        return f"in a notebook, a shell command begins with `!`: `!{culprit}`"
    if re.match(r"(cd|export) \S", culprit):
        return "in a notebook, `%cd DIRECTORY` changes directory, and `%env NAME=VALUE` exports"
    if re.match(r"--?[a-z]", culprit) and _PREFIXED.search(source):
        return "a command continues on the next line only if a backslash is the last character"
    return _advise_on_file(source)


def _advise_on_file(source: str) -> str | None:
    start = _FILE_START.match(source)
    if start is None:
        return None
    magic = (
        "docker build -t NAME -"
        if start[1]
        else "kubectl apply -f -"
        if start[2]
        else "compose up -d"
    )
    return f"the cell was read as Python: make `%%{magic}` or `%%writefile FILE` its first line"
