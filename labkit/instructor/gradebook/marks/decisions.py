"""The instructor's decisions: how one is made, and for how long it holds.

A decision records its `Basis`: the files, the checks' points and the reasons that the instructor
saw. Suppose that Cy gets 0 by hand for a wrong upload, and then hands in the right file, which
earns 7. The 0 was about other files, so his mark is undecided, and the review offers both.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.instructor.gradebook.marks.grade import MARKED, Grade
from labkit.instructor.gradebook.record.facts import (
    Action,
    Basis,
    Decision,
    Reversal,
    UploadChoice,
)
from labkit.instructor.gradebook.record.record import Record
from labkit.lessons.checks.report import format_points

_ABOUT_THE_REPLAY = {
    *(ReasonKind.NO_MARK, ReasonKind.MISMATCH, ReasonKind.EARLIER_MARK, ReasonKind.GRADER),
}
"""The reasons that only question the checks' points, which the instructor's own replace."""


@dataclass(frozen=True, kw_only=True)
class Standing:
    """What a student's decisions add up to."""

    given: Decision | None = None
    """The decision whose points replace those of the checks."""
    last: Decision | None = None
    """The last decision that confirmed or set the mark."""
    commented: Decision | None = None
    seen: frozenset[tuple[str, str]] = frozenset()
    """The work and the `key` of each reason that was decided since the mark was last changed."""

    @property
    def comment(self) -> str:
        return (self.commented and self.commented.comment) or ""

    @property
    def has_decisions(self) -> bool:
        return self.last is not None or self.commented is not None

    def points_for(self, work: str) -> float | None:
        """Return the points that the instructor gave, if they were for this work."""
        if self.given and self.last and self.last.basis.work == work:
            return self.given.points
        return None

    def changed_facts(self, now: Basis) -> list[ReviewReason]:
        """Return a reason for each fact that has changed since the instructor decided."""
        if (seen := self.last or self.commented) is None:
            return []
        then, texts = seen.basis, []
        if (then.work, then.newest) != (now.work, now.newest):
            texts.append("other files were handed in after the mark or comment was set by hand")
        elif self.given and then.replayed != now.replayed:
            was, now_is = _points(then.replayed), _points(now.replayed)
            texts.append(f"the mark was set when the checks gave {was}, and they give {now_is} now")
        if self.given and then.maximum not in (0, now.maximum):
            texts.append(f"the mark was set when the maximum was {format_points(then.maximum)}")
        return [ReviewReason(ReasonKind.DECISION, text) for text in texts]

    def unsettled(self, reasons: Sequence[ReviewReason], now: Basis) -> list[ReviewReason]:
        """Return the reasons that the last decision has not settled."""
        if self.last is None or self.last.basis.work != now.work:
            return list(reasons)
        if self.given:
            reasons = [reason for reason in reasons if reason.kind not in _ABOUT_THE_REPLAY]
        elif now.replayed is None:
            return list(reasons)
        return [reason for reason in reasons if (now.work, reason.key) not in self.seen]


def standing(record: Record, group: str, own_names: Sequence[str]) -> Standing:
    """Add up the decisions on a student. Their own count before their group's, whenever made."""
    own = [decision for name in own_names for decision in record.decisions(name)]
    given, last, commented = None, None, None
    seen: set[tuple[str, str]] = set()
    for decision in (*record.decisions(group), *sorted(own, key=lambda fact: fact.number)):
        commented = commented if decision.comment is None else decision
        reasons = {(decision.basis.work, key) for key in decision.basis.reasons}
        if decision.action is Action.KEEP:
            seen |= reasons
            last = decision if last is None or last.number < decision.number else last
        elif decision.action is not Action.COMMENT:
            given, last = (None if decision.points is None else decision), decision
            seen = reasons
    return Standing(given=given, last=last, commented=commented, seen=frozenset(seen))


def decide(
    student: str,
    rows: Sequence[Grade],
    action: Action,
    points: float | None = None,
    comment: str | None = None,
) -> Decision:
    """Return a decision on the `rows` of a student or group. Raises InvalidParameter."""
    row = rows[0]
    has_mark = (
        row.basis.replayed is not None if action is Action.REPLAYED else row.score is not None
    )
    if action in (Action.KEEP, Action.REPLAYED) and not has_mark:
        if comment is None:
            raise InvalidParameter(
                f"{student} has no mark to accept: {row.reason}", hint="give the points"
            )
        action = Action.COMMENT
    reasons = sorted({key for member in rows for key in member.basis.reasons})
    return Decision(
        student=student,
        action=action,
        points=points,
        comment=comment,
        basis=replace(row.basis, reasons=reasons),
    )


