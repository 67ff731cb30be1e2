"""The deadline of a run of `labkit grade`, from --due or the course."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

from labkit.grading.submissions.attempts import Submission
from labkit.instructor.gradebook.grade_options import parse_due
from labkit.instructor.gradebook.record.facts import Deadline
from labkit.records.course.schedule import exercise_dates

_TELLING_LATENESS = ("moodle", "canvas", "ilias")
"""The platforms that apply a deadline themselves, and mark late work."""


def deadline_at(due: str, timezone: str, *, is_from_course: bool) -> Deadline:
    """Return the deadline at an ISO time in a course's zone. "" is this machine's."""
    moment = datetime.fromisoformat(due)
    moment = moment.replace(tzinfo=ZoneInfo(timezone)) if timezone else moment.astimezone()
    return Deadline(
        due=due, utc_offset=f"{moment:%z}", timezone=timezone, is_from_course=is_from_course
    )


def find_deadline(
    option: str, stored: Deadline, exercise: Path, submissions: Sequence[Submission]
) -> Deadline:
    """Return the deadline. A --due of this run or an earlier one overrides course.toml."""
    dates = exercise_dates(exercise)
    if option:
        deadline = deadline_at(option, dates.timezone if dates else "", is_from_course=False)
        print(f"due {option} {deadline.timezone or 'in local time'}")
        _report_undated(submissions, "--due")
        return deadline
    if dates is None or (stored.due and not stored.is_from_course):
        return stored
    if dates.due is None:
        return Deadline()
    print(f"due {dates.due_text}, according to course.toml")
    _report_undated(submissions, "that date")
    due = parse_due(f"{dates.due:%Y-%m-%d %H:%M}")
    return deadline_at(due, dates.timezone, is_from_course=True)


def _report_undated(submissions: Sequence[Submission], deadline: str) -> None:
    """Name the submissions on which a deadline has no effect."""
    undated = [
        s.student
        for s in submissions
        if not (s.is_missing or s.origin.submitted or s.origin.platform in _TELLING_LATENESS)
    ]
    if undated:
        print(
            f"{deadline} does not apply to {len(undated)} of {len(submissions)} submissions, such "
            f"as {undated[0]!r}: they have no time from a platform, a commit or timestamp.txt. "
            "They count as late only if the download, the roster or the policy says so",
            file=sys.stderr,
        )
