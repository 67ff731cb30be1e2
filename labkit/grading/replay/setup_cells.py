"""Failures in the given cells that run before the student's first one.

If such a cell fails, for example because it cannot build an incident, the run says nothing about
the student's work, and gives no mark.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from labkit.grading.sandbox.session import CellOutcome
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Notebook

SETUP_TAG = "labkit-setup"
"""The tag of a cell that the grader has added to a replay."""


@dataclass(frozen=True)
class SetupFailure:
    """A setup cell that failed. Without `has_raised`, a command in it exited with an error."""

    source: str
    error: str
    has_raised: bool


def setup_failures(
    exercise: Exercise,
    notebook: Notebook,
    outcomes: Mapping[int, CellOutcome],
    errors: Mapping[int, str],
) -> list[SetupFailure]:
    """Return the setup cells that failed, given the outcomes and errors by cell number."""
    if exercise.files_only:  # its given cells run the student's files
        return []
    given = set()
    for cell in exercise.editions(notebook)[0].code:
        if cell.solution or not cell.does_something:
            break
        given.add(cell.normal)
    failures = []
    for number, cell in enumerate(notebook.cells, 1):
        if not cell.does_something or "parameters" in cell.tags:
            continue
        if cell.normal not in given and SETUP_TAG not in cell.tags:
            break
        if number in errors and "raises-exception" not in cell.tags:
            has_raised = not outcomes[number].ok or outcomes[number].is_interrupted
            failures.append(SetupFailure(cell.normal, errors[number], has_raised))
    return failures


def setup_problem(failures: Collection[SetupFailure], intended: Collection[str] | None) -> str:
    """Return the reason why these failures leave a run without a mark, or "".

    A setup cell may fail on purpose. `intended` are those that fail for the solution too. It is
    None if the solution has not run, and then only an exception counts.
    """
    for failure in failures:
        if failure.has_raised if intended is None else failure.source not in intended:
            error = " ".join(failure.error.split())[:300]
            return f"the setup failed before any of the student's code ran: {error}"
    return ""
