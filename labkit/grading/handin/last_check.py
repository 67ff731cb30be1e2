"""The result of the student's last Check, which a hand-in carries beside the replay's mark."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.lessons.checks.report import Report
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.records.course.judged_by import JudgedBy

_FILE = "last-check.json"
_RECORD = ".judged_by"  # no exercise has such a name


def last_check(
    paths: LabPaths, exercise: str, judged_by: JudgedBy | None = None
) -> dict[str, float]:
    """Return the points of each check by name, or {} if the lab has no such result.

    A result from before a correction, whose checks are not those of `judged_by`, is none.
    """
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
        stored = json.loads((paths.home / _FILE).read_bytes())
        if not (judged_by and judged_by.has_other_checks(JudgedBy.parse(stored.get(_RECORD)))):
            return dict(stored[exercise])
    return {}


def remember_check(report: Report, paths: LabPaths, *, only_if_better: bool = False) -> None:
    """Store a result for the whole exercise.

    Hand in checks the lab too, but `only_if_better`: the student may have cleaned up after Check.
    """
    if report.stage is not None or report.target or not report.results:
        return
    if only_if_better and report.score <= sum(
        last_check(paths, report.exercise, report.judged_by).values()
    ):
        return
    scores = {result.check.name: result.score for result in report.results}
    record = report.judged_by.to_json() if report.judged_by else None
    with suppress(OSError):  # the result is still shown
        replace_file(paths.home / _FILE, json.dumps({report.exercise: scores, _RECORD: record}))
        # The transcript's replay is judged at this point too, so a later cleanup costs nothing.
        transcript = LessonTranscript(report.exercise, Path(), paths)
        if transcript.path.exists():
            transcript.add("check", score=report.score)
