"""The search for a run that breaks a property, and its reduction to the steps that matter."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple, get_args

from labkit.practice.raft.history import (
    EDITION,
    SHORT_STEPS,
    Action,
    Goal,
    History,
    HistoryStep,
    PropertyViolation,
    RaftMistake,
    RaftStage,
)
from labkit.practice.raft.liveness import GoalMissed
from labkit.practice.raft.scenarios import DIRECTED, FaultScenario, scenarios_of
from labkit.practice.raft.simulation import BeyondStage, Call, RaftSimulation

_SHRINK_STEPS_MAX = 5000
_RULES = "Rules for Servers"


class _Run(NamedTuple):
    """A history, and the actions and the goal that repeat it."""

    history: History
    actions: list[Action]
    scenario: FaultScenario
    cost: int

    @property
    def property_name(self) -> str:
        return self.history.violation.name if self.history.violation else ""


def examine(call: Call, stage: RaftStage, edition: int = EDITION) -> History:
    """Return a short history that breaks a property, or else a typical one of this stage.

    A run that only breaks a rule of figure 2 teaches less than one that shows the harm, such as two
    leaders in a term. So it is returned only if there is no short run of the second kind.
    """
    broken_rule = None
    for scenario in scenarios_of(stage, edition):
        run = _play(call, stage, scenario)
        if run.property_name == _RULES:
            broken_rule = broken_rule or run
            if scenario.stage == RaftStage.TIMEOUTS:
                break  # every other run begins with an election
        elif run.property_name:
            history = _shrink(call, stage, run)
            if len(history.steps) <= SHORT_STEPS or broken_rule is None:
                return history
            break
    if broken_rule:
        return _shrink(call, stage, broken_rule)
    typical = next(scenario for scenario in DIRECTED if scenario.stage == stage)
    return _play(call, stage, typical).history


def _play(call: Call, stage: RaftStage, scenario: FaultScenario) -> _Run:
    cluster = RaftSimulation(call, scenario.size, stage)
    violation, fault_count = None, 0
    try:
        cluster.start(scenario.stored)
        if scenario.script:
            scenario.script(cluster)
        fault_count = len(cluster.steps)
        if scenario.goal:
            scenario.goal(cluster)
    except PropertyViolation as error:
        violation = error
    except BeyondStage:
        pass
    history = _explain(scenario.size, cluster.steps, violation)
    if isinstance(violation, GoalMissed):
        steps: Sequence[HistoryStep] = cluster.steps[:fault_count]  # the goal must keep its steps
    else:
        steps, scenario = history.steps, scenario._replace(goal=None)
    cost = scenario.size + len(cluster.steps)
    return _Run(history, [step.action for step in steps], scenario, cost)


def _cause(
    steps: list[HistoryStep], violation: PropertyViolation | None
) -> tuple[int, RaftMistake] | None:
    mistakes = [(at, mistake) for at, step in enumerate(steps) for mistake in step.mistakes]
    for at, mistake in mistakes:
        if not mistake.delays and not (mistake.is_minor and violation):
            return at, mistake
    if isinstance(violation, GoalMissed):
        goals = get_args(Goal)
        for goal in reversed(goals[: goals.index(violation.goal) + 1]):
            for at, mistake in mistakes:
                if mistake.delays == goal and at >= violation.rounds[0]:
                    return at, mistake
    return None


def _explain(size: int, steps: list[HistoryStep], violation: PropertyViolation | None) -> History:
    """Return the history with the step to blame, and without the steps that add nothing."""
    cause = _cause(steps, violation)
    if isinstance(violation, GoalMissed):
        # The attempts repeat each other, so two are enough.
        ends = [end for end in violation.rounds[2:] if cause is None or end > cause[0]]
        steps = steps[: min(ends, default=len(steps))]
    elif cause and violation is None:
        steps = steps[: cause[0] + 1]
        violation = PropertyViolation(_RULES, "", (steps[-1].server,))
    if cause and not steps[cause[0]].is_defined:
        advice = "The file defines no function of this name. Check its spelling."
        cause = cause[0], RaftMistake(cause[1].stage, cause[1].fact, advice)
    return History(size, steps, violation, cause)


def _replay(actions: Sequence[Action], cluster: RaftSimulation) -> None:
    for action in actions:
        cluster.perform(action)


def _shrink(call: Call, stage: RaftStage, run: _Run) -> History:
    """Leave out ever smaller blocks of actions, as long as the same property breaks."""
    if run.history.steps and run.history.steps[-1].is_stuck:
        return run.history  # each replay would wait for the time limit
    budget, width = _SHRINK_STEPS_MAX, max(1, len(run.actions) // 4)
    while budget > 0:
        length = end = len(run.actions)
        while end > 0 and budget > 0:
            start = max(0, end - width)
            script = partial(_replay, run.actions[:start] + run.actions[end:])
            attempt = _play(call, stage, run.scenario._replace(script=script))
            budget -= attempt.cost
            is_shorter = len(attempt.history.steps) <= len(run.history.steps)
            if attempt.property_name == run.property_name and is_shorter:
                run = attempt
            end = min(start, len(run.actions))
        if width == 1 and len(run.actions) == length:
            break
        width = max(1, width // 2)
    return run.history
