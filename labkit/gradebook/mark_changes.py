"""How the mark for the same files has changed from one grading run to the next, and why."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from labkit.grading.reports.result import MARKED, MarkChange, Result
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason, kind_of
from labkit.judging.report import format_points

__all__ = ["describe_changes", "with_change_recorded", "with_fall_listed"]

_NO_CAUSE = "it was run again, and nothing is known to have changed"


def with_change_recorded(result: Result, stored: Result | None) -> Result:
    """Return a new result with the history of the `stored` one that it replaces."""
    if stored is None or stored.work != result.work:
        return result
    result = replace(result, changes=list(stored.changes), was_reproduced=stored.was_reproduced)
    # A run without a mark, on a busy machine for example, must not erase the mark before it.
    old = stored.last_score if stored.score is None else stored.score
    cause = _cause(stored, result) or stored.last_cause
    if result.score is None:
        result.last_score, result.last_cause = old, cause
    elif old is not None and old != result.score:
        result.changes.append(MarkChange(old, result.score, cause or _NO_CAUSE))
        is_corrected = (
            stored.version != result.version
            if stored.version
            else stored.conditions != result.conditions
        )
        was_listed = has_reason(stored.review, ReasonKind.MISMATCH) and not stored.was_reproduced
        result.was_reproduced = is_corrected and stored.score is not None and not was_listed
        figures = f"{format_points(old)} points before, and {format_points(result.score)} now"
        result.notes = [*result.notes, f"graded again: {figures}; {result.changes[-1].cause}"]
    return result


def _cause(stored: Result, result: Result) -> str:
    if stored.version and stored.version != result.version:
        return "the exercise was corrected"
    release = stored.judged_by.labkit or "0.9.0 or earlier"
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
    if result.score is None or not result.changes:
        return result
    if result.was_reproduced and has_reason(result.review, ReasonKind.MISMATCH):
        # Work from before there were records of its checks: only the history shows the cause.
        reasons = [reason for reason in result.review if kind_of(reason) != ReasonKind.MISMATCH]
        result = replace(result, review=reasons, evidence={}, saved_score=None)
    best = max(result.changes, key=lambda change: change.old)
    if best.old <= (result.score or 0) or has_reason(result.review, ReasonKind.EARLIER_MARK):
        return result
    text = f"the same files got {format_points(best.old)} before; {result.changes[-1].cause}"
    return replace(
        result,
        review=[ReviewReason(ReasonKind.EARLIER_MARK, text), *result.review],
        saved_score=min(max(best.old, result.saved_score or 0), result.max),
    )
