"""The types of the JSON inside a stored `Result`.

A stored result may lack the optional keys, which the code that shows it reads with `get`.
"""

from __future__ import annotations

from typing import NotRequired, TypedDict

from labkit.lessons.checks.report_json import CheckJson, Points, ReplayedCell


class GradedCheck(CheckJson):
    """The result of a check that the grader ran."""

    hidden: bool
    """Whether only the instructor may see it."""
    cell: str
    """The grade_id of the cell that answers it, or ""."""


class GradedReport(Points):
    """The results of all checks of a submission, including the hidden ones."""

    exercise: str
    checks: list[GradedCheck]
    images: dict[str, str]
    """The IDs of the exercise's images in the grader's lab, by name."""


class GradedIncident(TypedDict):
    """One of a student's incidents."""

    name: str
    variant: str
    """The name of the fault that it was graded with."""
    checks: list[str]
    """The names of the checks that judge it."""
    is_withdrawn: NotRequired[bool]


class AnsweredLevel(TypedDict):
    """The part of an exercise under one heading. `title` is "" above the first."""

    title: str
    answer: str
    """The code that the student wrote there."""
    checks: list[str]
    """The names of the checks that judge it."""


class FailedCell(ReplayedCell):
    """A cell that raised, was interrupted, or ran a command that failed."""

    error: str
    """What happened, followed by the end of the cell's output."""
    is_unrun: NotRequired[bool]
    """Whether the student, who ran other cells, never ran this one."""


class CellDifference(ReplayedCell):
    """A cell whose output in the replay differs from the one that the student saved."""

    saved: str
    replay: str
    is_failure: bool
    """Whether it failed only in the replay."""


class StateComparison(TypedDict):
    """An exam check's result for the state that the student left, beside that for the replay."""

    check: str
    left: str
    replay: str


class ReviewEvidence(TypedDict, total=False):
    """The evidence that the review page shows for a mark that is in doubt."""

    cells: list[CellDifference]
    warnings: list[str]
    """The saved `%check`'s warnings about work that the grader would not see."""
    scores: dict[str, float]
    """The points of each check in the saved `%check`, by name."""
    states: list[StateComparison]
