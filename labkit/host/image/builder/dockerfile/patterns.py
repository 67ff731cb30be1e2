"""The pattern operators of variable expansion: `${name#pattern}`, `%` and `/`, as in shells.

Patterns support `*`, `?` and escapes (Dockerfile reference, "Environment replacement"). All
positions are matched at once, so the time is at most the pattern's length times the value's.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from labkit.base.errors import InvalidParameter

# Two characters each, so that they differ from an escaped, literal `*` or `?`.
_STAR, _ANY = "**", "??"
_STEPS_MAX, _RESULT_MAX = 1 << 18, 1 << 20
_VARIABLE = re.compile(r"\$(?:\{[^{}]*\}|[A-Za-z_][A-Za-z0-9_]*)")


def _tokens(pattern: str, escape: str, expand: Callable[[str], str]) -> list[str]:
    """Split a pattern into characters, _STAR and _ANY, after expanding its variables."""
    tokens: list[str] = []
    index = 0
    while index < len(pattern):
        character = pattern[index]
        variable = _VARIABLE.match(pattern, index)
        if character == escape and index + 1 < len(pattern):
            tokens.append(pattern[index + 1])
            index += 2
            continue
        if variable is not None:
            tokens += _tokens(expand(variable[0]), escape, lambda text: text)
            index = variable.end()
            continue
        if character not in "\"'":
            tokens.append({"*": _STAR, "?": _ANY}.get(character, character))
        index += 1
    return tokens


def _match_ends(tokens: Sequence[str], text: str, *, longest: bool) -> list[int]:
    """Return, for each position of `text` and its end, where a match from there ends, or -1.

    Raises InvalidParameter if matching would take too long.
    """
    size = len(text)
    if len(tokens) * size > _STEPS_MAX:
        raise InvalidParameter(
            f"a pattern of {len(tokens)} characters is too long for a value of {size}"
        )
    # Match ever longer suffixes of the pattern; the empty one matches at every position.
    ends = list(range(size + 1))
    for token in reversed(tokens):
        if token == _STAR:
            best = ends[size]
            for index in range(size - 1, -1, -1):
                if longest:
                    best = max(best, ends[index])
                elif ends[index] >= 0:
                    best = ends[index]
                ends[index] = best
        elif token == _ANY:
            ends = [*ends[1:], -1]
        else:
            ends = [end if text[index] == token else -1 for index, end in enumerate(ends[1:])]
            ends.append(-1)
    return ends


def without_prefix(
    value: str, pattern: str, escape: str, expand: Callable[[str], str], *, longest: bool
) -> str:
    """Remove a matching prefix: `${name#pattern}`, or `##` for the longest match."""
    end = _match_ends(_tokens(pattern, escape, expand), value, longest=longest)[0]
    return value[max(end, 0) :]


def without_suffix(
    value: str, pattern: str, escape: str, expand: Callable[[str], str], *, longest: bool
) -> str:
    """Remove a matching suffix: `${name%pattern}`, or `%%` for the longest match."""
    tokens = _tokens(pattern, escape, expand)[::-1]
    end = _match_ends(tokens, value[::-1], longest=longest)[0]
    return value[: len(value) - max(end, 0)]


def replace_pattern(
    value: str, text: str, escape: str, expand: Callable[[str], str], *, everywhere: bool
) -> str:
    """Replace the longest match: `${name/pattern/replacement}`, or `//` for all matches."""
    split = re.match(rf"((?:{re.escape(escape)}.|[^/])*)(?:/(.*))?\Z", text, re.DOTALL)
    assert split is not None
    ends = _match_ends(_tokens(split[1], escape, expand), value, longest=True)
    replacement = expand(split[2] or "")
    pieces, index, size = [], 0, 0
    while index < len(value):
        is_match = ends[index] > index
        pieces.append(replacement if is_match else value[index])
        size += len(pieces[-1])
        if size > _RESULT_MAX:
            raise InvalidParameter("a word is too long after the replacement")
        index = ends[index] if is_match else index + 1
        if is_match and not everywhere:
            break
    return "".join(pieces) + value[index:]
