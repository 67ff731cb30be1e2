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
from collections.abc import Mapping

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


def read_variables(source: Source, outer: Mapping[str, str], unset: Unset) -> dict[str, str | None]:
    """Return a file's variables in order. A bare name that is not in `outer` has the value None.

    A value may refer to `outer` and to earlier variables; `outer` takes precedence. Raises
    ComposeFileError with file, line and column.
    """
    text = source.text.replace("\r\n", "\n")
    variables: dict[str, str | None] = {}
    scope = _Layers(outer, variables)
    position = _skip(text, 0)
    while position < len(text):
        key = _KEY.match(text, position)
        if key is None:
            line = text[position:].split("\n", 1)[0]
            raw_name = re.split(r"[=:]", line, maxsplit=1)[0]
            invalid = next((c for c in raw_name if not re.match(r"[A-Za-z0-9_.\-\[\]]", c)), "")
            raise _fail(
                source,
                text,
                position,
                f'unexpected character "{invalid}" in variable name near "{line}"',
            )
        name, position = key.group(1), key.end()
        if text[position : position + 1] not in ("=", ":"):
            variables[name] = outer.get(name)
        else:
            position += 1
            try:
                value, position = _value(source, text, position, scope, unset)
            except InvalidTemplate as error:
                raise _fail(source, text, position, f'Invalid template: "{error}"') from None
            except MissingVariable as error:
                raise _fail(source, text, position, str(error)) from None
            variables[name] = value
        position = _skip(text, position)
    return variables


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


def _value(
    source: Source, text: str, position: int, scope: Mapping[str, str], unset: Unset
) -> tuple[str, int]:
    while text[position : position + 1] in (" ", "\t"):
        position += 1
    quote = text[position : position + 1]
    if quote in ("'", '"'):
        end = _end_of_quote(text, position)
        if end < 0:
            line = text[position:].split("\n", 1)[0]
            raise _fail(source, text, position, f"unterminated quoted value {line}")
        inside = text[position + 1 : end]
        after = text.find("\n", end)
        after = len(text) if after < 0 else after
        if quote == "'":
            return inside.replace("\\'", "'"), after
        unescaped = _ESCAPE.sub(lambda m: _ESCAPED.get(m[1], m[0]), inside)
        return substitute(unescaped, scope, unset), after
    end = text.find("\n", position)
    end = len(text) if end < 0 else end
    line = text[position:end]
    if line.startswith("#") and text[position - 1] in " \t":
        line = ""  # `#` starts a comment after whitespace, but is part of the value right after `=`
    bare = _COMMENT.sub("", line).strip()
    return substitute(bare, scope, unset), end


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
