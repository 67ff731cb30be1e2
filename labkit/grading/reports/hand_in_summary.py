"""What handing in shows: the archive's mark and contents, and why the live lab has more."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from html import escape
from pathlib import Path
from textwrap import indent
from typing import Any
from urllib.parse import quote

from labkit.base.sanitize import for_terminal
from labkit.grading.reports.report import Report, Unsaved, format_points
from labkit.views.common.style import with_style

__all__ = ["HandIn"]

_MAX_NAMES = 30
_MAX_LINES = 8
_MAX_FAILED_CELLS = 3
_Section = tuple[str, str]
"""A sentence, and the preformatted text below it."""


@dataclass
class HandIn:
    """The result of handing in. `score` and `max` are those of the visible checks."""

    exercise: str
    archive: str
    saved_at: str
    packed: list[str]
    left_out: dict[str, str]
    max: float
    hidden_points: float = 0.0
    written_points: float = 0.0
    score: float | None = None
    status: str = "not-gradable-here"
    reason: str = ""
    checks: list[dict[str, Any]] = field(default_factory=list)
    differences: list[dict[str, Any]] = field(default_factory=list)
    failed_cells: list[dict[str, Any]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    progress: str = ""
    """The description of the progress file, if the course asks for one."""

    def warn_unless_current(self, has_run_since_saved: bool) -> None:
        """Say which version was packed, because labkit could not save the notebook itself."""
        if has_run_since_saved:
            self.warnings.append(
                f"You ran other code after you last saved the notebook, at {self.saved_at}. "
                "Save it, and hand in again."
            )
        else:
            self.notes.append(f"the notebook is packed as you saved it at {self.saved_at}")

    def text(self, live: Report, unsaved: Sequence[Unsaved]) -> str:
        lines = [self._headline()]
        for sentence, block in self._sections(live, unsaved):
            lines += [sentence, *indent(block, "    ").expandtabs().splitlines()]
        lines.append(f"Nothing has been sent. Upload this file: {self.archive}")
        return "\n".join(map(for_terminal, lines))

    def html(self, live: Report, unsaved: Sequence[Unsaved], *, in_vs_code: bool = False) -> str:
        """Return the summary for the notebook, beside which the archive is."""
        parts = [f"<p><b>{escape(self._headline())}</b></p>"]
        style = "margin:0 0 0 1.3em;white-space:pre-wrap"
        for sentence, block in self._sections(live, unsaved):
            parts.append(f'<p style="margin:.5em 0 .2em">{escape(sentence)}</p>')
            if block:
                parts.append(f'<pre style="{style}">{escape(block)}</pre>')
        name, link = escape(Path(self.archive).name), quote(Path(self.archive).name)
        if in_vs_code:  # a link would open the archive in an editor
            advice = (
                f"Upload <b>{escape(self.archive)}</b> where your instructor collects work. If it "
                "is on another machine, right-click it in the Explorer and choose Download."
            )
        else:
            advice = (
                f'<a href="{link}" download="{name}" style="text-decoration:underline">'
                f"<b>Download {name}</b></a>, and upload it where your instructor collects work."
            )
        parts.append(f'<p style="margin-top:.8em">Nothing has been sent. {advice}</p>')
        return with_style("".join(parts))

    def _headline(self) -> str:
        name = Path(self.archive).name
        if self.score is None:
            return f"{name} is packed, but has no mark here"
        return f"{name} gets {format_points(self.score)} of {format_points(self.max)}"

    def _sections(self, live: Report, unsaved: Sequence[Unsaved]) -> list[_Section]:
        sections = [(f"⚠ {warning}", "") for warning in self.warnings]
        if self.score is None:
            sections.append(("You can still upload it. It could not be graded:", self.reason))
            sections += _outside_the_notebook(unsaved)
        else:
            sections += self._mark(self.score, live, unsaved)
        sections += [(f"Note: {note}.", "") for note in self.notes]
        if self.hidden_points:
            sections.append((f"Hidden checks are worth another {self.hidden_points:g}.", ""))
        if self.written_points:
            points = format_points(self.written_points)
            sections.append((f"Your instructor marks written answers worth another {points}.", ""))
        sections.append(("Packed:", _first(self.packed, _MAX_NAMES)))
        if self.left_out:
            reasons = [f"{name}: {reason}" for name, reason in sorted(self.left_out.items())]
            sections.append(("Left out:", _first(reasons, _MAX_NAMES)))
        if self.progress:
            sections.append(("The file also holds your progress:", self.progress))
        return sections

    def _mark(self, score: float, live: Report, unsaved: Sequence[Unsaved]) -> list[_Section]:
        sections = []
        is_below_live = score < live.score
        if is_below_live:
            sentence = (
                f"⚠ Your lab has {format_points(live.score)}, but only the file counts. Its cells "
                "run from the top in an empty lab without a network. Fix them, and hand in again."
            )
            sections.append((sentence, ""))
        if self.status not in ("ok", "partial"):
            sections.append((f"⚠ {self.status}: {self.reason}", ""))
        live_scores = {
            result.check.name: result.score
            for result in live.results
            if result.outcome != "not judged"
        }
        sections += [_check(entry, live_scores.get(entry["name"])) for entry in self.checks]
        if is_below_live:
            # The records come first: a cell may fail harmlessly, as in removing a first attempt.
            sections += _outside_the_notebook(unsaved)
            directory = str(Path(self.archive).parent)
            for cell in self.differences:
                sections.append(_difference(cell))
                if directory in cell["source"]:
                    advice = f"The grader has no {directory}: use a path that begins with ./"
                    sections.append((advice, ""))
        elif score < self.max:
            for cell in self.failed_cells[:_MAX_FAILED_CELLS]:
                sections.append((f"Cell {cell['cell']} failed:", _excerpt(cell["error"])))
        return sections


def _check(entry: dict[str, Any], live_score: float | None) -> _Section:
    mark = "✘" if entry["losses"] else "✔"
    points = f"{format_points(entry['score'])} of {format_points(entry['max'])}"
    sentence = f"{mark} {entry['title']}: {points}"
    if live_score == entry["score"]:  # `%check` explains it
        return sentence, ""
    lines = [f"expected  {loss['expected']}\nfound     {loss['found']}" for loss in entry["losses"]]
    if live_score is not None:
        sentence += f", but {format_points(live_score)} in your lab"
    return sentence, "\n".join(lines)


def _difference(cell: dict[str, Any]) -> _Section:
    change = "fails only" if cell["is_failure"] else "prints something else"
    lines = [_excerpt(cell["source"])]
    for label, key in (("in your notebook:", "saved"), ("in the new lab:", "replay")):
        lines += [label, indent(_excerpt(cell[key]) or "(no output)", "    ")]
    return f"Cell {cell['cell']} is the first that {change} in the new lab:", "\n".join(lines)


def _outside_the_notebook(unsaved: Sequence[Unsaved]) -> list[_Section]:
    if not unsaved:
        return []
    lines = [f"- {work.reason}\n{indent(work.code, '    ')}".rstrip() for work in unsaved]
    sections = [("Your lab recorded this, which the notebook does not repeat:", "\n".join(lines))]
    if any(work.code for work in unsaved):
        sections.append(("%check --add puts that code into a new cell.", ""))
    return sections


def _excerpt(text: str) -> str:
    return _first(text.splitlines(), _MAX_LINES)


def _first(lines: Sequence[str], count: int) -> str:
    rest = [f"… and {len(lines) - count} more"] if len(lines) > count else []
    return "\n".join([*lines[:count], *rest])
