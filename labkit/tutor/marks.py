"""The learner's latest marks, for the course panel. No grader reads them."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Literal

from labkit.base.course_copy import copy_around
from labkit.base.errors import LabkitError
from labkit.coursefiles.answers import answers_file, read_answers, record
from labkit.coursefiles.answers_directory import answers_of_copy

_FILE = "marks"
_Source = Literal["check", "handin"]


def record_mark(
    directory: Path, exercise: str, source: _Source, score: float | None, maximum: float
) -> None:
    """Record a mark, if `directory` is within that exercise in a course copy."""
    copy = copy_around(directory)
    if copy and directory.absolute().is_relative_to(copy / "exercises" / exercise):
        with answers_of_copy(copy), suppress(LabkitError):  # the mark is still shown
            record(f"{source}:{exercise}", [score, maximum], exercise=_FILE)


def latest_mark(exercise: str, source: _Source) -> dict[str, float] | None:
    """Return the `score` and `max` of the last check or hand-in, if it had a mark."""
    match read_answers(answers_file(_FILE)).get(f"{source}:{exercise}"):
        case [int() | float() as score, int() | float() as maximum]:
            return {"score": score, "max": maximum}
    return None
