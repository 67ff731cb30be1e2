"""Lists of names in messages."""

from __future__ import annotations

from collections.abc import Sequence


def abbreviate(names: Sequence[str], limit: int = 3) -> str:
    """Return the first names of a list, and the number of the others."""
    text = ", ".join(names[:limit])
    if len(names) > limit:
        text += f" and {len(names) - limit} more"
    return text


def join_names(names: Sequence[str]) -> str:
    """Return all names of a list as a sentence has them: "a, b and c"."""
    if len(names) < 2:
        return "".join(names)
    return f"{', '.join(names[:-1])} and {names[-1]}"
