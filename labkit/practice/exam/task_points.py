"""The share of its points that a task earns, in the practice exam and in a supervised one."""

from __future__ import annotations

from dataclasses import replace

from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.drill import Drill, verdict_of


def earned_share(drill: Drill, checklist: Checklist) -> float:
    """Return the fraction of a task's points that its results earn.

    Nothing counts until the task's goal is met. Then the goal and each of the task's further
    requirements have an equal share. The application's general requirements have one share
    together, because most of them hold from the start.
    """
    [fault] = drill.faults
    is_met = {result.check.title: result.outcome == "met" for result in checklist.results}
    parts = [is_met.pop(drill.fill(goal.title)) for goal in (fault.breaks, *fault.keeps)]
    if is_met:
        parts.append(all(is_met.values()))
    return sum(parts) / len(parts) if parts[0] else 0.0


def task_verdicts(drill: Drill, checklist: Checklist) -> list[Verdict]:
    """Return verdicts whose weights give a check the `earned_share`. Raises CannotJudge."""
    judged = [verdict_of(result) for result in checklist.results if result.state != "skipped"]
    losses = [verdict for verdict in judged if not verdict.passed]
    share = earned_share(drill, checklist)
    verdicts = [replace(loss, weight=(1 - share) / len(losses)) for loss in losses]
    if share:
        verdicts.append(expect(True, expected="the task's goal", found="met", weight=share))
    return verdicts
