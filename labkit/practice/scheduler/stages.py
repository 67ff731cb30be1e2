"""The handlers of `%check`, `%lab judge FILE` and `%lab control FILE` for a learner's scheduler."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import JsonDict
from labkit.client.controller.api import define_pod_sets
from labkit.controller import Fault, judge
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.kube_api import LabKubeApi
from labkit.lessons.checks.state.world import World
from labkit.practice.scheduler.program import LearnerProgram, SchedulerMistake, start_program
from labkit.practice.scheduler.scenarios import EDITION, SCENARIOS, SchedulerScenario, scenarios_of
from labkit.practice.scheduler.session import SchedulerRun
from labkit.practice.scheduler.trial import SchedulerTrial
from labkit.practice.scheduler.trial_cluster import trial_cluster
from labkit.views.judge.picture import judge_state
from labkit.views.scheduler.placement import placement_state

_SEARCHES: dict[int, list[dict[str, Any]]] = {
    6: [{"happenings": ("fewer", "gone"), "decisions_max": 1000}],
    7: [{"waits": False, "decisions_max": 500}, {}],
}
"""The arguments of the model checker for each of a stage's searches."""
_COUNT = (
    "Count the Pods that have the PodSet's `uid` in their `ownerReferences`. Create the missing "
    "ones with that reference and a name that no Pod has, and delete the surplus."
)
_OBJECTS = (
    "Check the types in that line. `view.every` gives its objects once, and is no list. An "
    "object's dictionary is `pod.value`; `view.value` returns a dictionary itself."
)
_DELETED = "`view.value(key)` is `None` once the PodSet has been deleted. Return `[]` then."


@dataclass(frozen=True)
class FileResult:
    """The result of running a file, with the state of a view and what the file printed."""

    passed: bool
    summary: str
    hint: str = ""
    picture: JsonDict | None = None
    output: str = ""


def expect_stage(world: World, file: str, stage: int, expected: str, edition: int = 1) -> Verdict:
    """Return the verdict of a stage's check. The checks of the first `edition` name none."""
    result = judge_stage(world, file, stage, edition)
    look = f"%lab judge {file} --stage {stage}"
    return expect(
        result.passed,
        expected=expected,
        found=result.summary,
        look=look,
        hint=result.hint,
        final=True,
    )


def judge_stage(world: World, file: str, stage: int, edition: int = EDITION) -> FileResult:
    """Judge a file up to its first mistake in a stage. Raises LabkitError."""
    scenarios = scenarios_of(stage, edition)
    if stage in _SEARCHES:
        result = _run(world, file, partial(_search, _SEARCHES[stage]))
        if not result.passed or not scenarios:
            return result
    if not scenarios:
        raise InvalidParameter(f"there is no stage {stage}", hint=f"give 1 to {max(SCENARIOS)}")
    return _run(world, file, partial(_play, world.kube_api(), stage, scenarios))


def judge_controller(world: World, file: str, *, waits: bool) -> FileResult:
    """Model-check a file's `reconcile`. Raises LabkitError."""
    return _run(world, file, partial(_search, [{"waits": waits}]))


def control_cluster(world: World, file: str) -> FileResult:
    """Run a file on the lab's cluster until it has nothing left to do. Raises LabkitError."""
    api = world.kube_api()
    define_pod_sets(api)
    return _run(world, file, partial(_control, api, file))


def _run(world: World, file: str, work: Callable[[LearnerProgram], FileResult]) -> FileResult:
    try:
        with start_program(world, file) as program:
            return replace(work(program), output=program.output)
    except SchedulerMistake as mistake:
        return FileResult(False, mistake.message, mistake.hint)


def _play(
    api: LabKubeApi, stage: int, scenarios: list[SchedulerScenario], program: LearnerProgram
) -> FileResult:
    picture = None
    with trial_cluster(api) as cluster:
        for number, scenario in enumerate(scenarios, 1):
            title = f"Scenario {number} of {len(scenarios)}: {scenario.title}"
            trial = SchedulerTrial(cluster, program, scenario)
            try:
                trial.run()
            except SchedulerMistake as mistake:
                return _failure(trial, mistake, title, cluster.suffix)
            picture = placement_state(title, trial.steps, cluster.suffix)
    return FileResult(True, f"It was right in every scenario of stage {stage}.", picture=picture)


def _control(api: LabKubeApi, file: str, program: LearnerProgram) -> FileResult:
    session, title = SchedulerRun(api, program), f"{file} on your cluster"
    session.observe("The program starts.")
    try:
        if "reconcile" in program.functions:
            session.run_controller()
        if "schedule" in program.functions or "reconcile" not in program.functions:
            session.run_scheduler()
    except SchedulerMistake as mistake:
        return _failure(session, mistake, title)
    summary = "has made its changes" if session.steps[1:] else "has changed nothing"
    picture = placement_state(title, session.steps)
    return FileResult(True, f"{file} {summary}, and has stopped.", picture=picture)


def _failure(
    session: SchedulerRun, mistake: SchedulerMistake, title: str, suffix: str = ""
) -> FileResult:
    message = mistake.message.replace(suffix, "")
    session.record(message.partition("\n")[0].replace("`", ""), mistake.pod, is_mistake=True)
    return FileResult(False, message, mistake.hint, placement_state(title, session.steps, suffix))


def _search(searches: list[dict[str, Any]], program: LearnerProgram) -> FileResult:
    histories = 0
    for arguments in searches:
        verdict = judge(program.reconcile, **arguments)
        histories += verdict.tried
        if (fault := verdict.fault) is None:
            continue
        if isinstance(fault.error, LabkitError):  # the lab has failed, not the learner
            raise fault.error
        message = fault.say
        hint = _as_sentence(fault.hint or _COUNT)
        if isinstance(fault.error, SchedulerMistake):
            message, hint = fault.error.message, fault.error.hint
            has_pod_set = any(not key.startswith("pods/") for key in verdict.history[-1].heard)
            if fault.error.rule in ("TypeError", "AttributeError"):
                hint = _OBJECTS if has_pod_set else _DELETED
        caption = Fault(message.partition("\n")[0].replace("`", ""))
        picture = judge_state(verdict._replace(fault=caption), "reconcile")
        return FileResult(False, message, hint, picture)
    return FileResult(True, f"`reconcile` was right in all {histories} histories.")


def _as_sentence(text: str) -> str:
    return text[0].upper() + text[1:] + ("" if text.endswith((".", "?")) else ".")
