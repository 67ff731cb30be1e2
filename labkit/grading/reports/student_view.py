"""The part of a result that the student may see, in a rehearsal as in their report."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any, NotRequired, TypedDict

from labkit.grading.reports.result import Result
from labkit.grading.reports.result_json import FailedCell, GradedCheck
from labkit.lessons.checks.checks import State
from labkit.lessons.checks.report import format_points
from labkit.lessons.checks.report_json import LossJson, Points


class VisibleCheck(Points):
    """A check as its student sees it. Only one that lost points has the optional keys."""

    title: str
    state: State
    losses: list[LossJson]
    cell: NotRequired[str]
    """The code of the student's answer."""
    commands: NotRequired[str]
    hints: NotRequired[list[str]]


class StudentView(TypedDict):
    """A `Result` without its hidden checks and the reasons for review."""

    student: str
    exercise: str
    title: str
    status: str
    reason: str
    score: float | None
    max: float
    attempt: str
    checks: list[VisibleCheck]
    written: list[dict[str, Any]]
    """The fields of each `WrittenAnswer`."""
    cells: list[FailedCell]
    notes: list[str]
    images: dict[str, str]
    comment: NotRequired[str]
    adjustments: NotRequired[str]
    is_undecided: NotRequired[bool]
    """Whether the instructor may still change the score."""
    seed: NotRequired[int]
    """The seed of a rehearsal."""


def student_view(result: Result, title: str) -> StudentView:
    """Return the part of a result that the student may see."""
    checks = [_visible_check(check, result.quotes) for check in result.visible_checks]
    notes = list(result.notes)
    if result.score is not None and (hidden := _lost_unseen(result)):
        notes.append(hidden)
    return {
        "student": result.student,
        "exercise": result.exercise,
        "title": title,
        "status": result.status,
        "reason": _reason_for_student(result),
        "score": result.score,
        "max": result.max,
        "attempt": result.attempt,
        "checks": checks if result.score is not None else [],
        "written": [asdict(answer) for answer in result.written],
        "cells": result.troubles,
        "notes": notes,
        "images": result.images,
    }


def _visible_check(check: GradedCheck, quotes: dict[str, str]) -> VisibleCheck:
    visible = VisibleCheck(
        title=check["title"],
        state=check["state"],
        score=check["score"],
        max=check["max"],
        losses=check["losses"],
    )
    if check["state"] not in ("passed", "broken", "ungradable"):
        visible["cell"] = quotes.get(check.get("cell", ""), "")
        if check.get("commands"):
            visible["commands"] = check["commands"]
        if check.get("hints"):
            visible["hints"] = check["hints"]
    return visible


def _lost_unseen(result: Result) -> str:
    """Return a note on the points lost in hidden checks, without revealing the checks."""
    costly = [
        entry["max"] - entry["score"]
        for entry in result.checks
        if entry.get("hidden") and entry["score"] < entry["max"]
    ]
    if not costly:
        return ""
    which = "a check that is" if len(costly) == 1 else f"{len(costly)} checks that are"
    return f"{which} not shown here cost {format_points(sum(costly))} points"


def _reason_for_student(result: Result) -> str:
    if result.status == "not-gradable-here":
        return "the grader could not score this submission; an instructor will review it"
    return result.reason
