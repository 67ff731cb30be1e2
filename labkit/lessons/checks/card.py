"""The card that displays a verdict: the result, any error, one hint, and then the evidence."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from html import escape
from pathlib import Path
from textwrap import dedent, indent
from urllib.parse import quote

from labkit.base.output.sanitize import for_terminal
from labkit.lessons.checks.checks import Outcome
from labkit.lessons.checks.error_excerpt import error_excerpt
from labkit.views.common.style import CARDS_CSS, OKABE_ITO, as_code, read_css, with_style

EVIDENCE_INDENT = " " * 6
NOT_MET = ": not met"
"""What follows an unmet requirement in plain text. Its title alone would read as a fact."""
_RESULT_MARKS = {"met": "✓", "unmet": "…", "not judged": "→", "not checked": "→"}
_ROW_MARKS = {"met": "✓", "unmet": "✗", "not judged": "?", "not checked": "·"}
_LABELS = {
    "unmet": "Required, but not met: ",
    "not judged": "Not judged: ",
    "not checked": "Not checked yet: ",
}
_OTHER_LEVELS = "The other levels:"
_OPEN_LINES = 4
_OPEN_CHARACTERS = 400
_OPEN_ROWS = 1
_LONG_OUTPUT_LINES = 8
_CSS = CARDS_CSS + read_css(Path(__file__).with_suffix(".css"))


@dataclass(frozen=True)
class RequirementRow:
    """A requirement with its evidence: what was expected and observed, and the commands' log."""

    title: str
    outcome: Outcome
    points: str = ""
    observations: Sequence[str] = ()
    log: str = ""
    hints: Sequence[str] = ()
    error: str = ""
    """The message of a command that has failed."""

    @property
    def _heading(self) -> str:
        return for_terminal(self.title) + (f" ({self.points})" if self.points else "")

    @property
    def text(self) -> str:
        suffix = NOT_MET if self.outcome == "unmet" else ""
        lines = [f"  {_ROW_MARKS[self.outcome]} {self._heading}{suffix}"]
        error = "" if self.error in self.log else self.error
        blocks = [error, *self.observations, self.log, *(f"Hint: {hint}" for hint in self.hints)]
        if self.outcome == "not checked" and not self.observations:
            blocks = ["not checked yet"]
        lines += [indent(printable(block), EVIDENCE_INDENT) for block in blocks if block]
        return "\n".join(lines)

    def html(self, *, is_open: bool, shown_error: str = "") -> str:
        colours = {"met": OKABE_ITO["green"], "unmet": OKABE_ITO["vermillion"]}
        heading = (
            f'<b class="lk-mark" role="img" aria-label="{escape(self.outcome)}" '
            f'style="color:{colours.get(self.outcome, "inherit")}">{_ROW_MARKS[self.outcome]}</b>'
            f"{_LABELS.get(self.outcome, '')}{as_code(self._heading)}"
        )
        evidence = _block_html(self.error) if self.error not in shown_error else ""
        evidence += "".join(_line_html(f"Hint: {hint}") for hint in self.hints)
        evidence += "".join(map(_observation_html, self.observations))
        if self.log:
            log = _block_html(self.log)
            evidence += (
                _folded("What the check ran", log) if self.error or _is_long(self.log) else log
            )
        if evidence and not is_open:
            evidence = _folded("Details", evidence)
        return f'<li>{heading}<div class="lk-evidence">{evidence}</div></li>'


@dataclass(frozen=True)
class Remark:
    """A sentence below the evidence, and the preformatted text that it introduces."""

    sentence: str
    block: str = ""
    is_folded: bool = False
    download: str = ""
    """A file beside the notebook, to which the HTML links."""
    cell: str = ""
    """The ID of a cell of the notebook, to which the HTML links."""
    button: tuple[str, str] | None = None
    """A label, and the magic's line that the course panel runs for it. Others show the line."""

    @property
    def text(self) -> str:
        lines = [self.sentence, indent(self.block, "    ")]
        if self.button:
            lines.append(f"{self.button[0]}: run `{self.button[1]}`")
        return printable("\n".join(filter(None, lines)).rstrip())

    @property
    def html(self) -> str:
        block = _block_html(self.block) if self.block else ""
        if self.download:
            name = escape(self.download)
            block += f'<a href="{quote(self.download)}" download="{name}">Download {name}</a>'
        if self.cell:
            block += f'<a href="#cell-id={quote(self.cell)}">Go to that cell</a>'
        if self.button:
            label, command = (escape(printable(text)) for text in self.button)
            block += (
                f'<button class="lk-action" type="button" data-command="{command}" '
                f'title="{command}" hidden>{label}</button>'
                f'<div class="lk-line">{label}: run <code>{command}</code></div>'
            )
        if self.is_folded:
            return _folded(self.sentence.removesuffix(":"), block)
        sentence = _line_html(self.sentence) if self.sentence else ""
        return f'<div class="lk-remark">{sentence}{block}</div>'


