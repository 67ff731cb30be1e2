"""Comparison of code that ignores comments, layout and the names that its author chose."""

from __future__ import annotations

import re
from collections.abc import Iterable

_COMMENT = re.compile(r"(?:^|(?<=\s))#.*", re.MULTILINE)
_TOKEN = re.compile(r"\w+|\S")
# Cells mix Python, magics and YAML, so no parser reads them all.
_BINDING = re.compile(
    r"^[ \t]*([\w, ()]{1,200})=(?!=)|\bfor ([\w, ()]{1,200}?) in\b|\bas (\w+)|\b(\w+) :="
    r"|--name (\w+)|\b(?:def|class) (\w+(?:\([^)]{0,200}\))?)|\blambda ([\w, ]{1,200}):",
    re.MULTILINE,
)
_DISTINCTIVE_TOKENS = 40


def is_distinctive(cells: Iterable[str]) -> bool:
    """Return whether code is too long for two students to write it alike by chance."""
    return len(_TOKEN.findall(_COMMENT.sub("", "\n".join(cells)))) >= _DISTINCTIVE_TOKENS


def max_unusual_holders(class_size: int) -> int:
    """Return how many students can share code before it counts as the natural solution."""
    tenth = min(max(class_size // 10, 4), 30)
    return min(tenth, max(class_size // 2, 2))


def is_same_code(cells: Iterable[str], original_cells: Iterable[str]) -> bool:
    """Return whether `cells` differ from the original at most in the names that it binds."""
    code, original = (_COMMENT.sub("", "\n".join(texts)) for texts in (cells, original_cells))
    tokens, original_tokens = (_TOKEN.findall(text.replace("'", '"')) for text in (code, original))
    if not original_tokens or len(tokens) != len(original_tokens):
        return False
    names = _bound_names(original)
    return all(
        token == expected or (expected in names and token.isidentifier())
        for token, expected in zip(tokens, original_tokens, strict=True)
    )


def anonymous_tokens(code: str) -> list[tuple[int, str]]:
    """Return (line index, token) pairs, with one placeholder for every name that `code` binds."""
    code = _COMMENT.sub("", code).replace("'", '"')
    names = _bound_names(code)
    return [
        (index, "\0" if token in names else token)
        for index, line in enumerate(code.split("\n"))
        for token in _TOKEN.findall(line)
    ]


def _bound_names(code: str) -> set[str]:
    return {
        name for groups in _BINDING.findall(code) for name in re.findall(r"\w+", " ".join(groups))
    }
