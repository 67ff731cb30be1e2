"""The matching of messages against tables of advice, and of names against similar ones."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from shlex import quote


def closest(name: str, candidates: Iterable[str]) -> str | None:
    """Return the candidate of which `name` is probably a misspelling."""
    by_folded = {candidate.lower(): candidate for candidate in candidates if candidate != name}
    name = name.lower()
    transposed = (folded for folded in by_folded if sorted(folded) == sorted(name))
    cutoff = 0.78 if len(name) > 4 else 0.75  # one wrong letter of four
    matches = [*get_close_matches(name, by_folded, n=1, cutoff=cutoff), *transposed]
    return by_folded[matches[0]] if matches else None


def first_match(rows: Iterable[tuple[str, str]], text: str) -> str | None:
    """Return the advice of the first row whose pattern occurs in `text`, filled with its groups."""
    for pattern, advice in rows:
        if match := re.search(pattern, text):
            return filled(advice, "", [group for group in match.groups() if group is not None])
    return None


def filled(advice: str, near: str, groups: Sequence[str]) -> str:
    """Fill in the advice's placeholders, shell-quoting names inside backquoted commands."""
    parts = advice.split("`")
    for index, part in enumerate(parts):
        for number, group in enumerate(groups):
            word = quote(group) if index % 2 else group
            part = part.replace(f"{{{number}}}", word)
        parts[index] = part
    return "`".join(parts).replace("{near}", near)
