"""The types of a report as JSON: in the output of `%check`, and in a graded result.

These are stored formats, so a key can be added but not renamed.
"""

from __future__ import annotations

from typing import Any, NotRequired, TypedDict

from labkit.lessons.checks.checks import State


class Points(TypedDict):
    """The points that were earned, and those that could be."""

    score: float
    max: float


class LossJson(TypedDict):
    """A verdict that cost points."""

    expected: str
    found: str
    look: str
    """A command or a location that shows the difference."""


class CheckJson(Points):
    """The result of one check."""

    name: str
    title: str
    state: State
    losses: list[LossJson]
    problem: str
    """Why the check could not be judged, or ""."""
    commands: str
    """The transcript of the commands that the check ran."""
    hints: list[str]


class ReportJson(Points):
    """The results of an exercise's checks, with the fields of `Report`."""

    exercise: str
    checks: list[CheckJson]
    images: dict[str, str]
    pasted: NotRequired[list[dict[str, Any]]]
    judged_by: NotRequired[dict[str, Any]]


class ReplayedCell(TypedDict):
    """A cell that the grader ran."""

    cell: int
    """Its position in the notebook, from 1."""
    source: str
    """The start of its code."""
