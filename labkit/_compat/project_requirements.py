"""A milestone's checks as requirements that return a problem as text, as in earlier releases."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, fields, replace
from functools import cache
from typing import Any

from labkit._compat.requirements import Requirement as BaseRequirement
from labkit._compat.requirements import report_of
from labkit.judging.availability import expect_no_failures
from labkit.judging.checklist import evaluate_all
from labkit.judging.checks import CannotJudge, Check, Verdict, expect
from labkit.judging.state.commands import recording
from labkit.practice.project.image_checks import is_not_root
from labkit.practice.project.milestones import Milestone
from labkit.practice.project.trial import Trial, require

__all__ = ["Requirement"]


@dataclass(frozen=True)
class _CheckAsJudge:
    check: Check

    def __call__(self, trial: Trial) -> str:
        report = report_of(evaluate_all([self.check], trial))
        return report.findings[0].problem or ""


@dataclass(frozen=True)
class Requirement(BaseRequirement[Any]):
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

    def __getattr__(self, name: str) -> Any:
        """Stand in for `check` among a milestone's checks."""
        if name not in (field.name for field in fields(Check)):
            raise AttributeError(f"'Requirement' object has no attribute {name!r}")
        return getattr(self.check, name)


@cache
def _from_check(check: Check) -> Requirement:
    needs_user_ids = check.function is is_not_root
    return Requirement.from_check(check, is_gate=check.is_gate, needs_user_ids=needs_user_ids)


def _as_requirement(entry: Check | Requirement) -> Requirement:
    return _from_check(entry) if isinstance(entry, Check) else entry


def requirements_of(milestone: Milestone) -> tuple[Requirement, ...]:
    """Return the milestone's `checks` as requirements."""
    return tuple(map(_as_requirement, milestone.checks))


def goals_of(milestone: Milestone) -> list[Requirement]:
    """Return the milestone's `new_checks` as requirements."""
    return list(map(_as_requirement, milestone.new_checks))


requirements = property(requirements_of)
goals = property(goals_of)


def expect_no_failure(results: list[str], hint: str) -> Verdict:
    """Judge the results of `Trial.record_traffic`."""
    if not results:
        raise CannotJudge("the check's visitor sent no request")
    return expect_no_failures(results.count("answered"), results.count("failed"), hint=hint)


@contextmanager
def record_traffic(self: Trial) -> Iterator[list[str]]:
    """Request the page continually. After the block, the list has each request's result."""
    with recording():
        self.page()
    results: list[str] = []
    with self.record_requests(self.url) as requests:
        yield results
    results += [result for _, result in requests]


@contextmanager
def traffic(self: Trial) -> Iterator[None]:
    """Request the page continually during the block. Raises Unmet if any request failed."""
    with record_traffic(self) as results:
        yield
    require(set(results) == {"answered"}, f"{results.count('failed')} of {len(results)} failed")
