"""Lists of names in messages."""

from __future__ import annotations

from collections.abc import Sequence

__all__ = ["abbreviate"]


def abbreviate(names: Sequence[str], limit: int = 3) -> str:
    """Return the first names of a list, and the number of the others."""
    text = ", ".join(names[:limit])
    if len(names) > limit:
        text += f" and {len(names) - limit} more"
    return text
