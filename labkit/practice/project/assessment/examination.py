"""Judging the deployments of one disposable lab. This runs inside that lab's sandbox."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.client.diagnosis.findings import mask_secrets
from labkit.client.diagnosis.load_results import title_of
from labkit.client.diagnosis.lost_writes import write_losses
from labkit.lessons.checks.checklist import transcript
from labkit.lessons.checks.checks import CheckResult, evaluate
from labkit.lessons.checks.state.commands import recording
from labkit.load.application import read_application
from labkit.load.pressure import overload_meter
from labkit.load.results import LoadSummary
from labkit.practice.project.assessment.places import places_of
from labkit.practice.project.assessment.plan import Deployment, Step, plan_of
from labkit.practice.project.assessment.results import Harm, Observation, Picture, Result
from labkit.practice.project.assessment.traits import KEYS_OF_CAUSES, TRAITS
from labkit.practice.project.image_checks import serves
from labkit.practice.project.kubernetes_checks import service_answers
from labkit.practice.project.service_checks import publishes
from labkit.practice.project.trial import START_S, Setting, Trial
from labkit.views.rollout.picture import describe, draw

_STARTS = (serves, publishes, service_answers)
"""The requirements that wait for the application to start."""


def examine_here(lab: int, no_release: str) -> Iterator[str]:
    """Judge one lab of the plan for the directory `project`, and yield each result as JSON."""
    directory = Path("project").resolve()
    plan = plan_of(directory, read_application(directory), no_release)
    for result in examine(plan.labs[lab]):
        yield json.dumps(asdict(result))


def examine(deployments: Sequence[Deployment]) -> Iterator[Result]:
    """Yield a result for each step. One that several deployments share is judged once."""
    results: dict[Step, Result] = {}
    for deployment in deployments:
        yield from _examine(deployment, results)
        if deployment is not deployments[-1]:
            with suppress(LabkitError):  # it may never have started
                deployment.trial.remove()


def _examine(deployment: Deployment, results: dict[Step, Result]) -> Iterator[Result]:
    trial, obstacle, are_files_read = deployment.trial, "", True
    blocked: dict[object, str] = {}
    for step in (*deployment.gates, *deployment.steps):
        reason = obstacle or blocked.get(TRAITS[step.general].needs, "")
        is_new = step not in results
        if is_new and reason:
            results[step] = _from_files(step, trial, reason, are_files_read=are_files_read)
        elif is_new:
            results[step] = _judge(step, trial)
        result = results[step]
        if is_new:
            yield result
        if reason:
            blocked[step.general] = reason
        elif result.outcome in ("failed", "undecided"):
            outcome = "failed" if result.outcome == "failed" else "was not decided"
            blocked[step.general] = f"it needs “{result.title}”, which {outcome}"
            if step in deployment.gates:
                obstacle = blocked[step.general]
                are_files_read = step.general.in_lab is not None
            elif deployment.is_started and step != deployment.steps[-1] and not _answers(trial):
                obstacle = f"the application has not recovered from the test “{result.title}”"


def _answers(trial: Trial) -> bool:
    """Return whether the application still works, so that a later failure is one of its own."""
    with suppress(LabkitError), recording():
        trial.page()
        return True
    return False


def _from_files(step: Step, trial: Trial, reason: str, *, are_files_read: bool) -> Result:
    """Return the result of a step that cannot run. The files alone may still refute it."""
    if are_files_read and step.requirement(trial.app).in_files:
        result = _judge(step, trial, has_lab=False)
        if result.outcome == "failed":
            return result
    return step.result(trial.app, "untested", reason)


def _judge(step: Step, trial: Trial, *, has_lab: bool = True) -> Result:
    check = step.requirement(trial.app).check(trial.app, has_lab=has_lab)

    def function(world: Any) -> Any:
        if step.general in step.milestone.goals:
            step.milestone.premise(world)
        return check.function(world)

    trial.blamed, trial.loads, trial.lost_writes = [], [], 0
    started, was_overloaded = time.monotonic(), overload_meter()
    checked = evaluate(replace(check, function=function), trial)
    is_late = step.general in _STARTS and time.monotonic() - started > START_S
    if checked.state == "passed":
        result = step.result(trial.app, "passed")
    elif checked.outcome == "unmet" and is_late and was_overloaded():
        reason = "it did not start in time, but this machine was overloaded (check again)"
        result = step.result(trial.app, "undecided", reason)
    elif checked.outcome == "unmet":
        result = _failure(step, trial, checked)
    else:
        outcome: Any = "untested" if checked.state == "ungradable" else "undecided"
        result = step.result(trial.app, outcome, _masked(checked.problem))
    if trial.loads and result.outcome != "untested":
        result = replace(result, picture=_picture(trial), gaps=_gaps(trial.loads[-1]))
    return replace(result, seconds=round(time.monotonic() - started, 1))


def _failure(step: Step, trial: Trial, checked: CheckResult) -> Result:
    traits, result = TRAITS[step.general], step.result(trial.app, "failed")
    settings = [*trial.blamed, *(item for load in trial.loads for item in _settings(load))]
    places = places_of(trial, settings) or places_of(trial, [Setting(traits.owner, traits.keys)])
    writes = [load["writes"] for load in trial.loads if "writes" in load]
    has_lost = trial.lost_writes or any(item["lost"] or item["incompatible"] for item in writes)
    return replace(
        result,
        harm=Harm.DATA if has_lost else result.harm,
        observations=[Observation(loss.expected, _masked(loss.found)) for loss in checked.losses],
        hints=list(checked.hints),
        places=[replace(place, text=_masked(place.text.strip())) for place in places],
        log=_masked(transcript(checked)),
    )


def _masked(text: str) -> str:
    """Return a text without what looks like a secret, since a pipeline publishes its report."""
    return mask_secrets(text, ())


def _settings(load: LoadSummary) -> Iterator[Setting]:
    """Yield the settings that are the remedy for a run's losses."""
    for loss in write_losses(load):
        if loss["cause"] in KEYS_OF_CAUSES:
            yield Setting(loss["workload"], KEYS_OF_CAUSES[loss["cause"]])
    steps = [(item["workload"], item["causes"]) for item in load.get("disturbances", ())]
    for workload, causes in steps or [(load["service"], load["causes"])]:
        for cause in causes:
            if cause["cause"] in KEYS_OF_CAUSES and not cause["unavoidable"]:
                for owner in cause["replicas"] or [workload]:
                    yield Setting(owner, KEYS_OF_CAUSES[cause["cause"]])


def _gaps(load: LoadSummary) -> list[str]:
    skipped = [item for item in load.get("disturbances", ()) if item["skipped"]]
    gaps = [f"`{title_of(item, load)}`, which was skipped: {item['action']}" for item in skipped]
    return gaps + (load["writes"]["not_tested"] if "writes" in load else [])


def _picture(trial: Trial) -> Picture | None:
    with suppress(LabkitError), closing(trial.lab_client()) as lab:
        load = lab.json("GET", f"/v1/loads/{trial.loads[-1]['id']}")
        return Picture(draw(load), describe(load))
    return None
