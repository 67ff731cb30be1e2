"""The last milestone's requirement: each part fails in turn, and no confirmed write is lost."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from labkit.lessons.checks.checks import Verdict
from labkit.load.application import Application
from labkit.load.steps import HANG, OUTAGE
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.image_checks import expect_page
from labkit.practice.project.kubernetes import KubeTrial, ShippedTrial
from labkit.practice.project.manifests import WORKLOADS, name_of, of_kind, replicas_of
from labkit.practice.project.requirement import NotApplicable, file_requirement, requirement
from labkit.practice.project.traffic import disturb, expect_passed
from labkit.practice.project.trial import Trial
from labkit.practice.project.writes import ledger_of


def shipped_trial(directory: Path, application: Application) -> Trial:
    """Return the trial of the project's chart, else of its manifests, else of its Compose file."""
    trial = ShippedTrial(directory, application)
    has_objects = trial.has_chart or (directory / application.manifests[0]).exists()
    compose = ComposeTrial(directory, application)
    return compose if compose.has_file and not has_objects else trial


@file_requirement("The project's files describe {services}", is_gate=True)
def is_described(trial: Trial) -> bool:
    trial.load()
    return True


@requirement("It starts, and answers", is_gate=True)
def starts(trial: Trial) -> Verdict:
    trial.deploy()
    return expect_page(trial)


def subject(trial: Trial) -> list[str]:
    """Return the arguments that tell `load` where to send requests."""
    if isinstance(trial, KubeTrial):
        return [trial.load_subject, "-n", trial.namespace]
    return [f"compose/{trial.entry}"]


def _aims(trial: Trial) -> list[str]:
    """Return the arguments that tell `load` to disturb each part."""
    if not isinstance(trial, KubeTrial):
        return ["--aim", "all"]
    workloads = [
        f"{obj['kind'].lower()}/{name_of(obj)}"
        for obj in of_kind(trial.objects, *WORKLOADS)
        if replicas_of(obj) and trial.namespace_of(obj) == trial.namespace
    ]
    return ["--aim", ",".join(workloads)]


def under_load(trial: Trial, *arguments: str, may_not_apply: bool = False) -> Iterator[Verdict]:
    """Judge a run of `load` with the application's requests, and with these arguments."""
    try:
        ledger = ledger_of(trial)
        requests = ledger.load_arguments()
    except NotApplicable:
        ledger, rate = None, trial.app.requests.get("rate")
        requests = ["--path", trial.app.health, *(["--rate", f"{rate:g}"] if rate else [])]
    load = disturb(trial, [*arguments, *requests])
    results = load["disturbances"]
    if may_not_apply and all(result["skipped"] for result in results):
        reasons = {item["action"] for item in results if item["workload"] != load["service"]}
        raise NotApplicable("; ".join(sorted(reasons)) or "the application has only one part")
    if ledger:
        yield from ledger.expect_counted(load)
    yield expect_passed(load)


@requirement(
    "It survives a crash and the replacement of each part, without losing a write", is_gate=True
)
def survives(trial: Trial) -> Iterator[Verdict]:
    return under_load(trial, *subject(trial), *_aims(trial), "--disturb", "crash,delete")


def _without_each_dependency(trial: Trial, disturbance: str) -> Iterator[Verdict]:
    arguments = [*subject(trial), *_aims(trial), "--disturb", disturbance]
    return under_load(trial, *arguments, may_not_apply=True)


@requirement("Its probes and clients outlast an outage of each dependency", added_after="0.11.0")
def outlasts_outage(trial: Trial) -> Iterator[Verdict]:
    return _without_each_dependency(trial, OUTAGE)


@requirement("Its clients give up on a dependency that hangs, and recover")
def outlasts_hang(trial: Trial) -> Iterator[Verdict]:
    return _without_each_dependency(trial, HANG)
