"""Released names of `labkit.tutor` that labkit itself no longer uses."""

from __future__ import annotations

from labkit.tutor.lesson import BLANK
from labkit.tutor.progress import TOPICS


class UnfilledGap(Exception):
    """The error that stops Run All at a gap which the learner has not filled in."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: it still contains {BLANK}."]


def topic_of(number: str) -> str:
    """Return the topic of one of labkit's chapters."""
    return next((topic for topic, numbers in TOPICS.items() if number in numbers), "kubernetes")
