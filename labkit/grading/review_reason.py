"""Why a submission is listed for the instructor's review."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum, auto
from typing import Self


class ReasonKind(StrEnum):
    """What a reason is about. Results store these values, so none may be renamed."""

    NO_MARK = auto()
    """The run ended without a mark, or at its time limit."""
    FILES = auto()
    """It is unclear which files are the work, or something given was edited."""
    SOLUTION = auto()
    """The work has the code of the exercise's solution."""
    SAME_CODE = auto()
    """A classmate handed in identical code."""
    COPYING = auto()
    """Any other sign that the work was copied."""
    CONDUCT = auto()
    """The notebook tried something that the sandbox prevents."""
    SEED = auto()
    VARIANT = auto()
    """The recorded variant is not the one that the seed selects."""
    WITHDRAWN = auto()
    """The instructor has withdrawn the student's variant."""
    MISMATCH = auto()
    """The student saw another mark, and no change of the checks is known to explain it."""
    EARLIER_MARK = auto()
    """The same work got more before the checks or labkit changed."""
    EDITION = auto()
    GRADER = auto()
    """The grader's machine, its timing or its images may have decided."""
    OUTDATED = auto()
    """The mark is from before the exercise or the options changed."""
    LATE = auto()
    DRAFT = auto()
    ROSTER = auto()
    DECISION = auto()
    """The work or the maximum has changed since a mark was set by hand."""
    OTHER = auto()
    """A stored reason whose kind is not known: see `reports.upgrade`."""


class ReviewReason(str):
    """A sentence for the instructor, with a `kind` for the code that acts on it.

    It is a string because tables, marks.json and papermill's metadata hold reasons as text.
    """

    __slots__ = ("kind",)
    kind: ReasonKind

    def __new__(cls, kind: ReasonKind, text: str) -> Self:
        reason = super().__new__(cls, text)
        reason.kind = kind
        return reason

    def __getnewargs__(self) -> tuple[ReasonKind, str]:  # type: ignore[override]
        return self.kind, str(self)


def has_reason(reasons: Iterable[ReviewReason], kind: ReasonKind) -> bool:
    return any(reason.kind == kind for reason in reasons)
