"""The prerequisites that labkit's chapters gained after 0.5.0.

An instructor's course.toml that was ordered before then must still be publishable.
"""

from __future__ import annotations

_ADDED = {"10-health": {"09"}, "26-shipping": {"19", "21", "23"}}


def added_prerequisites(chapter: str) -> set[str]:
    """Return the prerequisites of a chapter, such as `10-health`, that a course may lack."""
    return _ADDED.get(chapter, set())
