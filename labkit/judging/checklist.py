"""The results of requirements that must all be met, as in a task, a drill or a milestone."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from html import escape
from textwrap import indent

from labkit.base.sanitize import for_terminal
from labkit.judging.checks import Check, CheckResult, Outcome, evaluate
from labkit.views.common.style import OKABE_ITO, as_code, with_style

__all__ = ["Checklist", "evaluate_all", "result_text", "transcript"]

_MARKS = {"met": "✓", "unmet": "✗", "not judged": "?", "not checked": "·"}
_COLOURS = {"met": OKABE_ITO["green"], "unmet": OKABE_ITO["vermillion"]}
_MAX_COMMANDS = 3


@dataclass(frozen=True)
class Checklist:
    """The results of a list of requirements, in order."""

    results: tuple[CheckResult, ...]

    @property
    def outcome(self) -> Outcome:
        """The outcome of the whole list. One unmet requirement decides it."""
        if self.first_unmet:
            return "unmet"
        if self.results and all(result.outcome == "met" for result in self.results):
            return "met"
        return "not judged"

    @property
    def first_unmet(self) -> CheckResult | None:
        return next((result for result in self.results if result.outcome == "unmet"), None)

    @property
    def first_not_judged(self) -> CheckResult | None:
        return next((result for result in self.results if result.outcome == "not judged"), None)

    @property
    def text(self) -> str:
        return "\n".join(map(result_text, self.results))

    @property
    def html(self) -> str:
        items = "".join(map(_result_html, self.results))
        style = "list-style:none;margin:.3em 0;padding:0"
        return f'<ul class="mathjax_ignore" style="{style}">{items}</ul>'

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return with_style(self.html)


def evaluate_all(checks: Iterable[Check], world: object, *, stop: bool = False) -> Checklist:
    """Evaluate checks in order.

    After the first that is not met, no `wait_s` is spent: a later one that needs time and is not
    met at once counts as not checked. With `stop`, the later ones do not run at all.
    """
    results = []
    all_met = True
    for definition in checks:
        skipped = CheckResult(definition, "skipped", 0.0)
        if all_met:
            result = evaluate(definition, world)
            all_met = result.outcome == "met"
        elif stop:
            result = skipped
        else:
            result = evaluate(definition, world, wait=False)
            if definition.wait_s and result.may_become_met:
                result = skipped
        results.append(result)
    return Checklist(tuple(results))


def result_text(result: CheckResult) -> str:
    """Return one entry of a checklist: the requirement and, unless it is met, the evidence."""
    lines = [f"  {_MARKS[result.outcome]} {for_terminal(result.check.title)}"]
    hints = [f"Hint: {hint}" for hint in result.hints]
    blocks = [*_observations(result), transcript(result), *hints]
    lines += [indent(_printable(block), " " * 6) for block in blocks if block]
    return "\n".join(lines)


def transcript(result: CheckResult) -> str:
    """Return the last commands of a check that is not met, with their output."""
    if result.outcome == "met":
        return ""
    return _printable("\n".join(map(str, result.commands[-_MAX_COMMANDS:])))


def _observations(result: CheckResult) -> list[str]:
    if result.outcome == "not checked":
        return ["not checked yet"]
    if result.outcome == "not judged":
        return [f"could not be judged, which is not your fault: {result.problem}"]
    rows = []
    for loss in result.losses:
        if loss.expected != result.check.title:
            rows.append(("expected:", loss.expected))
        rows.append(("observed:", loss.found or "nothing"))
        if loss.look:
            rows.append(("see with:", loss.look))
    return [f"{label} " + text.replace("\n", "\n" + " " * 10) for label, text in rows]


def _printable(text: str) -> str:
    """Escape the control characters in what may be a container's output."""
    return "\n".join(for_terminal(line.expandtabs()) for line in text.splitlines())


def _result_html(result: CheckResult) -> str:
    style = f"color:{_COLOURS.get(result.outcome, 'inherit')};display:inline-block;width:1.3em"
    parts = [
        f'<b role="img" aria-label="{result.outcome}" style="{style}">{_MARKS[result.outcome]}</b>',
        as_code(result.check.title),
    ]
    block = "margin:.1em 0 .1em 1.3em;white-space:pre-wrap"
    rows = [as_code(_printable(row)) for row in _observations(result)]
    parts += [f'<div style="{block};color:var(--lk-soft)">{row}</div>' for row in rows]
    if commands := transcript(result):
        parts.append(f'<pre style="{block}">{escape(commands)}</pre>')
    parts += [f'<div style="{block}">Hint: {as_code(hint)}</div>' for hint in result.hints]
    return f"<li>{''.join(parts)}</li>"
