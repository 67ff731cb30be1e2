"""What the builder's record of its source files shares with the client that compares them."""

from __future__ import annotations

from collections.abc import Sequence

FILES_MAX = 5000
"""The number of files that are recorded for one step."""
_LISTED_MAX = 3


def list_changes(changes: Sequence[str]) -> str:
    """Return the first changes, and the number of the others."""
    listed = ", ".join(changes[:_LISTED_MAX])
    return f"{listed}, and {len(changes) - _LISTED_MAX} more" if changes[_LISTED_MAX:] else listed
