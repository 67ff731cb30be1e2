"""The class report: the class's progress, each exercise's marks and hardest checks, the term."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.grading.handin.hint_counts import EXPLAIN
from labkit.grading.reports.result_json import GradedIncident
from labkit.instructor.gradebook.check_points import (
    decided_checks,
    incident_hints,
    incident_points,
)
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.pages.charts import Bar, histogram
from labkit.instructor.gradebook.pages.page import render_page
from labkit.instructor.gradebook.pages.progress_report import class_progress
from labkit.instructor.gradebook.term import GradedExercise, term_table
from labkit.lessons.checks.report import format_points

_HARDEST = 8
_COMMON_MISTAKES = 3


@dataclass
class _CheckStatistics:
    """The share of its points that each submission earned in a check, and the wrong results."""

    title: str
    shares: list[float] = field(default_factory=list)
    wrong: dict[str, list[Grade]] = field(default_factory=lambda: defaultdict(list))
    """The students with each wrong result."""

    @property
    def common_mistakes(self) -> list[tuple[str, list[Grade]]]:
        return sorted(self.wrong.items(), key=lambda item: -len(item[1]))[:_COMMON_MISTAKES]

    @property
    def lost(self) -> float:
        return 1 - statistics.fmean(self.shares)


@dataclass(kw_only=True)
class ExerciseSection:
    """What the report says about one exercise. `waiting` counts the scores that are not final."""

    title: str
    statuses: str
    waiting: int
    hardest: list[_CheckStatistics]
    helped: list[tuple[str, str]]
    """Each check's title, with how many of the students have read a hint for it."""
    variants: list[tuple[str, int, str, str]]
    """Each variant of the incidents, with its number of students, their points and their hints."""
    summary: str = ""
    histogram: list[Bar] = field(default_factory=list)


def render_class_report(exercises: Sequence[GradedExercise], *, is_anonymous: bool = False) -> str:
    """Return the report as one HTML file with its charts."""
    headings, rows = ([], []) if is_anonymous else term_table(exercises)
    return render_page(
        "class.html",
        title="Class report",
        is_anonymous=is_anonymous,
        progress=class_progress(exercises, is_anonymous=is_anonymous),
        exercises=[exercise_section(exercise, is_anonymous=is_anonymous) for exercise in exercises],
        term_headings=headings,
        term_rows=rows,
    )


def exercise_section(exercise: GradedExercise, *, is_anonymous: bool = False) -> ExerciseSection:
    """Return what the report says about one exercise."""
    grades = exercise.grades
    scores = [row.final_score for row in grades if row.final_score is not None]
    counts = Counter(row.status for row in grades)
    section = ExerciseSection(
        title=exercise.title,
        statuses=", ".join(f"{count} {status}" for status, count in counts.most_common()),
        waiting=sum(row.score is not None for row in grades) - len(scores),
        hardest=_hardest_checks(grades),  # known before the written answers are marked
        helped=_where_hints_were_read(grades),
        variants=_variant_rows(grades, min_students=2 if is_anonymous else 1),
    )
    if scores:
        section.summary = (
            f"{len(scores)} marks, median {format_points(statistics.median(scores))} and mean "
            f"{format_points(statistics.fmean(scores))} of {format_points(exercise.maximum)}"
        )
        section.histogram = histogram(scores, exercise.maximum)
    return section


def _hardest_checks(grades: Sequence[Grade]) -> list[_CheckStatistics]:
    """Return the checks and questions that cost points, the costliest first.

    A group counts once.
    """
    checks: dict[str, _CheckStatistics] = {}
    for row in {row.submitted_as or row.student: row for row in grades}.values():
        # A mark for the whole does not make a check easier, unless the replay has lost its points.
        is_replay_wrong = row.is_undecided or "scores" in row.evidence or row.score is None
        for entry in decided_checks(row) if is_replay_wrong else row.checks:
            if entry["state"] not in ("broken", "ungradable"):
                name, title = row.with_edition(entry["name"]), row.with_edition(entry["title"])
                check = checks.setdefault(name, _CheckStatistics(title))
                check.shares.append(entry["score"] / entry["max"])
                for found in dict.fromkeys(loss["found"] for loss in entry["losses"]):
                    check.wrong[found].append(row)
        for number, answer in enumerate(row.written, 1):
            if answer.score is not None:
                title = row.with_edition(f"written question {number}")
                check = checks.setdefault(title, _CheckStatistics(title))
                check.shares.append(answer.score / answer.points)
                if answer.comment and answer.score < answer.points:
                    check.wrong[f"got the comment: {answer.comment}"].append(row)
    costly = [check for check in checks.values() if check.lost > 0]
    return sorted(costly, key=lambda check: -check.lost)[:_HARDEST]


def _where_hints_were_read(grades: Sequence[Grade]) -> list[tuple[str, str]]:
    """Return the checks for which students read hints, the most needed first."""
    by_group = {row.submitted_as or row.student: row for row in grades}
    reporting = [row for row in by_group.values() if row.hints_read is not None]
    students: Counter[str] = Counter()
    for row in reporting:
        titles = {entry["name"]: row.with_edition(entry["title"]) for entry in row.checks}
        titles[EXPLAIN] = "Explain, during an incident"
        students.update(titles[name] for name in row.hints_read or () if name in titles)
    return [(title, f"{count} of {len(reporting)}") for title, count in students.most_common()]


def _variant_rows(grades: Sequence[Grade], min_students: int) -> list[tuple[str, int, str, str]]:
    """Return a row for each variant of the incidents. A group counts once, and no blank work."""
    holders: dict[tuple[int, str], list[tuple[Grade, GradedIncident]]] = defaultdict(list)
    for row in {row.submitted_as or row.student: row for row in grades if row.report}.values():
        for position, incident in enumerate(row.incidents):
            holders[position, row.with_edition(incident["variant"])].append((row, incident))
    rows = []
    for (_, variant), students in sorted(holders.items()):
        points, hints = [], []
        for row, incident in students:
            if earned := incident_points(decided_checks(row), incident):
                points.append(earned)
            if (count := incident_hints(row, incident)) is not None:
                hints.append(count)
        mean_points = mean_hints = "not known"
        if len(points) >= min_students:
            mean = format_points(statistics.fmean(earned["score"] for earned in points))
            mean_points = f"{mean} of {format_points(points[0]['max'])}"
            mean_points += _counted(len(points), len(students))
        if len(hints) >= min_students:
            mean_hints = format_points(statistics.fmean(hints))
            mean_hints += _counted(len(hints), len(students))
        if len(students) >= min_students:
            rows.append((variant, len(students), mean_points, mean_hints))
    return rows


def _counted(count: int, students: int) -> str:
    return "" if count == students else f" (for {count} of them)"
