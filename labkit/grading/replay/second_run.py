"""The rules that compare a replay with the student's saved `%check` and with a second run."""

from __future__ import annotations

import re
from collections.abc import Sequence

from labkit.grading.replay.receipts import EPSILON, offer_of
from labkit.grading.replay.saved_outputs import SavedCheck
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind
from labkit.lessons.checks.report import format_points


def could_be_timing(result: Result, saved: Sequence[SavedCheck], *, was_active: bool) -> bool:
    """Return whether a run may have lost points to timing.

    `was_active`: its lab depended on time, and the machine was busy.
    A loss that the student's own `%check` showed too is not one of timing.
    """
    if result.status == "forbidden" or (result.score or 0) >= result.max - EPSILON:
        return False
    if result.status in ("timeout", "not-gradable-here") or _shortfall(result, saved):
        return True
    was_seen = any(abs(check.score - _visible_score(result)) < EPSILON for check in saved)
    return was_active and (_has_hidden_loss(result) or not was_seen)


def is_confirmed(result: Result, saved: Sequence[SavedCheck], receipt: float | None) -> bool:
    """Return whether a run has lost just what the student saw lost."""
    best = max((check.score for check in saved), default=None)
    return round(_visible_score(result), 6) in (best, receipt) and not _has_hidden_loss(result)


def _has_hidden_loss(result: Result) -> bool:
    return any(check["hidden"] and check["score"] < check["max"] for check in result.checks)


def better_run(first: Result, second: Result) -> Result:
    """Return the run with the higher mark, listed for review if the two differ."""
    if second.status == "forbidden":
        return second
    better = max(second, first, key=lambda run: -1 if run.score is None else run.score)
    if _scores(first) != _scores(second):
        remark = (
            f"the result depends on timing: {_describe(first)} in the first run, "
            f"{_describe(second)} in a second run; the higher mark is entered"
        )
        better.list_for_review(ReasonKind.GRADER, remark, runs=[first.score, second.score])
        better.notes.append(remark)
    return better


def compare_with_saved(result: Result, saved: Sequence[SavedCheck]) -> None:
    """List a mark below the saved `%check` for review, and note images that differ."""
    evidence, result.evidence = result.evidence, {}
    if not saved or result.score is None:
        return
    best = max(saved, key=lambda check: check.score)
    remarks = [
        f"{name} was {best.images[name][:19]} in the student's lab and {image_id[:19]} here"
        for name, image_id in result.images.items()
        if best.images.get(name, image_id) != image_id
    ]
    result.notes += remarks
    if _shortfall(result, saved):
        figures = (
            f"the saved %check shows {format_points(best.score)} points, but the same checks give "
            f"{format_points(_visible_score(result))} when the notebook is run from the top"
        )
        result.evidence = {**evidence, "warnings": list(best.warnings), "scores": best.scores}
        text = "; ".join([figures, *_causes(result, best), *remarks])
        result.list_for_review(ReasonKind.MISMATCH, text, **offer_of(result, best.score))
        result.notes.append(figures)


def _causes(result: Result, saved: SavedCheck) -> list[str]:
    """Return the checks that give less in the replay, and what is known of the cause."""
    causes, symptoms = [], []
    for entry in result.checks:
        seen = saved.scores.get(entry.get("name", ""), 0)
        if seen > entry["score"] + EPSILON:
            points = f"{format_points(entry['score'])}, not {format_points(seen)}"
            causes.append(f"“{entry['title']}” gives {points}")
            symptoms.append(entry["title"])
            for loss in entry.get("losses", ()):
                symptoms += map(str, loss.values())
    for cell in result.evidence.get("cells", ()):
        change = "fails only in the replay" if cell["is_failure"] else "has another output"
        causes.append(f"cell {cell['cell']} {change}")
    # A warning applies if a check that lost points names an object that the work touched.
    names = set(re.findall(r"\w+(?:[.-]+\w+)*", " ".join(symptoms)))
    for warning, objects in saved.objects.items():
        if names.intersection(objects):
            causes.append(
                f"the lab recorded work outside the notebook: {warning.splitlines()[0][:120]}"
            )
    return causes


def _shortfall(result: Result, saved: Sequence[SavedCheck]) -> bool:
    return any(check.score > _visible_score(result) + EPSILON for check in saved)


def _visible_score(result: Result) -> float:
    return float(sum(check["score"] for check in result.visible_checks))


def _scores(result: Result) -> list[float] | None:
    if result.score is None:
        return None
    return [entry["score"] for entry in result.checks]


def _describe(result: Result) -> str:
    return f"no mark ({result.reason})" if result.score is None else format_points(result.score)
