"""An assessment as one HTML file, which needs no network and runs no script."""

from __future__ import annotations

import base64
import time
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labkit import __version__
from labkit.lessons.outline.index import chapters
from labkit.practice.project.assessment.results import OUTCOMES, Assessment, Picture, Result
from labkit.records.course.course_directory import course_files
from labkit.views.common.documents import counted, template_environment

if TYPE_CHECKING:
    from jinja2 import Environment


def headline(assessment: Assessment) -> str:
    """Return the verdict in one sentence."""
    if failures := assessment.with_outcome("failed"):
        return f"Not ready: it {failures[0].harm}"
    if assessment.verdict == "undecided":
        return "No verdict: not every test could be decided"
    return "It passed every test that was run"


def totals(assessment: Assessment) -> str:
    """Return how many results have each outcome."""
    words = {"untested": "not tested"}
    counts = {words.get(name, name): len(assessment.with_outcome(name)) for name in OUTCOMES}
    return ", ".join(f"{count} {word}" for word, count in counts.items() if count)


def html_of(assessment: Assessment) -> str:
    """Return the report. Whatever the application has answered stays text in it."""
    areas: dict[str, list[Result]] = {}
    for result in assessment.results:
        areas.setdefault(result.area, []).append(result)
    minutes = max(1, round(assessment.seconds / 60))
    when = time.strftime("%Y-%m-%d at %H:%M", time.localtime(assessment.started_at))
    template = _environment().get_template("report.html")
    return template.render(
        title=assessment.name,
        assessment=assessment,
        headline=headline(assessment),
        totals=totals(assessment),
        facts=f"Checked on {when} in {counted(minutes, 'minute')}, by labkit {__version__}",
        failures=assessment.with_outcome("failed"),
        undecided=by_reason(assessment.with_outcome("undecided")),
        untested=by_reason(assessment.with_outcome("untested")),
        gaps=list(dict.fromkeys(gap for result in assessment.results for gap in result.gaps)),
        areas=areas,
        chapters={chapter.number: chapter for chapter in chapters(course_files())},
    )


def by_reason(results: list[Result]) -> dict[str, list[Result]]:
    """Group results that one obstacle has left undecided or untested."""
    groups: dict[str, list[Result]] = {}
    for result in results:
        groups.setdefault(result.reason, []).append(result)
    return groups


def _data_url(picture: Picture) -> str:
    """Return a picture for an `img`, in which it can neither run a script nor style the page."""
    return f"data:image/svg+xml;base64,{base64.b64encode(picture.svg.encode()).decode()}"


@cache
def _environment() -> Environment:
    environment = template_environment(Path(__file__).with_name("templates"))
    environment.filters.update(data_url=_data_url)
    return environment
