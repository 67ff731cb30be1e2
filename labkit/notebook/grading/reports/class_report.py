"""The class report: the term's table, and each exercise's marks and hardest checks."""

from __future__ import annotations

import base64
import io
import statistics
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from labkit.notebook.grading.reports.page import page, table, text
from labkit.notebook.grading.reports.report import format_points
from labkit.notebook.grading.reports.result import Result
from labkit.notebook.grading.reports.term import GradedExercise, term_table

if TYPE_CHECKING:
    from matplotlib.axes import Axes

__all__ = ["render_class_report"]

_BLUE, _VERMILION = "#0072B2", "#D55E00"
_HARDEST = 8
_WRONG_RESULTS = 3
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


def render_class_report(exercises: Sequence[GradedExercise]) -> str:
    """Return the report as one HTML file with its charts."""
    headings, rows = term_table(exercises)
    parts = [part for exercise in exercises for part in _exercise(exercise)]
    parts += [
        '<h2 id="term">The term</h2>',
        (
            "<p>– means that nothing was handed in, and ? that the mark is not decided yet. "
            "The total counts neither.</p>"
        ),
        table(headings, [[text(cell) for cell in row] for row in rows]),
    ]
    return page("Class report", [f'<p><a href="#term">{len(rows)} students</a></p>', *parts])


def _exercise(exercise: GradedExercise) -> Iterator[str]:
    grades = exercise.grades
    scores = [row.score for row in grades if row.score is not None]
    yield f"<h2>{text(exercise.title)}</h2>"
    counts = Counter(row.status for row in grades)
    statuses = ", ".join(f"{count} {text(status)}" for status, count in counts.most_common())
    if not scores:
        yield f"<p>No marks yet: {statuses}.</p>"
        return
    summary = (
        f"{len(scores)} marks, median {format_points(statistics.median(scores))} and mean "
        f"{format_points(statistics.fmean(scores))} of {format_points(exercise.maximum)}"
    )
    yield f"<p>{summary} ({statuses}).</p>"
    hardest = _hardest_checks(grades)
    yield f'<div class="columns">{_image(_histogram(scores, exercise.maximum), summary)}'
    if hardest:
        yield _image(_loss_chart(hardest), "The share of points lost in each check listed below")
    yield "</div>"
    yield table(
        ("Hardest checks", "Points lost", "Most common wrong results"),
        [
            (
                text(check.title),
                f"{check.lost:.0%}",
                "<br>".join(
                    f"{count} × <code>{text(_shortened(result, 160))}</code>"
                    for result, count in check.wrong.most_common(_WRONG_RESULTS)
                ),
            )
            for check in hardest
        ],
    )


def _hardest_checks(grades: Sequence[Result]) -> list[_CheckStatistics]:
    """Return the checks that cost points, the costliest first. A group counts once."""
    checks: dict[str, _CheckStatistics] = {}
    for row in {row.submitted_as or row.student: row for row in grades}.values():
        for entry in (row.report or {}).get("checks", []):
            if entry["state"] not in ("broken", "ungradable"):
                check = checks.setdefault(entry["name"], _CheckStatistics(entry["title"]))
                check.shares.append(entry["score"] / entry["max"])
                check.wrong.update(list(dict.fromkeys(loss["found"] for loss in entry["losses"])))
    costly = [check for check in checks.values() if check.lost > 0]
    return sorted(costly, key=lambda check: -check.lost)[:_HARDEST]


def _histogram(scores: Sequence[float], maximum: float) -> Axes:
    step = 1.0 if 2 * _BINS >= maximum >= 3 else maximum / _BINS
    counts: dict[float, int] = defaultdict(int)
    for score in scores:
        counts[int(score / step + 1e-6) * step] += 1
    median = format_points(statistics.median(scores))
    axes = _axes(f"The median mark is {median} of {format_points(maximum)}")
    axes.bar_label(axes.bar(list(counts), list(counts.values()), step * 0.85, color=_BLUE))
    axes.set(
        xlabel="points, rounded down", ylabel="students", xlim=(-0.7 * step, maximum + 0.7 * step)
    )
    axes.margins(y=0.12)
    axes.locator_params(integer=True)
    return axes


def _loss_chart(checks: Sequence[_CheckStatistics]) -> Axes:
    axes = _axes(f"The hardest check lost {100 * checks[0].lost:.0f} % of its points")
    bars = axes.barh(range(len(checks)), [100 * check.lost for check in checks], color=_VERMILION)
    axes.bar_label(bars, fmt="%.0f%%", padding=3)
    titles = [_shortened(check.title, 32) for check in checks]
    axes.set_yticks(range(len(checks)), titles, parse_math=False)
    axes.set(xlabel="% of the check's points lost", xlim=(0, 115))
    axes.invert_yaxis()
    return axes


def _axes(title: str) -> Axes:
    from matplotlib.figure import Figure

    axes = Figure(figsize=(5.4, 3.1), layout="constrained").add_subplot()
    axes.figure.suptitle(title)  # above the labels too, which may be long
    axes.spines[["top", "right"]].set_visible(False)
    return axes


def _image(axes: Axes, description: str) -> str:
    from matplotlib import rc_context
    from matplotlib.figure import Figure

    assert isinstance(axes.figure, Figure)
    svg = io.BytesIO()
    # The browser draws the text, and has fonts for scripts that matplotlib lacks.
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "labkit"}), warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Glyph .* missing")
        axes.figure.savefig(svg, format="svg", metadata={"Date": None})
    data = base64.b64encode(svg.getvalue()).decode()
    return f'<img alt="{text(description)}" src="data:image/svg+xml;base64,{data}">'


def _shortened(value: str, limit: int) -> str:
    return value if len(value) <= limit else value[: limit - 1] + "…"
