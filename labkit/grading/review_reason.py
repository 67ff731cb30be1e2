"""Why a submission is listed for the instructor's review."""

from __future__ import annotations

import json
from collections.abc import Iterable
from enum import StrEnum, auto
from typing import Any, Self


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
    """The work is late, and no rule deducts points for that."""
    PENALTY = auto()
    """labkit cannot tell whether the work is late, or what that costs."""
    UPLOADS = auto()
    """Another of the student's uploads may be the one that should count."""
    UNSEEN = auto()
    """The platform lists a submission that no download has had."""
    REMOVED = auto()
    """The platform lists no submission, although a download had one."""
    BLANK = auto()
    """The notebook is as it was handed out."""
    DRAFT = auto()
    ROSTER = auto()
    DECISION = auto()
    """The files, the checks' points or the maximum have changed since a decision."""
    OTHER = auto()
    """A stored reason of no known kind: see `labkit.instructor.gradebook.upgrade`."""


class ReviewReason(str):
    """A `kind` with its `facts`, and the sentence that tells them to the instructor.

    Code acts on the kind and the facts, and never on the sentence. A decision on the mismatch
    `seen=4, replayed=2` holds however that is worded, and does not hold for `seen=4, replayed=1`.
    The fact `offer` is a mark that the instructor may give instead of the replay's.

    It is a string because tables and papermill's metadata hold reasons as text.
    """

    __slots__ = ("facts", "kind")
    kind: ReasonKind
    facts: dict[str, Any]

    def __new__(cls, kind: ReasonKind, text: str, **facts: Any) -> Self:
        reason = super().__new__(cls, text)
        reason.kind = kind
        reason.facts = {
            name: round(float(value), 6) if type(value) in (int, float) else value
            for name, value in facts.items()
        }
        return reason

    def __getnewargs__(self) -> tuple[ReasonKind, str]:  # type: ignore[override]
        return self.kind, str(self)

    @property
    def key(self) -> str:
        """What a decision settles: the kind and the facts."""
        return json.dumps([self.kind, self.facts], sort_keys=True)

    def to_json(self) -> dict[str, Any]:
        return {"kind": self.kind, "text": str(self), **self.facts}

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Self:
        return cls(**{**fields, "kind": ReasonKind(fields["kind"])})


def has_reason(reasons: Iterable[ReviewReason], kind: ReasonKind) -> bool:
    return any(reason.kind == kind for reason in reasons)
