"""How the mark for the same files has changed from one grading run to the next, and why.

Suppose that Bo got 5, the instructor makes a check stricter, and grading again gives 4.
`with_change_recorded` stores "5 to 4, the exercise was corrected" in his new result, and notes it
in his report. `with_fall_listed` then lists him for review and offers the 5, until the instructor
decides. A mark that rises is recorded and noted too, but needs no review. A student who hands in
other files begins without a history.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from labkit.grading.reports.result import MARKED, MarkChange, Result
from labkit.grading.reports.upgrade import UNNAMED_RELEASE
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.seen_marks import CorrectionNote
from labkit.lessons.checks.report import format_points

_CORRECTED = "the exercise was corrected"
_NO_CAUSE = "it was run again, and nothing is known to have changed"


def with_change_recorded(result: Result, stored: Result | None) -> Result:
    """Return a new result with the history of the `stored` one that it replaces."""
    if stored is None or stored.work != result.work:
        return result
    result = replace(result, changes=stored.changes, was_reproduced=stored.was_reproduced)
    # A run without a mark, on a busy machine for example, must not erase the mark before it.
    old = stored.last_score if stored.score is None else stored.score
    cause = _cause(stored, result) or stored.last_cause
    if result.score is None:
        return replace(result, last_score=old, last_cause=cause)
    if old is None or old == result.score:
        return result

    change = MarkChange(old, result.score, cause or _NO_CAUSE)
    notes = result.notes
    if cause == _CORRECTED:
        notes = [note for note in notes if not isinstance(note, CorrectionNote)]
    figures = f"{format_points(old)} points before, and {format_points(result.score)} now"
    return replace(
        result,
        changes=[*stored.changes, change],
        notes=[*notes, f"graded again: {figures}; {change.cause}"],
        was_reproduced=_has_other_exercise(stored, result) and _agreed_with_student(stored),
    )


def _has_other_exercise(stored: Result, result: Result) -> bool:
    """Return whether the exercise has changed. A result of 0.9.0 has only its `conditions`."""
    if stored.version:
        return stored.version != result.version
    return stored.conditions != result.conditions


def _agreed_with_student(stored: Result) -> bool:
    """Return whether this run, or one before an earlier correction, gave what the student saw."""
    if stored.score is None:
        return False
    return stored.was_reproduced or not has_reason(stored.review, ReasonKind.MISMATCH)


def _cause(stored: Result, result: Result) -> str:
    """Return what has changed between two runs, or "" if nothing is known to have."""
    if stored.version and stored.version != result.version:
        return _CORRECTED
    release = stored.judged_by.labkit or UNNAMED_RELEASE
    if stored.conditions != result.conditions:
        if stored.version:
            return "the grader's options or images have changed"
        return "the exercise, the grader's options or its images have changed"
    if release != result.judged_by.labkit:
        return f"labkit was upgraded from {release}"
    return ""


def describe_changes(
    results: Iterable[Result], stored: Mapping[str, Result], grades: Sequence[Result]
) -> Iterator[str]:
    """Yield the lines that list each mark which differs from the `stored` one, by cause."""
    final = {row.submitted_as or row.student: row for row in grades}
    lines: dict[str, list[str]] = defaultdict(list)
    for result in sorted(results, key=lambda result: result.student):
        if not result.changes or result.changes == stored[result.student].changes:
            continue
        change, row = result.changes[-1], final.get(result.student, result)
        line = f"  {result.student}: {format_points(change.old)} → {format_points(change.new)}"
        if row.status == MARKED:
            line += f", but the {format_points(row.checks_score or 0)} that you gave stays"
        elif row.is_undecided:
            line += ", undecided until you review it"
        lines[change.cause].append(line)
    for cause, group in lines.items():
        yield f"{len(group)} {'mark has' if len(group) == 1 else 'marks have'} changed; {cause}:"
        yield from group


def with_fall_listed(result: Result) -> Result:
    """Return a result that is listed for review if the same files once got more."""
    score = result.score
    if score is None or not result.changes:
        return result
    if result.was_reproduced and has_reason(result.review, ReasonKind.MISMATCH):
        # A receipt of 0.9.0 does not name its checks, so after a correction it looks forged. But
        # a run before the correction gave the receipt's mark.
        reasons = [reason for reason in result.review if reason.kind != ReasonKind.MISMATCH]
        result = replace(result, review=reasons, evidence={}, saved_score=None)
    highest = max(change.old for change in result.changes)
    if highest <= score:
        return result
    review = result.review
    if not has_reason(review, ReasonKind.EARLIER_MARK):
        text = f"the same files got {format_points(highest)} before; {result.changes[-1].cause}"
        review = [ReviewReason(ReasonKind.EARLIER_MARK, text), *review]
    offered = min(max(highest, result.saved_score or 0), result.max)
    return replace(result, review=review, saved_score=offered)
