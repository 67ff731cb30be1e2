"""Released names of `labkit.grading` that labkit itself no longer uses."""

from __future__ import annotations

from labkit.grading.reports.result import conditions_digest, submission_digest
from labkit.grading.runner import Grader
from labkit.grading.submissions.discovery import Submission
from labkit.judging.exercise import Exercise


def fingerprint(submission: Submission, exercise: Exercise, seed: int | None) -> str:
    """Return the digest of a submission that is graded with the exercise's own limits."""
    return submission_digest(submission, conditions_digest(exercise, exercise.limits, seed))


def seed_of(self: Grader, student: str) -> int:  # noqa: ARG001  # a released signature
    """Return the seed for a student whose notebook names none. See `seed_for`."""
    return self.seed_for(None)
