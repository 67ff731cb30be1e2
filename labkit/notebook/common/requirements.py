"""Requirements: named conditions on the lab, how they are checked, and the report on them.

Drills and the tasks of chapters state their goals this way.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from textwrap import indent
from typing import Generic, TypeVar

from labkit.base.sanitize import for_terminal
from labkit.notebook.common.style import OKABE_ITO, as_code, with_style

__all__ = ["UNMET", "Finding", "Report", "Requirement", "check_requirements"]

UNMET = "not met"
"""The problem that a judge returns if the requirement's title says it all."""
_POLL_S = 0.3
_DETAIL_CHARACTERS = 2000

_State = TypeVar("_State")


@dataclass(frozen=True)
class Requirement(Generic[_State]):
    """Something that must hold.

    `symptom` is what the learner is told when it does not. `judge` returns a description of what
    is wrong, or "" if the requirement is met. `wait_s` is how long it may take to become true.
    """

    title: str
    symptom: str
    judge: Callable[[_State], str]
    wait_s: float = 0.0


@dataclass(frozen=True)
class Finding:
    """The result for one requirement. `problem` is "" if it is met, and None if it is unknown."""

    title: str
    symptom: str
    problem: str | None

    @property
    def mark(self) -> str:
        return "·" if self.problem is None else "✗" if self.problem else "✓"

    @property
    def detail(self) -> str:
        if self.problem is None:
            return "not checked yet"
        if self.problem == UNMET:
            return ""
        # A problem may quote a container's output.
        return "\n".join(map(for_terminal, self.problem[:_DETAIL_CHARACTERS].split("\n")))


@dataclass(frozen=True)
class Report:
    """The findings on a list of requirements, in order."""

    findings: tuple[Finding, ...]

    @property
    def first_unmet(self) -> Finding | None:
        return next((finding for finding in self.findings if finding.problem), None)

    @property
    def text(self) -> str:
        lines = []
        for finding in self.findings:
            lines.append(f"  {finding.mark} {finding.title}")
            if finding.detail:
                lines.append(indent(finding.detail, " " * 6))
        return "\n".join(lines)

    @property
    def html(self) -> str:
        items = "".join(map(_finding_html, self.findings))
        return f'<ul style="list-style:none;margin:.3em 0;padding:0">{items}</ul>'

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return with_style(self.html)


def _finding_html(finding: Finding) -> str:
    colour = {"✓": OKABE_ITO["green"], "✗": OKABE_ITO["vermillion"]}.get(finding.mark, "inherit")
    mark = f'<b style="color:{colour};display:inline-block;width:1.3em">{finding.mark}</b>'
    detail = finding.detail and f' <i style="color:var(--lk-soft)">{as_code(finding.detail)}</i>'
    return f"<li>{mark}{as_code(finding.title)}{detail}</li>"


def check_requirements(
    requirements: Iterable[Requirement[_State]], observe: Callable[[], _State]
) -> Report:
    """Judge each requirement on the state that `observe` returns.

    While a requirement is unmet and its `wait_s` has not passed, the state is observed again.
    Nothing is waited for after the first unmet requirement, so a later one that needs time is
    reported as unknown.
    """
    findings: list[Finding] = []
    state = observe()
    for requirement in requirements:
        has_failed = any(finding.problem for finding in findings)
        deadline = time.monotonic() + (0 if has_failed else requirement.wait_s)
        while (problem := requirement.judge(state)) and time.monotonic() < deadline:
            time.sleep(_POLL_S)
            state = observe()
        is_unknown = problem and has_failed and requirement.wait_s
        findings.append(
            Finding(requirement.title, requirement.symptom, None if is_unknown else problem)
        )
    return Report(tuple(findings))
