"""Adapters for drills whose requirements return a problem as text, as in earlier releases."""

from __future__ import annotations

from labkit._compat.requirements import Report, report_of
from labkit._compat.requirements import Requirement as BaseRequirement
from labkit.exam.cli import earned_share
from labkit.judging.checks import Check, Verdict, expect
from labkit.judging.state.world import Container, World
from labkit.practice.drills.catalog import docker
from labkit.practice.drills.catalog.running_state import COMPOSE_FAULTS, DOCKER_FAULTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.model import App, BuildTask, Disturbance, Fault, Goal
from labkit.practice.drills.runner import Runner

__all__ = [
    "NEWER_FAULTS",
    "Requirement",
    "judge_health",
    "judge_isolation",
    "judge_publishing",
    "share_of",
    "unless",
]

NEWER_FAULTS = frozenset(fault.name for fault in DOCKER_FAULTS + COMPOSE_FAULTS)


class Requirement(BaseRequirement[App]):
    """A stand-in for a Goal, whose `judge` returns what is wrong, or ""."""

    @property
    def check(self) -> Check:
        return Goal(self.title, self.symptom, self.verdict, self.wait_s).check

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


def share_of(drill: Drill, report: Report) -> float:
    """Return the part of a task's points that a report earns."""
    return earned_share(drill, report.checklist)


# The rest are methods, which released.txt adds to their classes.


def report(self: Drill, world: World) -> Report:
    """Return `evaluate` of all requirements in the form of earlier releases."""
    return outcome(self, world, self.requirements, 0)


def outcome(self: Drill, world: World, requirements: list[Goal], wait_s: float) -> Report:
    """Return `evaluate` in the form of earlier releases."""
    return report_of(self.evaluate(world, requirements, wait_s))


def disturb(
    self: Drill, world: World, disturbance: Disturbance, requirements: list[Goal]
) -> Report:
    """Return `evaluate_after` in the form of earlier releases."""
    return report_of(self.evaluate_after(world, disturbance, requirements))


def examine(self: Runner) -> Report:
    """Return `check` in the form of earlier releases."""
    return report_of(self.check())


def judge_goal(self: Goal, app: App) -> str:
    """Return what is wrong, or ""."""
    return _problem(self.verdict(app))


def _is_task(self: Fault) -> bool:
    """Return whether it has no cause, which is how earlier releases declared a build-it task."""
    return not self.cause


is_task = property(_is_task)


def field_of_fault(self: BuildTask, name: str) -> object:
    """Return a field that a build-it task had while it was a Fault without a cause."""
    if name.startswith("_"):
        raise AttributeError(name)
    return getattr(Fault(self.name, self.chapter, self.breaks, "", self.hint, alone=True), name)
