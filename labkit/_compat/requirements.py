"""Adapters for programs whose requirements return a problem as text, as in earlier releases."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Generic, TypeVar

from labkit.base.sanitize import for_terminal
from labkit.judging.checklist import Checklist, evaluate_all
from labkit.judging.checks import CannotJudge, Check, CheckResult, Verdict, expect

__all__ = ["UNMET", "Finding", "Report", "Requirement", "check_requirements", "report_of"]

UNMET = "not met"
_State = TypeVar("_State")


@dataclass(frozen=True)
class Requirement(Generic[_State]):
    """A check whose `judge` returns what is wrong, or ""."""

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
        return {None: "·", "": "✓"}.get(self.problem, "✗")

    @property
    def detail(self) -> str:
        text = {None: "not checked yet", UNMET: ""}.get(self.problem, self.problem or "")
        return "\n".join(map(for_terminal, text.split("\n")))


@dataclass(frozen=True)
class Report:
    """The findings on a list of requirements, in order."""

    findings: tuple[Finding, ...]

    @property
    def first_unmet(self) -> Finding | None:
        return next((finding for finding in self.findings if finding.problem), None)

    @property
    def checklist(self) -> Checklist:
        return Checklist(tuple(map(_result_of, self.findings)))

    @property
    def text(self) -> str:
        return self.checklist.text

    @property
    def html(self) -> str:
        return self.checklist.html

    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return self.checklist._repr_html_()


def _result_of(finding: Finding) -> CheckResult:
    definition = Check(finding.title, bool, finding.title)
    if finding.problem is None:
        return CheckResult(definition, "skipped", 0.0)
    if not finding.problem:
        return CheckResult(definition, "passed", 1.0)
    loss = expect(False, expected=finding.title, found=finding.problem)
    return CheckResult(definition, "failed", 0.0, (loss,) if finding.detail else ())


def report_of(checklist: Checklist) -> Report:
    """Convert a checklist. Raises CannotJudge, because a Report has no such outcome."""
    findings = []
    for result in checklist.results:
        if result.outcome == "not judged":
            raise CannotJudge(result.problem)
        problem = None
        if result.outcome != "not checked":
            problem = "\n".join(loss.found or UNMET for loss in result.losses)
        findings.append(Finding(result.check.title, "".join(result.check.hints), problem))
    return Report(tuple(findings))


def check_requirements(
    requirements: Iterable[Requirement[_State]], observe: Callable[[], _State]
) -> Report:
    """Judge each requirement on the state that `observe` returns, anew for each repetition."""
    state = observe()
    previous: Requirement[_State] | None = None

    def as_check(entry: Requirement[_State]) -> Check:
        def function(_world: None) -> Verdict:
            nonlocal state, previous
            if previous is entry:
                state = observe()
            previous = entry
            problem = entry.judge(state)
            return expect(not problem, expected=entry.title, found=problem)

        return Check(
            entry.title, function, entry.title, hints=(entry.symptom,), wait_s=entry.wait_s
        )

    return report_of(evaluate_all(map(as_check, requirements), None))
