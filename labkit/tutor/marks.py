"""The learner's latest marks, for the course panel. No grader reads them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Literal

from labkit.base.course_copy import copy_around
from labkit.base.errors import LabkitError
from labkit.coursefiles.answers import answers_file, read_answers, record
from labkit.coursefiles.answers_directory import answers_of_copy

_FILE = "marks"
_Source = Literal["check", "required", "handin"]
"""`required` is the last check without its optional levels."""


def record_mark(
    directory: Path, exercise: str, source: _Source, score: float | None, maximum: float
) -> None:
    """Record a mark, if `directory` is within that exercise in a course copy."""
    if copy := _copy_with(directory, exercise):
        with answers_of_copy(copy), suppress(LabkitError):  # the mark is still shown
            record(f"{source}:{exercise}", [score, maximum], exercise=_FILE)


def record_checks(
    directory: Path, exercise: str, scores: Mapping[str, float | None], points: Mapping[str, float]
) -> None:
    """Record the sum of each check's latest score, so that the stages add up.

    `scores` has the checks that have just run, and `points` what every check is worth, by name.
    A score of None leaves its check out of the maximum, so that the learner can finish without it.
    """
    if copy := _copy_with(directory, exercise):
        with answers_of_copy(copy), suppress(LabkitError):
            stored = read_answers(answers_file(_FILE)).get(f"scores:{exercise}")
            latest = {**stored, **scores} if isinstance(stored, dict) else dict(scores)
            record(f"scores:{exercise}", latest, exercise=_FILE)
            names = [name for name in points if latest.get(name, 0) is not None] or list(points)
            score = round(sum(latest.get(name) or 0 for name in names), 6)
            maximum = round(sum(points[name] for name in names), 6)
            record_mark(directory, exercise, "check", score, maximum)


def _copy_with(directory: Path, exercise: str) -> Path | None:
    copy = copy_around(directory)
    is_within = copy and directory.absolute().is_relative_to(copy / "exercises" / exercise)
    return copy if is_within else None


def latest_mark(exercise: str, source: _Source) -> dict[str, float] | None:
    """Return the `score` and `max` of the last check or hand-in, if it had a mark."""
    match read_answers(answers_file(_FILE)).get(f"{source}:{exercise}"):
        case [int() | float() as score, int() | float() as maximum]:
            return {"score": score, "max": maximum}
    return None
