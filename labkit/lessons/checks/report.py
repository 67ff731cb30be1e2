"""The results of an exercise's checks, as JSON, text and HTML."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from textwrap import dedent
from typing import Any

from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.checks.checklist import Checklist, row_of, transcript
from labkit.lessons.checks.checks import Check, CheckResult, evaluate
from labkit.lessons.checks.report_json import (
    CheckJson,
    Points,
    ReplayedCell,
    ReportJson,
)
from labkit.lessons.checks.state.world import World
from labkit.records.course.judged_by import CHECK_MIME_TYPE, JudgedBy

MIME_TYPE = CHECK_MIME_TYPE

_LIVE = "This judges your lab as it is now. Hand in (`%handin`) grades your file, which counts."
_FINISHED = "If you study alone, you have finished. In a class, only Hand in (`%handin`) counts."
_HURRIED = (
    "Check did not wait for level {level}. If you have just finished it, run "
    "`%check --level {level}`."
)
_MORE_HELP = "For more help, click Hint or run `{command}`."
_LINE_WIDTH = 70
_LATER = "checked from outside the notebook"


def format_points(value: float) -> str:
    """Format points without trailing zeros: 2, 1.5, 0.33."""
    return f"{value:.2f}".rstrip("0").rstrip(".")


def describe_points(points: Points) -> str:
    """Format earned and possible points: 1.5 of 2."""
    return f"{format_points(points['score'])} of {format_points(points['max'])}"


def score_scrap(score: float) -> dict[str, Any]:
    """Return the part of an output that scrapbook reads as the scrap `score`."""
    scrap = {"name": "score", "data": score, "encoder": "json", "version": 1}
    return {"application/scrapbook.scrap.json+json": scrap}


@dataclass(frozen=True, slots=True)
class Report:
    """Check results in the order of checks.py, displayed as HTML or, with `repr`, as text."""

    exercise: str
    results: tuple[CheckResult, ...]
    images: Mapping[str, str] = field(default_factory=dict)
    """The IDs of the exercise's images in the lab that was checked, by name."""
    target: str = ""
    """The engine or cluster that was checked, if it is not the lab's."""
    hidden_points: float = 0.0
    """The points of the checks that only the grader runs."""
    pasted: tuple[dict[str, Any], ...] | None = None
    """The objects that the IDs in the notebook name, if its kernel has recorded them."""
    edition: str = ""
    """The earlier edition of the exercise that was checked, or "" for the current one."""
    after_stop: str = ""
    """The remark on checks that count because they passed before the lab stopped."""
    stage: int | None = None
    """The only stage that was checked. Such a report is no mark."""
    debriefs: tuple[str, ...] = ()
    """The explanations that passed checks return: a paragraph each, then any indented commands."""
    level: int | None = None
    """The level that the card is about. The others follow it, and the score is that of all."""
    stop_losses: tuple[Remark, ...] = ()
    """The remarks on what a stop of the lab has removed, if a check in `leading` is unmet."""
    judged_by: JudgedBy | None = None
    rollouts: tuple[Remark, ...] = ()
    """The remarks on unfinished rollouts, if a check in `leading` is unmet."""
    hurried_levels: tuple[int, ...] = ()
    """The levels other than `level` that are not met, and for which Check did not wait."""

    @property
    def leading(self) -> tuple[CheckResult, ...]:
        """The results with which the card begins: those of `level`, or without a level, all."""
        return tuple(r for r in self.results if self.level in (None, r.check.level))

    @property
    def score(self) -> float:
        return round(sum(result.score for result in self.results), 6)

    @property
    def max_score(self) -> float:
        return round(sum(result.check.points for result in self.results), 6)

    @property
    def passed(self) -> bool:
        """Return whether every check passed."""
        return all(result.state == "passed" for result in self.results)

    @property
    def undecided(self) -> tuple[CheckResult, ...]:
        """Return the results of checks that are broken or not gradable on this host."""
        return tuple(result for result in self.results if result.outcome == "not judged")

    def visible(self) -> Report:
        """Return the report without hidden checks."""
        return replace(self, results=tuple(r for r in self.results if not r.check.hidden))

    def to_json(self) -> ReportJson:
        """Return the data for a report file or an application/vnd.labkit.check+json output."""
        report: ReportJson = {
            "exercise": self.exercise,
            "score": self.score,
            "max": self.max_score,
            "checks": [_result_json(result) for result in self.results],
            "images": dict(self.images),
        }
        if self.pasted is not None:
            report["pasted"] = list(self.pasted)
        if self.judged_by is not None:
            report["judged_by"] = self.judged_by.to_json()
        return report

    @property
    def card(self) -> Card:
        subject = self.exercise if self.stage is None else f"Stage {self.stage}"
        if not self.results:
            return Card("not checked", f"{subject}: {_LATER}", is_score=True)
        score = f"{subject}: {format_points(self.score)} of {format_points(self.max_score)}"
        if self.target:
            score += f" on {self.target}"
        if self.level is not None:
            part = replace(self, results=self.leading)
            points = describe_points({"score": part.score, "max": part.max_score})
            score = f"Level {self.level}: {points} · {score}"
        others = [result for result in self.results if result not in self.leading]
        return Card(
            Checklist(self.leading).outcome,
            score,
            [row_of(result, _points(result)) for result in self.leading],
            remarks=[Remark(sentence) for sentence in self._remarks()],
            is_score=True,
            conclusions=self._conclusions(),
            other_levels=[row_of(result, _points(result)) for result in others],
            folds_rows=all(result.check.level is None for result in self.results),
        )

    def _conclusions(self) -> list[Remark]:
        remarks = [Remark(_FINISHED)] if self.passed and self.stage is None else []
        for debrief in self.debriefs:
            paragraph, _, commands = debrief.partition("\n")
            remarks.append(Remark(paragraph, dedent(commands)))
        remarks += [*self.stop_losses, *self.rollouts]
        for result in self.leading:
            for loss in result.losses if result.outcome == "unmet" else ():
                if loss.remedy and all(remark.button != loss.remedy for remark in remarks):
                    remarks.append(Remark("", button=loss.remedy))
        return remarks

    def __repr__(self) -> str:
        return self.card.text

    def _remarks(self) -> list[str]:
        has_hints = any(r.check.has_hints for r in self.leading if r.outcome == "unmet")
        command = "%hint"
        if self.stage is not None:
            command += f" --stage {self.stage}"
        elif self.level is not None:
            command += f" --level {self.level}"
        remarks = [_MORE_HELP.format(command=command)] if has_hints else []
        remarks += [_HURRIED.format(level=level) for level in self.hurried_levels]
        if self.after_stop:
            remarks.append(self.after_stop)
        states = {result.state for result in self.results if not result.is_unavailable_stage}
        if self.stage is None and not self.passed and states == {"passed"}:
            remarks.append("You have finished every stage that this machine can run.")
        if self.undecided:
            points = format_points(sum(result.check.points for result in self.undecided))
            remarks.append(
                f"Checks worth {points} could not be judged. If that happens in the grader, your "
                "mark goes to the instructor for review."
            )
        if self.hidden_points:
            points = format_points(self.hidden_points)
            remarks.append(
                f"Hidden checks, which only the grader runs, are worth another {points}."
            )
        if self.edition:
            remarks.append(
                f"This notebook is the exercise's earlier edition {self.edition}, judged by its "
                "own checks. `labkit course copy DIR` updates your copy of the course, and puts "
                f"the current edition beside your work, as {self.exercise}.new.ipynb."
            )
        return remarks if self.passed or self.stage is not None else [*remarks, _LIVE]

    def _repr_html_(self) -> str:
        return self.card.html

    def _repr_mimebundle_(self, **_: Any) -> dict[str, Any]:
        if self.stage is not None:  # the grader and scrapbook would read it as the whole mark
            return {"text/html": self._repr_html_(), "text/plain": repr(self)}
        return {
            MIME_TYPE: self.to_json(),
            **(score_scrap(self.score) if self.results and not self.undecided else {}),
            "text/html": self._repr_html_(),
            "text/plain": repr(self),
        }


