"""The results of an exercise's checks, as JSON, text and HTML."""

from __future__ import annotations

import html
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from textwrap import indent
from typing import Any, NamedTuple, Self

from labkit.judging.checklist import transcript
from labkit.judging.checks import Check, CheckResult, Verdict, evaluate
from labkit.judging.state.world import World
from labkit.views.common.style import as_code

__all__ = ["MIME_TYPE", "Report", "Unsaved", "format_points", "run_all"]

MIME_TYPE = "application/vnd.labkit.check+json"

_UNSAVED = "The grader runs only the saved notebook, so it will not see this, and may give less:"
_UNSAVED_ADVICE = "%check --add puts the missing code into a new cell."
_LIVE = "This judges your lab as it is now. %handin grades the file that you hand in, which counts."
_LATER = "checked from outside the notebook"
_MARKS = {"passed": "✔", "partial": "◐", "failed": "✘", "broken": "!", "ungradable": "–"}
# The Okabe-Ito palette. The symbols and labels carry the same information.
_COLOURS = {"passed": "#009E73", "partial": "#E69F00", "failed": "#D55E00"}
_STYLE = """
.labkit-check ul{list-style:none;padding-left:.4em;margin:.4em 0}
.labkit-check li{margin:.35em 0}
.labkit-check table.labkit-losses{margin:.2em 0 .6em 1.3em;border-collapse:collapse}
.labkit-check .labkit-losses :is(th,td){text-align:left;padding:.15em 1.2em .15em 0;
vertical-align:top;max-width:none;border:0}
.labkit-check .labkit-losses code{white-space:pre-line}
.labkit-check .labkit-losses th{font-weight:normal;opacity:.75}
.labkit-check .labkit-losses tr{background:none}
"""
_WORDS = {
    "passed": "holds",
    "partial": "holds in part",
    "failed": "does not hold yet",
    "broken": "could not be judged, which is not your fault",
    "ungradable": "cannot be checked on this machine",
}


def format_points(value: float) -> str:
    """Format points without trailing zeros: 2, 1.5, 0.33."""
    return f"{value:.2f}".rstrip("0").rstrip(".")


class _ReasonAndCode(NamedTuple):
    reason: str
    code: str = ""


