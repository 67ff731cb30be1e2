"""A student's final grade, which every table, page and export shows."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field

from labkit.grading.reports.result import Result
from labkit.grading.reports.student_view import StudentView, student_view
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.record.facts import Basis
from labkit.lessons.checks.report import format_points

MARKED = "marked"
"""The status of a grade whose points the instructor gave."""
FAILED = "failed"
"""The status of work that ran to its end, and for which the checks give no points."""
ABSENT = "nothing was handed in"
"""The reason of a student who is on the roster only."""
UNSEEN = "have work on the platform that no download has had"
UNMARKED = "a written answer is not marked yet, so the score is not final"
_ALWAYS_IN_DOUBT = {
    *(ReasonKind.NO_MARK, ReasonKind.WITHDRAWN, ReasonKind.OUTDATED, ReasonKind.DECISION),
    *(ReasonKind.PENALTY, ReasonKind.DRAFT, ReasonKind.ROSTER),
    *(ReasonKind.UNSEEN, ReasonKind.REMOVED),
}
_IN_DOUBT_IF_POINTS_ARE_LOST = {ReasonKind.FILES, ReasonKind.UPLOADS, ReasonKind.GRADER}


@dataclass(frozen=True, kw_only=True)
class MarkChange:
    """A new mark for the same files. `cause` is a clause, such as "the exercise was corrected"."""

    old: float
    new: float
    cause: str


@dataclass(kw_only=True)
class Grade(Result):
    """The result that counts, with the decisions, the written answers and the policy applied.

    `review` has only the reasons that no decision has settled.
    """

    origin: Origin = field(default_factory=Origin)
    submitted_as: str = ""
    """The group whose result this is."""
    listed_as: str = ""
    """The student's label on the roster."""
    comment: str = ""
    earned: float | None = None
    """The mark before the policy's `adjustments`, if it has any."""
    adjustments: dict[str, float] = field(default_factory=dict)
    basis: Basis = field(default_factory=Basis)
    """What a decision would now be about."""
    is_set_by_hand: bool = False
    is_zeroed: bool = False
    """Whether the instructor gave 0 for the checks and the written answers."""
    changes: list[MarkChange] = field(default_factory=list)
    """How the replays have marked the same files, oldest first."""
    notebook: str = ""
    """The name of the executed notebook, if that is of the work that counts."""

    @property
    def names(self) -> list[str]:
        """The names that facts about the student may have, the most personal last."""
        return list(dict.fromkeys(filter(None, (self.submitted_as, self.listed_as, self.student))))

    @property
    def doubts(self) -> list[ReviewReason]:
        """The reasons why the points may be wrong. A sign of copying, for example, is none."""
        kinds = _ALWAYS_IN_DOUBT
        if self.written or self.checks_score != self.checks_max:
            kinds = kinds | _IN_DOUBT_IF_POINTS_ARE_LOST
        return [r for r in self.review if r.kind in kinds or "offer" in r.facts]

    @property
    def is_undecided(self) -> bool:
        """Whether there is a score, and the instructor has yet to decide if it stands."""
        return self.score is not None and bool(self.review) and bool(self.doubts)

    @property
    def final_score(self) -> float | None:
        """The score that may leave the gradebook, or None while anything about it is open."""
        return None if self.is_undecided or self.unmarked else self.score

    @property
    def written_score(self) -> float:
        return sum(answer.score or 0 for answer in self.written)

    @property
    def unmarked(self) -> int:
        """The number of written answers that `score` still lacks."""
        return 0 if self.score is None else sum(answer.score is None for answer in self.written)

    @property
    def checks_max(self) -> float:
        """The maximum without the written answers."""
        return round(self.max - sum(answer.points for answer in self.written), 6)

    @property
    def checks_score(self) -> float | None:
        """The score without the written answers and the policy."""
        earned = self.score if self.earned is None else self.earned
        return None if earned is None else round(earned - self.written_score, 6)


def why_open(row: Grade) -> str:
    """Return why a mark is not exported, in words that follow a number of students, or ""."""
    if row.final_score is not None:
        return ""
    if has_reason(row.review, ReasonKind.UNSEEN):
        return UNSEEN
    if row.score is None:
        return "need a mark by hand"
    if row.unmarked:
        return "have a written answer that is not marked yet"
    return "have a mark that you have not decided yet"


def describe_adjustments(row: Grade) -> str:
    """Return how a final mark follows from the earned one, or "" if they are the same."""
    if row.earned is None:
        return ""
    parts = [
        f"{reason}: {'+' if points > 0 else '-'}{format_points(abs(points))}"
        for reason, points in row.adjustments.items()
    ]
    return ", ".join([f"earned: {format_points(row.earned)}", *parts])


def comments_digest(row: Grade) -> str:
    """Return a digest of the instructor's comments to a student, with those on written answers."""
    written = [(answer.id, answer.comment) for answer in row.written if answer.comment]
    return hashlib.sha256(ascii((row.comment, written)).encode()).hexdigest()[:16]


def report_view(row: Grade, title: str) -> StudentView:
    """Return the part of a grade that the student may see."""
    view = student_view(row, title)
    view["comment"], view["adjustments"] = row.comment, describe_adjustments(row)
    if row.unmarked:
        view["reason"] = UNMARKED
    if row.is_undecided:
        view["is_undecided"], view["score"], view["adjustments"] = True, None, ""
    return view