def run_all(exercise: str, checks: Iterable[Check], world: World) -> Report:
    """Evaluate every check against `world`."""
    return Report(exercise, tuple(evaluate(check, world) for check in checks))


def name_cell(cell: ReplayedCell) -> str:
    """Name a replayed cell by its code. Its position would be mistaken for a prompt's number."""
    if line := first_code_line(cell.get("source", "")):
        return f"The cell with `{line}`"
    return f"Cell {cell['cell']} from the top"


def first_code_line(source: str) -> str:
    """Return the start of a cell's first line that is not a comment."""
    lines = (line.strip() for line in source.splitlines())
    line = next((line for line in lines if line and not line.startswith("#")), "").replace("`", "'")
    return line if len(line) <= _LINE_WIDTH else f"{line[: _LINE_WIDTH - 1]}…"


def _points(result: CheckResult) -> str:
    earned = "?" if result.outcome == "not judged" else format_points(result.score)
    return f"{earned} of {format_points(result.check.points)}"


def _result_json(result: CheckResult) -> CheckJson:
    return {
        "name": result.check.name,
        "title": result.check.title,
        "state": result.state,
        "score": result.score,
        "max": result.check.points,
        "losses": [
            {"expected": loss.expected, "found": loss.found, "look": loss.look}
            for loss in result.losses
        ],
        "problem": result.problem,
        "commands": transcript(result),
        "hints": list(result.hints),
    }
