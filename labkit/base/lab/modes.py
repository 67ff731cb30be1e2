"""How messages name a lab's mode."""

from __future__ import annotations


def describe_mode(mode: str) -> str:
    """Return the words for a mode of the lab API. For users, only a node is *hollow*."""
    return "without containers" if mode == "hollow" else mode
