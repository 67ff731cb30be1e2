"""The completions and errors that the editing assistant returns."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Suggestion:
    """A text to insert. `kind` is one word, such as `field`."""

    text: str
    kind: str
    description: str = ""


@dataclass(frozen=True, slots=True)
class Completions:
    """The suggestions that can replace `prefix`, which ends at the cursor."""

    prefix: str = ""
    suggestions: tuple[Suggestion, ...] = ()


@dataclass(frozen=True, slots=True)
class Problem:
    """An error in a line, counted from 1."""

    line: int
    message: str
    hint: str = ""


def matching(prefix: str, suggestions: Iterable[Suggestion]) -> Completions:
    """Return the suggestions that begin with `prefix`, ignoring case, a quote and a dash."""
    start = prefix.lower().lstrip('"- ')
    matches = [item for item in suggestions if item.text.lower().lstrip('"- ').startswith(start)]
    return Completions(prefix, tuple(matches))
