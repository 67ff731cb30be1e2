"""The line that each part of a chapter begins with: `labkit.part("01.2")` or `labkit.learn(…)`."""

from __future__ import annotations

__all__ = ["learn", "part"]


def part(place: str) -> None:
    """Start a part of a chapter that includes its answers, restoring the state it needs."""
    from labkit.tutor.guide import enter_chapter, start_part

    enter_chapter(place)
    start_part(place, tells=False)


def learn(place: str, *, earlier: bool = False) -> None:
    """Begin a part in a learner's copy; answers and explanations appear after each cell has run.

    `earlier` marks a notebook that an update kept. Its cells run, but nothing checks them.
    """
    from labkit.tutor.earlier_version import start_if_earlier
    from labkit.tutor.guide import enter_chapter, start_part

    enter_chapter(place)
    if not start_if_earlier(place.partition(".")[0], is_kept=earlier):
        start_part(place, tells=True)