class Unsaved(_ReasonAndCode):
    """Work that the grader will not see: why, and the code that repeats it if that is known."""

    objects: tuple[str, ...] = ()
    """The recorded names of what it changed. It is no item: released callers unpack a pair."""

    def __new__(cls, reason: str, code: str = "", objects: tuple[str, ...] = ()) -> Self:
        work = super().__new__(cls, reason, code)
        work.objects = objects
        return work

    def to_json(self) -> dict[str, Any]:
        return {**self._asdict(), "objects": list(self.objects)}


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
    unsaved: tuple[Unsaved, ...] = ()
    pasted: tuple[dict[str, Any], ...] | None = None
    """The objects that the IDs in the notebook name, if its kernel has recorded them."""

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

    def to_json(self) -> dict[str, Any]:
        """Return the data for a report file or an application/vnd.labkit.check+json output."""
        return {
            "exercise": self.exercise,
            "score": self.score,
            "max": self.max_score,
            "checks": [_result_json(result) for result in self.results],
            "images": dict(self.images),
            **({"unsaved": [work.to_json() for work in self.unsaved]} if self.unsaved else {}),
            **({} if self.pasted is None else {"pasted": list(self.pasted)}),
        }

    def __repr__(self) -> str:
        if not self.results:
            return f"{self.exercise}: {_LATER}"
        lines = [f"{self.exercise}: {format_points(self.score)} of {format_points(self.max_score)}"]
        lines[0] += f" on {self.target}" if self.target else ""
        for result in self.results:
            lines.append(
                f"{_MARKS[result.state]} {result.check.title} "
                f"({_points(result)}): "
                f"{_WORDS[result.state]}"
            )
            for loss in result.losses:
                rows = (
                    ("expected", loss.expected),
                    ("found", loss.found),
                    ("look with", loss.look),
                )
                lines += [f"    {name:<11}" + text.replace("\n", "\n" + " " * 15)
                          for name, text in rows if text or name != "look with"]  # fmt: skip
            if result.problem:
                lines.append(f"    because    {result.problem}")
            if commands := transcript(result):
                lines.append(indent(commands, "    "))
            lines += [f"    hint       {hint}" for hint in result.hints]
        lines += [f"⚠ {_UNSAVED}"] if self.unsaved else []
        for reason, code in self.unsaved:
            lines.append(f"  - {reason}" + f":\n{code}".replace("\n", "\n      ") * bool(code))
        return "\n".join([*lines, *self._remarks()])

    def _remarks(self) -> list[str]:
        remarks = [_UNSAVED_ADVICE] if any(work.code for work in self.unsaved) else []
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
        return [*remarks, _LIVE]

    def _repr_html_(self) -> str:
        if not self.results:
            return f"<div>{html.escape(self.exercise)}: {_LATER}</div>"
        rows = "".join(_result_html(result) for result in self.results)
        head = (
            f"<b>{html.escape(self.exercise)}</b>: {format_points(self.score)} "
            f"of {format_points(self.max_score)}"
        )
        head += f" on {html.escape(self.target)}" if self.target else ""
        remarks = "".join(f"<p>{html.escape(remark)}</p>" for remark in self._remarks())
        if self.unsaved:
            items = "".join(
                f"<li>{html.escape(reason)}" + f":<pre>{html.escape(code)}</pre>" * bool(code)
                for reason, code in self.unsaved
            )
            remarks = f'<div role="alert"><b>⚠ {_UNSAVED}</b><ul>{items}</ul></div>{remarks}'
        return (
            f"<style>{_STYLE}</style>"
            f'<div class="labkit-check mathjax_ignore" role="region" aria-label="check results">'
            f"{head}<ul>{rows}</ul>{remarks}</div>"
        )

    def _repr_mimebundle_(self, **_: Any) -> dict[str, Any]:
        return {
            MIME_TYPE: self.to_json(),
            "text/html": self._repr_html_(),
            "text/plain": repr(self),
        }


def run_all(exercise: str, checks: Iterable[Check], world: World) -> Report:
    """Evaluate every check against `world`."""
    return Report(exercise, tuple(evaluate(check, world) for check in checks))


def _points(result: CheckResult) -> str:
    earned = "?" if result.outcome == "not judged" else format_points(result.score)
    return f"{earned} of {format_points(result.check.points)}"


def _result_json(result: CheckResult) -> dict[str, Any]:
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


def _loss_html(loss: Verdict) -> str:
    # Prefix docker commands with %, so that they can be pasted into a cell.
    look = f"%{loss.look}" if loss.look.startswith("docker ") else loss.look
    cells = (f"<td>{_code(text)}</td>" for text in (loss.expected, loss.found, look))
    return f"<tr>{''.join(cells)}</tr>"


def _result_html(result: CheckResult) -> str:
    mark = (
        f"<span style='color:{_COLOURS.get(result.state, 'inherit')}'>{_MARKS[result.state]}</span>"
    )
    title = f"<b>{html.escape(result.check.title)}</b>"
    parts = [f"<li>{mark} {title} ({_points(result)}): {_WORDS[result.state]}"]
    if result.losses:
        rows = "".join(_loss_html(loss) for loss in result.losses)
        head = (
            "<th scope='col'>expected</th><th scope='col'>found</th><th scope='col'>look with</th>"
        )
        parts.append(
            f"<table class='labkit-losses'><thead><tr>{head}</tr></thead>"
            f"<tbody>{rows}</tbody></table>"
        )
    if result.problem:
        parts.append(f"<div>{html.escape(result.problem)}</div>")
    if commands := transcript(result):
        parts.append(f"<pre>{html.escape(commands)}</pre>")
    parts += [f"<div>Hint: {as_code(hint)}</div>" for hint in result.hints]
    return "".join(parts) + "</li>"


def _code(text: str) -> str:
    return f"<code>{html.escape(text)}</code>" if text else ""
