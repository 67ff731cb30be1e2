"""Adapters for drills whose requirements return a problem as text, as in earlier releases."""

from __future__ import annotations

from labkit.judging import released_requirements
from labkit.judging.checks import Verdict, expect
from labkit.judging.state.world import Container
from labkit.practice.drills.catalog import docker
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.exam import earned_share
from labkit.practice.drills.model import App

__all__ = [
    "Requirement",
    "judge_health",
    "judge_isolation",
    "judge_publishing",
    "share_of",
    "unless",
]


class Requirement(released_requirements.Requirement[App]):
    """A stand-in for a Goal, whose `judge` returns what is wrong, or ""."""

    def verdict(self, app: App) -> Verdict:
        """Return the verdict of `judge`."""
        problem = self.judge(app)
        return expect(not problem, expected=self.title, found=problem)


def unless(condition: object, problem: str) -> str:
    """Return `problem`, or "" if the condition holds."""
    return "" if condition else problem


def _problem(verdict: Verdict) -> str:
    return unless(verdict.passed, verdict.found)


def judge_health(containers: list[Container]) -> str:
    """Return why the containers do not count as healthy."""
    return _problem(docker.expect_healthy(containers))


def judge_isolation(app: App, api: list[Container]) -> str:
    """Return how visitors could reach the API containers directly."""
    return _problem(docker.expect_isolated(app, api))


def judge_publishing(app: App, web: list[Container]) -> str:
    """Return what is wrong with the published port of the web containers."""
    return _problem(docker.expect_published(app, web))


def share_of(drill: Drill, report: released_requirements.Report) -> float:
    """Return the part of a task's points that a report earns."""
    return earned_share(drill, report.checklist)
