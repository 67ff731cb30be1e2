"""The points of a final grade, check by check and incident by incident."""

from __future__ import annotations

import math
from collections.abc import Sequence

from labkit.grading.reports.result_json import GradedCheck, GradedIncident
from labkit.instructor.gradebook.marks.grade import MARKED, Grade
from labkit.lessons.checks.report_json import Points


def decided_checks(row: Grade) -> list[GradedCheck]:
    """Return the checks with the points of the final mark, or none if those are unknown.

    A mark that was set by hand is only a total. Its checks' points are known if that total equals
    the replay's, the maximum, or that of the student's saved Check.
    """
    if row.checks_score is None or row.is_undecided:
        return []
    checks = row.checks
    if row.status != MARKED:
        return checks
    saved_scores = row.evidence.get("scores", {})
    replayed = [entry["score"] for entry in checks]
    full = [entry["max"] for entry in checks]
    saved = [saved_scores.get(entry["name"], entry["score"]) for entry in checks]
    for scores in (replayed, full, saved):
        if math.isclose(sum(scores), row.checks_score, abs_tol=0.005):
            return list(map(_with_score, checks, scores))
    return []


def _with_score(entry: GradedCheck, score: float) -> GradedCheck:
    if score == entry["score"]:
        return entry
    return {**entry, "score": min(max(score, 0), entry["max"]), "losses": []}


def incident_points(checks: Sequence[GradedCheck], incident: GradedIncident) -> Points | None:
    """Return the points of those `checks` that judge an incident, or None if there are none."""
    own = [entry for entry in checks if entry["name"] in incident["checks"]]
    if not own:
        return None
    return Points(score=sum(entry["score"] for entry in own), max=sum(e["max"] for e in own))


def incident_hints(row: Grade, incident: GradedIncident) -> int | None:
    """Return how many hints a student read for an incident, or None if the hand-in does not say."""
    if row.hints_read is None:
        return None
    return sum(row.hints_read.get(name, 0) for name in incident["checks"])
