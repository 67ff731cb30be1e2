"""A check's place in a milestone."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from labkit.judging import released_requirements
from labkit.judging.checklist import evaluate_all
from labkit.judging.checks import Check, Verdict, expect
from labkit.practice.project.trial import Trial

__all__ = ["Requirement"]


@dataclass(frozen=True)
class _CheckAsJudge:
    check: Check

    def __call__(self, trial: Trial) -> str:
        report = released_requirements.report_of(evaluate_all([self.check], trial))
        return report.findings[0].problem or ""


@dataclass(frozen=True)
class Requirement(released_requirements.Requirement[Any]):
    """A check, or a `judge` that returns the problem as text, as in release 0.3.0.

    Those after an unmet gate are not checked. One that `needs_user_ids` is left out in a lab that
    runs containers only as root.
    """

    is_gate: bool = False
    needs_user_ids: bool = False

    @classmethod
    def from_check(cls, check: Check, *, is_gate: bool, needs_user_ids: bool) -> Requirement:
        symptom = "`labkit project check` shows the evidence, with a hint that fits it."
        return cls(
            check.title, symptom, _CheckAsJudge(check), check.wait_s, is_gate, needs_user_ids
        )

    @property
    def check(self) -> Check:
        if isinstance(self.judge, _CheckAsJudge):
            return replace(self.judge.check, title=self.title, wait_s=self.wait_s)

        def function(trial: Trial) -> Verdict:
            if self.needs_user_ids:
                trial.world.require_user_ids()
            problem = self.judge(trial)
            return expect(not problem, expected=self.title, found=problem, hint=self.symptom)

        return Check(self.title, function, self.title, wait_s=self.wait_s)