def choices(row: Grade) -> dict[str, str]:
    """Return the label of each button that decides one case, by the value that it sends."""
    labels, replayed = {}, row.basis.replayed
    if row.saved_score is not None:
        is_saved = all(r.kind == ReasonKind.MISMATCH for r in row.review if "offer" in r.facts)
        kind = "saved" if is_saved else "earlier"
        labels["saved"] = f"Give the {kind} mark: {format_points(row.saved_score)}"
    if row.checks_score is not None and (row.status == MARKED or not row.review):
        labels["keep"] = f"Keep the mark: {format_points(row.checks_score)}"
    if replayed is not None and (row.status == MARKED or row.review):
        verb = "Give" if row.status == MARKED else "Accept"
        labels["replayed"] = f"{verb} the replayed mark: {format_points(replayed)}"
    return labels or {"zero": "Give 0"}


def chosen(row: Grade, choice: str, typed: str, comment: str | None, *, is_bulk: bool) -> Decision:
    """Return the decision that a button stands for. Raises InvalidParameter.

    An action on many students `is_bulk`. It never changes or confirms a mark that was set by hand.
    """
    if is_bulk and row.is_set_by_hand:
        raise InvalidParameter(
            f"you have set the mark of {row.student} by hand",
            hint="leave this student out, and decide their case by itself",
        )
    if choice in ("points", "zero"):
        points = parse_mark(typed, row) if choice == "points" else 0.0
        return decide(row.student, [row], Action.POINTS, points, comment)
    if typed.strip():
        raise InvalidParameter(
            f"you typed {typed.strip()!r} as the points, but pressed another button",
            hint="press “Set these points”, or empty the field",
        )
    if choice == "saved" and is_bulk:
        return _offered_to_many(row, comment)
    if choice == "saved" and row.saved_score is not None:
        return decide(row.student, [row], Action.POINTS, row.saved_score, comment)
    return decide(row.student, [row], _action_of(row, choice, is_bulk=is_bulk), comment=comment)


def _action_of(row: Grade, choice: str, *, is_bulk: bool) -> Action:
    """Return what a button does that gives no points itself. Raises InvalidParameter."""
    if choice == "comment":
        return Action.COMMENT
    if choice not in ("saved", "replayed", "keep"):
        raise InvalidParameter(f"there is no choice {choice!r}")
    if row.score is None:
        raise InvalidParameter(f"{row.student} has no {choice} mark", hint="leave this student out")
    if choice == "replayed" and row.status == MARKED and (_is_stale(row) or not is_bulk):
        return Action.REPLAYED
    if choice == "saved" and _has_risen(row):
        return Action.REPLAYED
    return Action.KEEP


def _offered_to_many(row: Grade, comment: str | None) -> Decision:
    """Return one student's part of the button that gives many their saved or earlier marks."""
    if row.saved_score is not None:
        action = Action.OFFER
    elif _has_risen(row):
        action = Action.REPLAYED
    elif row.status == MARKED and _is_stale(row):
        action = Action.KEEP
    else:
        action = Action.COMMENT
    # This button says nothing about a case's other reasons, such as an unknown delay.
    unseen = {reason.key for reason in row.review if "offer" not in reason.facts}
    basis = replace(row.basis, reasons=[key for key in row.basis.reasons if key not in unseen])
    return decide(row.student, [replace(row, basis=basis)], action, row.saved_score, comment)


def _is_stale(row: Grade) -> bool:
    """Return whether the facts have changed since the last decision."""
    return has_reason(row.review, ReasonKind.DECISION)


def _has_risen(row: Grade) -> bool:
    """Return whether the checks now give more than the mark that was set."""
    return (row.basis.replayed or 0) > (row.checks_score or 0)


def clear(record: Record, names: Sequence[str]) -> list[Reversal]:
    """Return the facts that take back every decision under these names."""
    return [
        Reversal(name, fact.number)
        for name in names
        for fact in (*record.decisions(name), *record.in_force(name, UploadChoice))
    ]


def parse_mark(text: str, row: Grade) -> float:
    """Read the points that replace those of a row's checks. Raises InvalidParameter."""
    if row.written:
        return parse_points(text, row.checks_max, "the maximum without the written answers")
    return parse_points(text, row.max)


def parse_points(text: str, maximum: float, limit_name: str = "the exercise's maximum") -> float:
    """Read a mark with either decimal sign. Raises InvalidParameter."""
    if text.strip().startswith("+"):
        raise InvalidParameter(
            f"cannot set the mark to {text!r}: points replace the mark, and are not added to it",
            hint="give the new mark, or a bonus with labkit gradebook adjust --bonus",
        )
    try:
        points = float(text.replace(",", "."))
    except ValueError:
        points = math.nan
    if not 0 <= points <= maximum:
        raise InvalidParameter(
            f"cannot set the mark to {text!r}",
            hint=f"give a number from 0 to {format_points(maximum)}, {limit_name}",
        )
    return points


def _points(score: float | None) -> str:
    return "no mark" if score is None else format_points(score)
