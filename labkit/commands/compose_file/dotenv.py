"""`.env` and `env_file`: a parser for Compose's variable files.

    # a comment
    NAME=value                 the value is trimmed; ` # …` after it is a comment
    export NAME=value          shell syntax is accepted
    NAME: value                a colon also works
    NAME='as $it is'           literal; may span lines
    NAME="a\\tb ${OTHER}"       with escapes and variables; may span lines
    NAME                       inherited from the environment, if set

Source: docs.docker.com, "Set, use, and manage variables in a Compose file", env file syntax.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from labkit.commands.compose_file.interpolate import (
    InvalidTemplate,
    MissingVariable,
    Unset,
    substitute,
)
from labkit.commands.compose_file.nodes import ComposeFileError, Mark, Source

_KEY = re.compile(r"(?:export[ \t]+)?([A-Za-z0-9_.\-\[\]]+)[ \t]*(?=[=:\n#]|\Z)")
_BLANK = re.compile(r"(?:\s+|#[^\n]*)*")
_COMMENT = re.compile(r"[ \t]+#.*\Z")
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPED = {"n": "\n", "r": "\r", "t": "\t", '"': '"', "'": "'", "\\": "\\", "$": "$$"}
_ESCAPED |= {"a": "\a", "b": "\b", "f": "\f", "v": "\v"}


class Entry(NamedTuple):
    """A variable as a file spells it, or a line that is none, which has a `problem`."""

    name: str
    start: int
    end: int
    """The end of its value, before any comment."""
    literal: str | None = None
    """The value without its quotation marks, or None for a bare name."""
    quote: str = ""
    problem: str = ""
    error_at: int = 0
    """The position to which a message about it points."""

    def value(self, scope: Mapping[str, str], unset: Unset) -> str:
        """Return the value that `literal` stands for. Raises as `substitute` does."""
        text = self.literal or ""
        if self.quote == "'":
            return text.replace("\\'", "'")
        if self.quote:
            text = _ESCAPE.sub(lambda match: _ESCAPED.get(match[1], match[0]), text)
        return substitute(text, scope, unset)


def read_variables(source: Source, outer: Mapping[str, str], unset: Unset) -> dict[str, str | None]:
    """Return a file's variables in order. A bare name that is not in `outer` has the value None.

    A value may refer to `outer` and to earlier variables; `outer` takes precedence. Raises
    ComposeFileError with file, line and column.
    """
    text = source.text.replace("\r\n", "\n")
    variables: dict[str, str | None] = {}
    scope = _Layers(outer, variables)
    for entry in read_entries(text):
        if entry.problem:
            raise _fail(source, text, entry.error_at, entry.problem)
        try:
            is_bare = entry.literal is None
            variables[entry.name] = outer.get(entry.name) if is_bare else entry.value(scope, unset)
        except InvalidTemplate as error:
            raise _fail(source, text, entry.error_at, f'Invalid template: "{error}"') from None
        except MissingVariable as error:
            raise _fail(source, text, entry.error_at, str(error)) from None
    return variables


def read_entries(text: str) -> Iterator[Entry]:
    """Yield the entries of a text whose lines end in LF. The rest is comments and white space."""
    position = _skip(text, 0)
    while position < len(text):
        entry = _entry(text, position)
        yield entry
        position = _skip(text, _end_of_line(text, entry.end))


class _Layers(Mapping[str, str]):
    """A lookup in `outer` first, then in the variables that the file has defined so far."""

    def __init__(self, outer: Mapping[str, str], inner: Mapping[str, str | None]) -> None:
        self.outer = outer
        self.inner = inner

    def __getitem__(self, name: str) -> str:
        if name in self.outer:
            return self.outer[name]
        value = self.inner[name]
        if value is None:
            raise KeyError(name)
        return value

    def __iter__(self):  # type: ignore[no-untyped-def]
        return iter({**self.inner, **self.outer})

    def __len__(self) -> int:
        return len({**self.inner, **self.outer})


def _skip(text: str, position: int) -> int:
    blank = _BLANK.match(text, position)
    return blank.end() if blank else position


def _end_of_line(text: str, position: int) -> int:
    end = text.find("\n", position)
    return len(text) if end < 0 else end


def _entry(text: str, start: int) -> Entry:
    end = _end_of_line(text, start)
    key = _KEY.match(text, start)
    if key is None:
        line = text[start:end]
        raw_name = re.split(r"[=:]", line, maxsplit=1)[0]
        invalid = next((c for c in raw_name if not re.match(r"[A-Za-z0-9_.\-\[\]]", c)), "")
        problem = f'unexpected character "{invalid}" in variable name near "{line}"'
        return Entry("", start, end, problem=problem, error_at=start)
    if text[key.end() : key.end() + 1] not in ("=", ":"):
        return Entry(key[1], start, key.end(1))
    rest = text[key.end() + 1 : end].lstrip(" \t")
    position = end - len(rest)
    if rest.startswith(("'", '"')):
        closing = _end_of_quote(text, position)
        if closing < 0:
            problem = f"unterminated quoted value {rest}"
            return Entry(key[1], start, end, problem=problem, error_at=position)
        inside = text[position + 1 : closing]
        return Entry(key[1], start, closing + 1, inside, rest[0], error_at=key.end() + 1)
    if rest.startswith("#") and text[position - 1] in " \t":
        rest = ""  # `#` starts a comment after whitespace, but is part of the value right after `=`
    bare = _COMMENT.sub("", rest).rstrip()
    return Entry(key[1], start, position + len(bare), bare.lstrip(), error_at=key.end() + 1)


def _end_of_quote(text: str, start: int) -> int:
    position = start + 1
    while position < len(text):
        if text[position] == "\\":
            position += 2
        elif text[position] == text[start]:
            return position
        else:
            position += 1
    return -1


def _fail(source: Source, text: str, position: int, problem: str) -> ComposeFileError:
    line = text.count("\n", 0, position) + 1
    mark = Mark(source, line, position - text.rfind("\n", 0, position))
    return ComposeFileError(f"failed to read {source.name}: line {line}: {problem}", mark)