@dataclass(frozen=True)
class Card:
    """A verdict, as plain text and as HTML. Every field is text, in which `…` marks code."""

    outcome: Outcome
    result: str
    rows: Sequence[RequirementRow] = ()
    hint: str = ""
    """The hint that fits, if it is not that of the first unmet requirement."""
    remarks: Sequence[Remark] = ()
    is_score: bool = False
    """Whether the result is a score, which scripts expect at the start of the text."""
    output: str = ""
    """The judged cell's output. If it is long, it is shortened so that the card is in view."""
    has_failed: bool = False
    """Whether a command of that cell has failed."""
    conclusions: Sequence[Remark] = ()
    """What follows from the rows, such as a debrief. The course panel keeps it in sight."""
    other_levels: Sequence[RequirementRow] = ()
    """The rows of an exercise's levels that the result is not about."""
    folds_rows: bool = True
    """Whether the rows without a problem are folded away below those with one."""

    @property
    def _error(self) -> str:
        """The error message to show at the top, so that the learner need not search for it."""
        if self.has_failed and len(self.output.splitlines()) > _LONG_OUTPUT_LINES:
            return error_excerpt(self.output)
        problems = _problems(self.rows)
        return problems[0].error if problems else ""

    def _hint_and_rows(self) -> tuple[str, list[RequirementRow]]:
        """Return the one hint to show at the top, and the rows without the first unmet one's."""
        rows = list(self.rows)
        for index, row in enumerate(rows):
            if row.outcome == "unmet":
                rows[index] = replace(row, hints=())
                return self.hint or next(iter(row.hints), ""), rows
        return self.hint, rows

    @property
    def text(self) -> str:
        hint, rows = self._hint_and_rows()
        mark = "" if self.is_score else f"{_RESULT_MARKS[self.outcome]} "
        lines = [mark + printable(self.result)]
        if self._error:
            lines.append(indent(printable(self._error), "    "))
        if hint:
            lines.append(f"Hint: {printable(hint)}")
        lines += [
            (replace(row, error="") if row.error == self._error else row).text for row in rows
        ]
        lines += [remark.text for remark in self.conclusions]
        if self.other_levels:
            lines.append(_OTHER_LEVELS)
            lines += [row.text.partition("\n")[0] for row in self.other_levels]
        lines += [remark.text for remark in self.remarks]
        return "\n".join(lines)

    @property
    def html(self) -> str:
        hint, rows = self._hint_and_rows()
        result, _, log = self.result.partition("\n")
        heading = f"{_RESULT_MARKS[self.outcome]} {as_code(printable(result))}"
        parts = [f'<div class="lk-result lk-spoken">{heading}</div>']
        if self._error:
            parts.append(f'<div class="lk-error">{_block_html(self._error)}</div>')
        if hint:
            parts.append(
                f'<div class="lk-hint lk-spoken"><b>Hint:</b> {as_code(printable(hint))}</div>'
            )
        if log:
            parts.append(_observation_html(log))
        parts.append(rows_html(rows, self._error, folds=self.folds_rows))
        if self.conclusions:
            conclusions = "".join(remark.html for remark in self.conclusions)
            parts.append(f'<div class="lk-conclusions">{conclusions}</div>')
        if self.other_levels:
            others = "".join(row.html(is_open=False) for row in self.other_levels)
            heading = f'<div class="lk-others">{_OTHER_LEVELS}</div>'
            parts.append(f'{heading}<ul class="mathjax_ignore">{others}</ul>')
        parts += [remark.html for remark in self.remarks]
        classes = "lk-card"
        if (count := len(self.output.splitlines())) > _LONG_OUTPUT_LINES:
            classes += " lk-above-log"
            if self.outcome != "met":  # a right answer's explanation may refer to any line
                summary = f"<summary>Show all {count} lines of output</summary>"
                parts.append(f'<details class="lk-log-switch">{summary}</details>')
        attributes = f'class="{classes}" data-outcome="{self.outcome}"'
        card = f"<div {attributes}>{''.join(parts)}</div>"
        return f"<style>{_CSS}</style>{with_style(card)}"

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return self.html


def _problems(rows: Sequence[RequirementRow]) -> list[RequirementRow]:
    return [row for outcome in ("unmet", "not judged") for row in rows if row.outcome == outcome]


def rows_html(rows: Sequence[RequirementRow], shown_error: str = "", *, folds: bool = True) -> str:
    """Return requirements as a list, in which only the first problem's evidence is open."""
    problems = _problems(rows)
    others = [row for row in rows if row not in problems]

    def as_list(items: Sequence[RequirementRow]) -> str:
        body = "".join(
            row.html(is_open=row in problems[:1], shown_error=shown_error) for row in items
        )
        return f'<ul class="mathjax_ignore">{body}</ul>' if body else ""

    if not folds or not problems or len(others) <= _OPEN_ROWS:
        return as_list(rows)
    met = sum(row.outcome == "met" for row in others)
    summary = f"{len(others)} other requirements, {met} of them met"
    if not met:
        summary = f"{len(others)} other requirements, not checked yet"
    return as_list(problems) + _folded(summary, as_list(others))


def printable(text: str) -> str:
    """Escape the control characters in what may be a container's output."""
    return "\n".join(for_terminal(line.expandtabs()) for line in text.splitlines())


def _is_long(text: str) -> bool:
    return text.count("\n") >= _OPEN_LINES or len(text) > _OPEN_CHARACTERS


def _observation_html(text: str) -> str:
    if not _is_long(text):
        return _line_html(text)
    start = text.partition("\n")[0][:_OPEN_CHARACTERS]
    rest = text.removeprefix(start).lstrip("\n")
    excerpt = _block_html(error_excerpt(dedent(rest)))
    return _line_html(start) + excerpt + _folded("The whole text", _block_html(rest))


def _line_html(text: str) -> str:
    return f'<div class="lk-line">{as_code(printable(text))}</div>'


def _block_html(text: str) -> str:
    return f"<pre>{escape(printable(text))}</pre>"


def _folded(summary: str, html: str) -> str:
    return f"<details><summary>{as_code(printable(summary))}</summary>{html}</details>"
