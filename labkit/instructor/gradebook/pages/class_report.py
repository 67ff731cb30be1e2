"""The class report: the class's progress, each exercise's marks and hardest checks, the term."""

from __future__ import annotations

import statistics
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labkit.grading.handin.hint_counts import EXPLAIN
from labkit.grading.reports.result_json import GradedIncident
from labkit.instructor.gradebook.check_points import (
    decided_checks,
    incident_hints,
    incident_points,
)
from labkit.instructor.gradebook.marks.grade import Grade
from labkit.instructor.gradebook.pages.charts import BLUE, VERMILION, as_image, new_axes
from labkit.instructor.gradebook.pages.page import render_page, shortened
from labkit.instructor.gradebook.pages.progress_report import class_progress
from labkit.instructor.gradebook.term import GradedExercise, term_table
from labkit.lessons.checks.report import format_points

if TYPE_CHECKING:
    from matplotlib.axes import Axes


_HARDEST = 8
_BINS = 10


@dataclass
class _CheckStatistics:
    """The share of its points that each submission earned in a check, and the wrong results."""

    title: str
    shares: list[float] = field(default_factory=list)
    wrong: Counter[str] = field(default_factory=Counter)

    @property
    def lost(self) -> float:
        return 1 - statistics.fmean(self.shares)


@dataclass(kw_only=True)
class _ExerciseSection:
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
    charts: list[str] = field(default_factory=list)


def render_class_report(exercises: Sequence[GradedExercise], *, is_anonymous: bool = False) -> str:
    """Return the report as one HTML file with its charts."""
    headings, rows = ([], []) if is_anonymous else term_table(exercises)
    return render_page(
        "class.html",
        title="Class report",
        is_anonymous=is_anonymous,
        progress=class_progress(exercises, is_anonymous=is_anonymous),
        exercises=[_section(exercise, is_anonymous=is_anonymous) for exercise in exercises],
        term_headings=headings,
        term_rows=rows,
    )


def _section(exercise: GradedExercise, *, is_anonymous: bool) -> _ExerciseSection:
    grades = exercise.grades
    scores = [row.final_score for row in grades if row.final_score is not None]
    counts = Counter(row.status for row in grades)
    section = _ExerciseSection(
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
        section.charts.append(as_image(_histogram(scores, exercise.maximum), section.summary))
    if section.hardest:
        description = "The share of points lost in each check listed below"
        section.charts.append(as_image(_loss_chart(section.hardest), description))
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
                check.wrong.update(list(dict.fromkeys(loss["found"] for loss in entry["losses"])))
        for number, answer in enumerate(row.written, 1):
            if answer.score is not None:
                title = row.with_edition(f"written question {number}")
                check = checks.setdefault(title, _CheckStatistics(title))
                check.shares.append(answer.score / answer.points)
                if answer.comment and answer.score < answer.points:
                    check.wrong[answer.comment] += 1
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


def _histogram(scores: Sequence[float], maximum: float) -> Axes:
    bin_width = 1.0 if 2 * _BINS >= maximum >= 3 else maximum / _BINS
    counts: dict[float, int] = defaultdict(int)
    for score in scores:
        counts[int(score / bin_width + 1e-6) * bin_width] += 1
    median = format_points(statistics.median(scores))
    axes = new_axes(f"The median mark is {median} of {format_points(maximum)}")
    axes.bar_label(axes.bar(list(counts), list(counts.values()), bin_width * 0.85, color=BLUE))
    axes.set(
        xlabel="points, rounded down",
        ylabel="students",
        xlim=(-0.7 * bin_width, maximum + 0.7 * bin_width),
    )
    axes.margins(y=0.12)
    axes.locator_params(integer=True)
    return axes


def _loss_chart(checks: Sequence[_CheckStatistics]) -> Axes:
    axes = new_axes(f"The hardest check lost {100 * checks[0].lost:.0f} % of its points")
    bars = axes.barh(range(len(checks)), [100 * check.lost for check in checks], color=VERMILION)
    axes.bar_label(bars, fmt="%.0f%%", padding=3)
    titles = [shortened(check.title, 32) for check in checks]
    axes.set_yticks(range(len(checks)), titles, parse_math=False)
    axes.set(xlabel="% of the check's points lost", xlim=(0, 115))
    axes.invert_yaxis()
    return axes
