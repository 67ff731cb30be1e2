"""The latest score of each check of an exercise, as `lessons/progress/store.py` records it."""

from __future__ import annotations

from labkit.records.course.answers import answers_file, read_answers

MARKS = "marks"
"""The name of the answers file."""


def latest_scores(exercise: str) -> dict[str, float | None]:
    """Return the scores by the checks' names. None stands for a check that could not run."""
    stored = read_answers(answers_file(MARKS)).get(f"scores:{exercise}")
    if not isinstance(stored, dict):
        return {}
    return {name: score for name, score in stored.items() if isinstance(score, int | float | None)}
